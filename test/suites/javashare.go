package main

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed share/ShareConsumers.java
var shareConsumers []byte

// javashare is Apache Kafka's share consumer and its tools for share groups.
func javashare() suite {
	return suite{
		name:  "javashare",
		about: "Apache Kafka " + kafkaVersion + ": KafkaShareConsumer and the share tools",
		needs: []tool{toolJavac, toolMaven},
		run: func(e *env, skipped []string) (results, error) {
			jars, err := e.jars("kafka-tools", "org.apache.kafka:kafka_2.13:"+kafkaVersion, "org.apache.kafka:kafka-tools:"+kafkaVersion)
			if err != nil {
				return nil, err
			}
			if err := os.WriteFile(filepath.Join(e.dir, "ShareConsumers.java"), shareConsumers, 0o644); err != nil {
				return nil, fmt.Errorf("write the program: %w", err)
			}
			return e.serving(func(s *server) (results, error) { return e.runJava(jars, javaShareCases(s.kafka), skipped) })
		},
	}
}

func javaShareCases(addr string) []javaCase {
	const tools = "org.apache.kafka.tools."
	const groups = tools + "consumer.group.ShareGroupCommand"
	at := "--bootstrap-server " + addr + " "
	return []javaCase{
		{name: "share-consumer", class: "ShareConsumers.java", args: addr, want: []string{"all done"}},
		{name: "produce", class: verifiableProducer, args: at + "--topic v --max-messages 3000", want: []string{`"acked":3000`}},
		{
			name: "verifiable-share-consumer", class: tools + "VerifiableShareConsumer",
			args: at + "--topic v --group-id g --offset-reset-strategy earliest --acknowledgement-mode sync --max-messages 3000",
			want: []string{`"name":"offsets_acknowledged"`, `"name":"shutdown_complete"`}, ban: `"success":false`,
		},
		{name: "groups", class: tools + "GroupsCommand", args: at + "--list --share", want: []string{"verdicts", "Share"}},
		{name: "describe", class: groups, args: at + "--describe --group g", want: []string{"START-OFFSET", "3000"}},
		{name: "state", class: groups, args: at + "--describe --group g --state", want: []string{"Empty"}},
		{name: "reset", class: groups, args: at + "--reset-offsets --group g --topic v --to-earliest --execute", want: []string{"NEW-OFFSET"}},
		{
			name: "console-share-consumer", class: tools + "consumer.ConsoleShareConsumer",
			args: at + "--topic v --group g --max-messages 3 --timeout-ms 60000", want: []string{"0\n1\n2\n"},
		},
		{name: "delete-offsets", class: groups, args: at + "--delete-offsets --group g --topic v", want: []string{"Successful"}},
		{
			name: "share-consumer-perf", class: tools + "ShareConsumerPerformance",
			args: at + "--topic v --group g --num-records 3000 --timeout 60000", want: []string{" 3000,"},
		},
		{name: "delete", class: groups, args: at + "--delete --group g", want: []string{"successful"}},
	}
}
