package peer

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// KafkaVersion is the Apache Kafka that runs are compared with.
const KafkaVersion = "4.3.1"

// InstallKafka brings Kafka's jars into cache with Maven, unless they are
// there, and returns their folder. It needs mvn and java on the PATH.
func InstallKafka(cache string) (string, error) {
	return installJars(filepath.Join(cache, "kafka-"+KafkaVersion),
		"org.apache.kafka:kafka_2.13:"+KafkaVersion, "org.apache.kafka:kafka-tools:"+KafkaVersion, "org.slf4j:slf4j-simple:1.7.36")
}

// StartKafka formats and starts one combined broker and controller with
// Kafka's defaults (it acknowledges before it syncs), but for looking every five
// seconds instead of minutes whether retention deletes something, and for freeing
// what is deleted after a second instead of a minute. Give a topic
// flush.messages=1 to make it sync first.
func StartKafka(lib, dir string) (*Server, error) { return StartKafkaTLS(lib, dir, nil) }

// StartKafkaTLS is StartKafka with one more listener, unless secured is nil. Its cipher is the
// one that Go chooses; Java would take the slower AES-256.
func StartKafkaTLS(lib, dir string, secured *TLS) (*Server, error) {
	controller, err := freePort()
	if err != nil {
		return nil, err
	}
	return startBroker(lib, dir, controller, secured, []string{"node.id=1", "controller.quorum.bootstrap.servers=" + controller}, "--standalone")
}

// startBroker formats, with more flags for that, and starts a node with more settings.
func startBroker(lib, dir, controller string, secured *TLS, settings []string, formatFlags ...string) (*Server, error) {
	addr, err := freePort()
	if err != nil {
		return nil, err
	}
	properties := strings.Join([]string{
		"process.roles=broker,controller",
		strings.Join(settings, "\n"),
		"listeners=PLAINTEXT://" + addr + ",CONTROLLER://" + controller,
		"controller.listener.names=CONTROLLER",
		"log.dirs=" + filepath.Join(dir, "data"),
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1",
		"group.initial.rebalance.delay.ms=0",
		"log.retention.check.interval.ms=5000",
		"log.segment.delete.delay.ms=1000",
		"",
	}, "\n")
	if secured != nil {
		properties = strings.Replace(properties, "listeners=", "listeners=SSL://"+secured.Addr+",", 1) +
			"listener.security.protocol.map=SSL:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n" +
			"ssl.cipher.suites=TLS_AES_128_GCM_SHA256\nssl.keystore.type=PEM\nssl.keystore.location=" + secured.File + "\n"
	}
	config := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(config, []byte(properties), 0o644); err != nil {
		return nil, fmt.Errorf("configure Kafka: %w", err)
	}
	classpath := filepath.Join(lib, "*")
	quiet := "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
	format := exec.Command("java", "-cp", classpath, quiet, "kafka.tools.StorageTool",
		"format", "-t", "cTpV8mHkSoWGxR0vB2uQ9A", "-c", config)
	format.Args = append(format.Args, formatFlags...)
	if out, err := format.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's storage: %w\n%s", err, out)
	}
	s, err := start("kafka", dir, addr, nil, "java", "-Xms1G", "-Xmx1G", "-cp", classpath, quiet, "kafka.Kafka", config)
	if err != nil {
		return nil, err
	}
	s.Version = KafkaVersion
	return s, nil
}
