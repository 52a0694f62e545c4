package peer

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// KafkaVersion is the Apache Kafka that runs are compared with.
const KafkaVersion = "4.3.1"

// InstallKafka downloads Kafka's jars into cache, unless they are already there, and returns
// their folder. It needs mvn and java on PATH.
func InstallKafka(cache string) (string, error) {
	return installJars(filepath.Join(cache, "kafka-"+KafkaVersion),
		"org.apache.kafka:kafka_2.13:"+KafkaVersion, "org.apache.kafka:kafka-tools:"+KafkaVersion, "org.slf4j:slf4j-simple:1.7.36")
}

// StartKafka installs Kafka in cache and starts one combined broker and controller. Kafka keeps
// its defaults, so it acknowledges before it syncs unless a topic has flush.messages=1. To save
// disk space, retention is checked every five seconds, and deleted segments are removed after
// one second.
func StartKafka(cache, dir string) (*Server, error) { return StartKafkaTLS(cache, dir, nil) }

// StartKafkaTLS is StartKafka with an additional TLS listener, unless secured is nil. The
// listener uses AES-128 as Go does; Java would choose the slower AES-256.
func StartKafkaTLS(cache, dir string, secured *TLS) (*Server, error) {
	lib, err := InstallKafka(cache)
	if err != nil {
		return nil, err
	}
	controller, err := freePort()
	if err != nil {
		return nil, err
	}
	settings := []string{"node.id=1", "controller.quorum.bootstrap.servers=" + controller}
	if secured != nil {
		settings = append(settings, "listener.security.protocol.map=CLIENTS:SSL,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT")
	}
	return startBroker(lib, dir, controller, secured, settings, "--standalone")
}

// startBroker formats a node's storage and starts the node. settings are additional properties,
// and formatFlags are additional flags for the storage tool. Unless secured is nil, the node also has
// the listeners CLIENTS and, in a cluster, BROKERS, whose protocols the settings must name.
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
	var secureAddr string
	if secured != nil {
		if properties, secureAddr, err = withTLS(properties, dir, secured); err != nil {
			return nil, err
		}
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
	s.Version, s.KafkaTLS = KafkaVersion, secureAddr
	return s, nil
}

// withTLS adds the certificate and the TLS listeners to a broker's properties. It also returns the
// address for clients.
func withTLS(properties, dir string, secured *TLS) (extended, clients string, err error) {
	clients, errClients := freePort()
	brokers, errBrokers := freePort()
	file, err := secured.save(dir)
	listeners := "\nlisteners=CLIENTS://" + clients + ","
	if strings.Contains(properties, "BROKERS:") {
		listeners += "BROKERS://" + brokers + ","
	}
	extended = strings.Replace(properties, "\nlisteners=", listeners, 1) + "ssl.cipher.suites=TLS_AES_128_GCM_SHA256\n" +
		"ssl.keystore.type=PEM\nssl.keystore.location=" + file + "\nssl.truststore.type=PEM\nssl.truststore.location=" + file + "\n"
	return extended, clients, errors.Join(errClients, errBrokers, err)
}
