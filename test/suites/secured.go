package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/polylog-mq/polylog/test/pki"
)

//go:embed frameworks/SpringKafka.java
var springKafkaApp string

// securityGuide is the source of the users' rights, so the suite fails if the guide lists too
// few.
const securityGuide = "../docs/operate/security.md"

// rightsHeading begins the section of securityGuide that has those rights.
const rightsHeading = "## Least privilege"

// secured runs tools and frameworks over SASL_SSL, each as a user with only the rights that the
// guide lists for it.
func secured() suite {
	return suite{
		name: "secured", about: "Kafka's tools, kcat, Spring, Connect and MirrorMaker 2 over SASL_SSL with least rights",
		needs: []tool{toolJava, toolJavac, toolMaven, {"kcat", "kcat"}},
		run: func(e *env, _ []string) (results, error) {
			artifacts := []string{"org.springframework.kafka:spring-kafka:4.0.0"}
			for _, name := range []string{"kafka-clients", "kafka_2.13", "kafka-tools", "connect-runtime", "connect-file", "connect-mirror"} {
				artifacts = append(artifacts, "org.apache.kafka:"+name+":"+kafkaVersion)
			}
			jars, errJars := e.jars("kafka-secured", artifacts...)
			authority, err := pki.New(e.dir)
			if err := errors.Join(errJars, err); err != nil {
				return nil, err
			}
			x := &securedRun{env: e, lib: jars, authority: authority}
			return e.serving(x.run, x.flags()...)
		},
	}
}

// securedRun is one run of the suite. Each user's password is its name.
type securedRun struct {
	*env
	lib       string
	authority *pki.Authority
}

// flags are those of one of the run's servers. They share an audit file.
func (x *securedRun) flags() []string {
	return append(x.authority.Flags("kafka", false), "--log-audit-file", filepath.Join(x.dir, "audit"))
}

func (x *securedRun) run(s *server) (results, error) {
	if err := errors.Join(x.grant(s), x.topic(s, "orders", 1), x.topic(s, "invoices", 1)); err != nil {
		return nil, err
	}
	r, err := x.runJava(x.lib, securedCases(s.kafkaTLS), nil)
	if err != nil {
		return nil, err
	}
	for _, step := range []struct {
		name string
		run  func(*server) error
	}{
		{"kcat", x.kcat},
		{"spring", x.spring},
		{"connect", x.connect},
		{"mirror-maker", x.mirror},
		{"nothing-was-denied", x.nothingDenied},
		{"more-is-denied", x.moreDenied},
	} {
		_, _ = fmt.Fprintf(x.log, "=== %s\n", step.name)
		r[step.name] = pass
		if err := step.run(s); err != nil {
			_, _ = fmt.Fprintf(x.log, "--- %s: %v\n", step.name, err)
			r[step.name] = fail
		}
	}
	return r, nil
}

// grant runs the security guide's permission commands. It creates each user that they name, and
// a client properties file named after that user.
func (x *securedRun) grant(s *server) error {
	guide, err := os.ReadFile(securityGuide)
	if err != nil {
		return fmt.Errorf("read the rights: %w", err)
	}
	_, section, found := strings.Cut(string(guide), rightsHeading)
	if !found {
		return fmt.Errorf("read the rights: %s has no heading %q", securityGuide, rightsHeading)
	}
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "polylog permission allow ") {
			continue
		}
		args := strings.Fields(strings.ReplaceAll(line, "'", ""))[1:]
		user := args[2]
		if err := errors.Join(x.user(s, user, user), x.cli(s, "", args...), x.write(user, x.login("", user))); err != nil {
			return err
		}
	}
	return nil
}

func (x *securedRun) write(file, text string) error {
	return os.WriteFile(filepath.Join(x.dir, file), []byte(text), 0o600)
}

// login returns the properties with which a Java client logs in, each behind prefix.
func (x *securedRun) login(prefix, user string) string {
	return fmt.Sprintf(`%[1]ssecurity.protocol=SASL_SSL
%[1]sssl.truststore.type=PEM
%[1]sssl.truststore.location=%[2]s
%[1]ssasl.mechanism=SCRAM-SHA-512
%[1]ssasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%[3]q password=%[3]q;
`, prefix, x.authority.Path("ca"), user)
}

