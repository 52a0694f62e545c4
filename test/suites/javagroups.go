package main

// javaGroupCases returns the cases for the consumer protocol (KIP-848) and dynamic settings.
// They use the basic cases' topics. The argument is the flag with the server's address.
func javaGroupCases(at string) []javaCase {
	consume := at + "--topic v --group-protocol consumer --reset-policy earliest --max-messages 6000 "
	done := []string{`"name":"partitions_assigned"`, `"success":true`, `"name":"shutdown_complete"`}
	return []javaCase{
		{name: "848-config-alter", class: configCommand, args: at + "--alter --group ns --add-config consumer.session.timeout.ms=600000"},
		{name: "848-config-describe", class: configCommand, args: at + "--describe --group ns", want: []string{"consumer.session.timeout.ms=600000"}},
		{name: "848-consumer", class: verifiableConsumer, args: consume + "--group-id n", want: done, ban: `"success":false`},
		{
			name: "848-consumer-static-range", class: verifiableConsumer,
			args: consume + "--group-id ns --group-instance-id one --group-remote-assignor range", want: done, ban: `"success":false`,
		},
		{name: "848-list", class: groupCommand, args: at + "--list --type consumer", want: []string{"ns ", "Consumer"}, ban: "Classic"},
		{name: "848-state", class: groupCommand, args: at + "--describe --group ns --state", want: []string{"range", "Stable"}},
		{name: "848-members", class: groupCommand, args: at + "--describe --group ns --members --verbose", want: []string{"one", "v:0,1,2,3"}},
		{name: "848-reset", class: groupCommand, args: at + "--reset-offsets --group n --topic v --to-earliest --execute", want: []string{"NEW-OFFSET"}, ban: "Error"},
		{name: "848-delete", class: groupCommand, args: at + "--delete --group n", want: []string{"successful"}},
		{name: "broker-default-alter", class: configCommand, args: at + "--alter --broker-defaults --add-config log.retention.ms=99999999"},
		{name: "broker-alter", class: configCommand, args: at + "--alter --broker 1 --add-config log.cleaner.threads=2"},
		{
			name: "broker-describe", class: configCommand, args: at + "--describe --entity-type brokers",
			want: []string{"DYNAMIC_BROKER_CONFIG:log.cleaner.threads=2", "DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=99999999"},
		},
	}
}
