package peer

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// flinkVersion is the Apache Flink that runs are compared with.
const flinkVersion = "2.2.1"

// Processor is a stream processor: a Java library, which a program of ours runs in one JVM.
type Processor struct {
	name, version string
	artifacts     []string
}

// KafkaStreams returns Kafka Streams with Jackson, under the given name.
func KafkaStreams(name string) Processor {
	return Processor{name, KafkaVersion, []string{
		"org.apache.kafka:kafka-streams:" + KafkaVersion, "com.fasterxml.jackson.core:jackson-databind:2.21.2",
		"com.fasterxml.jackson.module:jackson-module-blackbird:2.21.2",
	}}
}

// Flink returns Flink SQL with its Kafka connector, under the given name.
func Flink(name string) Processor {
	p := Processor{name, flinkVersion, []string{"org.apache.flink:flink-sql-connector-kafka:5.0.0-2.2"}}
	for _, module := range []string{
		"table-api-java-bridge", "table-planner-loader", "table-runtime", "clients", "json", "connector-base", "statebackend-rocksdb",
	} {
		p.artifacts = append(p.artifacts, "org.apache.flink:flink-"+module+":"+flinkVersion)
	}
	return p
}

// Start installs the processor in cache, and starts it with a Polylog binary as its broker, which
// is the only element of the server's Others. The program consists of a shared source file and a
// folder of sources and resources. Its class Main receives three free ports, and listens on the first.
func (p Processor) Start(cache, polylog, dir string, sources fs.FS, shared, folder string) (*Server, error) {
	lib, err := installJars(filepath.Join(cache, p.name+"-"+p.version), append(p.artifacts, "org.slf4j:slf4j-simple:1.7.36")...)
	if err != nil {
		return nil, err
	}
	classes := filepath.Join(dir, "src", folder)
	classpath := classes + string(filepath.ListSeparator) + filepath.Join(lib, "*")
	if err := errors.Join(need("default-jdk-headless", "javac"), os.CopyFS(filepath.Join(dir, "src"), sources),
		os.Mkdir(filepath.Join(dir, "broker"), 0o755)); err != nil {
		return nil, err
	}
	files, _ := filepath.Glob(filepath.Join(classes, "*.java")) // without files, javac fails below
	compile := append([]string{
		"-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classpath, "-d", classes, filepath.Join(dir, "src", shared),
	}, files...)
	if out, err := exec.Command("javac", compile...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile the program of %s: %w\n%s", p.name, err, out)
	}
	// The parallel collector has the highest throughput. The heap grows only as needed.
	args := []string{
		"java", "-Xmx1G", "-XX:+UseParallelGC", "-Djava.io.tmpdir=" + dir, "-Duser.timezone=UTC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED", "-cp", classpath, "Main",
	}
	broker, err := StartPolylog(polylog, filepath.Join(dir, "broker"))
	if err != nil {
		return nil, err
	}
	var addrs [3]string
	for i := range addrs {
		if addrs[i], err = freePort(); err != nil {
			return nil, errors.Join(err, broker.Kill())
		}
		_, port, _ := net.SplitHostPort(addrs[i]) // freePort returns a valid address
		args = append(args, port)
	}
	s, err := start(p.name, dir, addrs[0], nil, args...)
	if err != nil {
		return nil, errors.Join(err, broker.Kill())
	}
	s.Version, s.Others = p.version, []*Server{broker}
	return s, nil
}