func securedCases(address string) []javaCase {
	const aclCommand = "org.apache.kafka.tools.AclCommand"
	as := "--bootstrap-server " + address + " --command-config "
	return []javaCase{
		{name: "console-producer", class: consoleProducer, args: as + "producer --topic orders", stdin: "first\n"},
		{
			name: "console-consumer", class: consoleConsumer, want: []string{"first\n"},
			args: as + "consumer --topic orders --group shipping --from-beginning --max-messages 1",
		},
		{name: "topics-describe", class: topicCommand, args: as + "viewer --describe", want: []string{"Topic: orders"}},
		{name: "groups-describe", class: groupCommand, args: as + "viewer --describe --all-groups", want: []string{"shipping", "orders"}},
		{name: "topics-create", class: topicCommand, args: as + "operator --create --topic new", want: []string{"Created topic new."}},
		{name: "acls-add", class: aclCommand, args: as + "operator --add --allow-principal User:ann --producer --topic new"},
		{name: "acls-list", class: aclCommand, args: as + "viewer --list --topic new", want: []string{"principal=User:ann, host=*, operation=WRITE"}},
		{name: "configs-scram", class: configCommand, args: as + "operator --alter --user ann --add-config SCRAM-SHA-256=[password=pw]"},
		{name: "configs-quota", class: configCommand, args: as + "operator --alter --user ann --add-config producer_byte_rate=1000"},
		{name: "configs-describe", class: configCommand, args: as + "viewer --describe --user ann", want: []string{"producer_byte_rate=1000", "SCRAM-SHA-256"}},
	}
}

// prints runs a program, which must print want within three minutes.
func (x *securedRun) prints(want, stdin string, args ...string) error {
	cmd := x.command(x.dir, "timeout", append([]string{"180"}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := x.output(cmd)
	if err == nil && (!cmd.ProcessState.Success() || !strings.Contains(out, want)) {
		err = fmt.Errorf("%s: %v, and was to print %q", args[0], cmd.ProcessState, want)
	}
	return err
}

func (x *securedRun) kcatAs(s *server, user, args string) []string {
	return append([]string{
		"kcat", "-b", s.kafkaTLS, "-Xsecurity.protocol=SASL_SSL", "-Xssl.ca.location=" + x.authority.Path("ca"),
		"-Xssl.endpoint.identification.algorithm=none", // older librdkafka cannot match an IP address
		"-Xsasl.mechanism=SCRAM-SHA-256", "-Xsasl.username=" + user, "-Xsasl.password=" + user,
	}, strings.Fields(args)...)
}

func (x *securedRun) kcat(s *server) error {
	return errors.Join(
		x.prints(" 1 topics:", "", x.kcatAs(s, "producer", "-L")...),
		x.prints("", "second\n", x.kcatAs(s, "producer", "-P -t orders")...),
		x.prints("second\n", "", x.kcatAs(s, "consumer", "-c 1 -G shipping orders")...),
	)
}

func (x *securedRun) java(args ...string) []string {
	return append([]string{
		"java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(x.lib, "*") + string(os.PathListSeparator) + x.dir,
	}, args...)
}

func (x *securedRun) spring(s *server) error {
	if err := x.compile(x.lib, "SpringKafka", springKafkaApp); err != nil {
		return err
	}
	if err := x.prints("", "", x.java("SpringKafka", s.kafkaTLS, "billing")...); err != nil {
		return err
	}
	return x.prints("invoice for first", "", "kcat", "-b", s.kafka, "-C", "-e", "-t", "invoices")
}

// nothingDenied catches a missing right that a tool does not report.
func (x *securedRun) nothingDenied(*server) error {
	log, err := os.ReadFile(filepath.Join(x.dir, "audit"))
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, `"event":"denied"`) {
			err = errors.Join(err, errors.New(strings.TrimSpace(line)))
		}
	}
	return err
}

// moreDenied checks that the rights are enforced: an operation that the guide does not grant
// must be denied and appear in the audit log.
func (x *securedRun) moreDenied(s *server) error {
	if x.prints("", "x\n", x.kcatAs(s, "consumer", "-P -t orders")...) == nil || x.nothingDenied(s) == nil {
		return errors.New("the consumer may produce, or its refusal is not in the audit log")
	}
	return nil
}
