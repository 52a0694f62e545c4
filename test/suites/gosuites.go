package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// kgo is the integration tests of the Go client franz-go: chains of producers,
// groups and transactions that check that each record arrives once.
func kgo() suite {
	return suite{
		name: "kgo", about: "franz-go v1.22.2, pkg/kgo", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/twmb/franz-go@v1.22.2")
			if err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				// The subtests of TestGroupETL and TestTxnEtl acquire one of four slots before
				// they run and release it themselves. A subtest skipped by go test would keep
				// its slot and block the rest, so they are left to skip themselves.
				skipped = slices.DeleteFunc(skipped, func(name string) bool { return strings.Contains(name, "/") })
				environ := []string{"KGO_SEEDS=" + s.kafka, "KGO_TEST_RF=1", "KGO_TEST_RECORDS=50000"}
				if err := e.user(s, "scram", "secret"); err != nil {
					return nil, err
				}
				environ = append(environ, "KGO_TEST_SCRAM_SEEDS="+s.kafka, "KGO_TEST_SCRAM=scram:secret")
				return e.goTest(filepath.Join(dir, "pkg", "kgo"), environ, skipped)
			})
		},
	}
}

// librdkafka runs the integration tests of confluent-kafka-go, a wrapper of librdkafka, with
// one of the two group protocols.
func librdkafka(name, groupProtocol string) suite {
	return suite{
		name: name, about: "confluent-kafka-go v2.11.1, with librdkafka inside, group.protocol=" + groupProtocol, needs: []tool{toolGo, toolGCC},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/confluentinc/confluent-kafka-go/v2@v2.11.1")
			if err != nil {
				return nil, err
			}
			dir = filepath.Join(dir, "kafka")
			return e.serving(func(s *server) (results, error) {
				const topic = "test"
				// The suite expects no ACLs at first, and the guest user's permission would be
				// listed as ACLs, so clear it.
				if err := errors.Join(e.topic(s, topic, 3), e.user(s, "testuser", "secret"), e.cli(s, "", "permission", "clear", "guest")); err != nil {
					return nil, err
				}
				config, err := json.Marshal(map[string]any{
					"Brokers": s.kafka, "TopicName": topic, "GroupID": "testgroup", "PerfMsgCount": 100,
					"BrokersSasl": s.kafka, "SaslMechanism": "PLAIN", "SaslUsername": "testuser", "SaslPassword": "secret",
				})
				if err != nil {
					return nil, fmt.Errorf("write testconf.json: %w", err)
				}
				if err := os.WriteFile(filepath.Join(dir, "testconf.json"), config, 0o644); err != nil {
					return nil, fmt.Errorf("write testconf.json: %w", err)
				}
				// cgo finds librdkafka beside the Go files.
				return e.goTest(dir, []string{"CGO_ENABLED=1", "TEST_CONSUMER_GROUP_PROTOCOL=" + groupProtocol},
					skipped, e.only("^(TestIntegration|TestTransactional.*)$")...)
			}, "--kafka-allow-without-rules") // matches the configuration of the suite's own brokers
		},
	}
}

// kafkago is the tests of segmentio's client.
func kafkago() suite {
	return suite{
		name: "kafkago", about: "segmentio/kafka-go v0.4.51", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/segmentio/kafka-go@v0.4.51")
			if err != nil {
				return nil, err
			}
			port, err := freePorts(1)
			if err := errors.Join(err, moveKafkaGo(dir, fmt.Sprint(port))); err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				err := errors.Join(e.user(s, "adminplain", "admin-secret"),
					e.user(s, "adminscram256", "admin-secret-256"), e.user(s, "adminscram512", "admin-secret-512"))
				if err != nil {
					return nil, err
				}
				// The suite's go.sum lacks some modules that its tests need.
				environ := []string{"GOFLAGS=-mod=mod " + os.Getenv("GOFLAGS"), "KAFKA_VERSION=" + kafkaVersion}
				r, err := e.goTest(dir, environ, skipped)
				if err != nil {
					return nil, err
				}
				logins, err := e.goTest(filepath.Join(dir, "sasl"), environ, skipped)
				maps.Copy(r, logins)
				return r, err
			}, "--kafka-listen", local(port), "--kafka-advertise", fmt.Sprint("localhost:", port), "--kafka-allow-without-rules")
		},
	}
}

// moveKafkaGo replaces the ports that are fixed in the copy of the suite: 9092, and 9093 for
// SASL. The reader's tests keep 9093, where they expect to fail.
func moveKafkaGo(dir, port string) error {
	return filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(file) != ".go" {
			return err
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		ports := `\b909[23]\b`
		if d.Name() == "reader_test.go" {
			ports = `\b9092\b`
		}
		return os.WriteFile(file, regexp.MustCompile(ports).ReplaceAll(text, []byte(port)), 0o644)
	})
}

// amqp091 runs the integration tests of RabbitMQ's official Go client. They drop connections
// through the management API on the hard-coded port 15672, so no other server may use that
// port.
func amqp091() suite {
	return suite{
		name: "amqp091", about: "rabbitmq/amqp091-go v1.16.0, with the management API on port 15672", needs: []tool{toolGo},
		run: func(e *env, skipped []string) (results, error) {
			dir, err := e.goModule("github.com/rabbitmq/amqp091-go@v1.16.0")
			if err != nil {
				return nil, err
			}
			return e.serving(func(s *server) (results, error) {
				ctl := filepath.Join(e.dir, "rabbitmqctl")
				if err := os.WriteFile(ctl, fmt.Appendf(nil, rabbitmqctl, e.binary), 0o755); err != nil {
					return nil, fmt.Errorf("write rabbitmqctl: %w", err)
				}
				environ := []string{"AMQP_URL=amqp://guest:guest@" + s.amqp + "/", "RABBITMQ_RABBITMQCTL_PATH=" + ctl}
				return e.goTest(dir, environ, skipped, "-tags", "integration")
			}, "--http-listen", "localhost:15672")
		},
	}
}

// rabbitmqctl is a script that implements the one subcommand that the amqp091 tests use.
const rabbitmqctl = `#!/bin/sh
[ "$1" = set_vm_memory_high_watermark ] &&
exec %s config set memory.refuse-above "$(awk "BEGIN { print 100 * $2 }")%%"
`

// only returns the go test arguments that select the matching tests, or nil if the user
// selected tests with -run.
func (e *env) only(match string) []string {
	if e.match != "" {
		return nil
	}
	return []string{"-run", match}
}

// functions returns the names of the test functions in the files that match.
func functions(glob string) ([]string, error) {
	files, err := filepath.Glob(glob)
	if err != nil {
		return nil, fmt.Errorf("find tests: %w", err)
	}
	var names []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("find tests: %w", err)
		}
		for _, m := range testFunction.FindAllSubmatch(text, -1) {
			if name := string(m[1]); name != "TestMain" {
				names = append(names, name)
			}
		}
	}
	if names == nil {
		return nil, fmt.Errorf("find tests: none in %s", glob)
	}
	return names, nil
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
