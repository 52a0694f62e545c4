package mirror

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

var kafkaJars = flag.String("kafka", "", "folder of Apache Kafka's jars, for TestMoveFromKafka")

// maxPause is the guide's promise to producers.
const maxPause = 15 * time.Second

// java returns a JVM that compiles little, since it lives briefly.
func java(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "java", append([]string{
		"-Xmx512M", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", filepath.Join(*kafkaJars, "*"),
	}, args...)...)
	cmd.Stderr = os.Stderr
	return cmd
}

// startKafka starts a broker with ACLs. Its secured address needs TLS and SCRAM.
func startKafka(t *testing.T, ca *pki.Authority) (plain, secured string) {
	dir, plain, secured, controller := t.TempDir(), harness.Reserve(t), harness.Reserve(t), harness.Reserve(t)
	var keystore []byte
	for _, file := range []string{"server-key", "server"} {
		pem, err := os.ReadFile(ca.Path(file))
		check(t, err)
		keystore = append(keystore, pem...)
	}
	check(t, os.WriteFile(filepath.Join(dir, "keystore"), keystore, 0o600))
	settings := filepath.Join(dir, "server.properties")
	check(t, os.WriteFile(settings, fmt.Appendf(nil, `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%[1]s,SASL_SSL://%[2]s,CONTROLLER://%[3]s
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=%[3]s
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
log.dirs=%[4]s/data
ssl.keystore.type=PEM
ssl.keystore.location=%[4]s/keystore
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
offsets.topic.replication.factor=1
offsets.topic.num.partitions=2
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=2
log.cleaner.backoff.ms=200
log.retention.hours=720
`, plain, secured, controller, dir), 0o600))
	check(t, java(t, "kafka.tools.StorageTool", "format", "--standalone", "-t", "cTpV8mHkSoWGxR0vB2uQ9A", "-c", settings,
		"--add-scram", "SCRAM-SHA-512=[name=copier,password="+secret+"]").Run())
	broker := java(t, "kafka.Kafka", settings)
	check(t, broker.Start())
	t.Cleanup(func() { broker.Wait() })
	await(t, func() string {
		conn, err := net.Dial("tcp", plain)
		return unless(err == nil && conn.Close() == nil, "Kafka does not listen: %v", err)
	})
	return plain, secured
}

// shop controls testdata/Shop.java.
type shop struct {
	t       *testing.T
	in      io.Writer
	answers *bufio.Scanner
}

type shopCounts struct{ Written, Read, Missing, Repeated, PauseMs int64 }

func startShop(t *testing.T) shop {
	cmd := java(t, "testdata/Shop.java")
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
	return shop{t, in, bufio.NewScanner(out)}
}

func (s shop) do(words ...any) (c shopCounts) {
	s.t.Helper()
	fmt.Fprintln(s.in, words...)
	if !s.answers.Scan() {
		s.t.Fatal("a Java client has failed")
	}
	check(s.t, json.Unmarshal(s.answers.Bytes(), &c))
	return c
}

// work waits until the consumer has read a few seconds' worth of new records.
func (s shop) work() {
	s.t.Helper()
	goal := s.do("count").Written + 8000
	await(s.t, func() string {
		c := s.do("count")
		return unless(c.Read >= goal, "the clients make no progress: %+v", c)
	})
}

// guide returns a function that returns the guide's next command, which must have a given verb.
func guide(t *testing.T, kafka string) func(verb string) string {
	page, err := os.ReadFile("../../docs/guide/move-from-kafka.md")
	check(t, err)
	var commands []string
	for line := range strings.Lines(string(page)) {
		line, _, _ = strings.Cut(line, "#")
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "polylog "); ok {
			commands = append(commands, strings.ReplaceAll(command, "kafka1:9092", kafka))
		}
	}
	t.Cleanup(func() {
		if len(commands) > 0 && !t.Failed() {
			t.Errorf("the guide has commands that were not run: %q", commands)
		}
	})
	return func(verb string) (command string) {
		if len(commands) == 0 || !strings.Contains(commands[0], verb) {
			t.Fatalf("the guide does not continue with %s: %q", verb, commands)
		}
		command, commands = commands[0], commands[1:]
		return command
	}
}

// TestMoveFromKafka follows the guide under load. Each acknowledged record is read once, at the
// offset at which it was written.
func TestMoveFromKafka(t *testing.T) {
	if *kafkaJars == "" {
		t.Skip("needs Apache Kafka: make move-from-kafka")
	}
	ca, err := pki.New(t.TempDir())
	check(t, err)
	kafka, secured := startKafka(t, ca)
	app, target := startShop(t), start(t)
	from, to := connect(t, kafka), connect(t, target.Kafka())
	app.do("prepare", kafka)
	app.do("produce", kafka)
	app.do("consume", kafka, "earliest")
	from.produce("trimmed", 1, 100)
	target.run("topic trim trimmed --before 37 --brokers " + kafka)
	from.awaitCompacted("compacted")
	target.run("topic alter compacted -c min.compaction.lag.ms=3600000 --brokers " + kafka)
	app.work()

	next := guide(t, secured)
	login := []string{
		"--from-user", "copier:" + secret, "--from-mechanism", "SCRAM-SHA-512", "--from-ca", ca.Path("ca"), "--acls", "--acl-users", "copier",
	}
	t.Log(target.run(next("--dry-run"), login...))
	target.run(next("create"), login...)
	topics := []string{"orders", "payments", "trimmed", "compacted"}
	for _, topic := range topics {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	t.Log(target.run(next("status")))
	out := target.run("topic describe orders") + target.run("permission rules")
	if !strings.Contains(out, "2592000000") || !strings.Contains(out, "copier") {
		t.Errorf("the broker's retention or the ACLs are missing:\n%s", out)
	}

	app.do("stop", "consumer")
	target.awaitOffsets()
	app.do("consume", target.Kafka(), "none")
	app.work()
	awaitEqual(from, to, "trimmed")
	awaitEqual(from, to, "compacted")

	promoted := make(chan string, 1)
	go func(command string) {
		out, errs, code := target.CLI("", strings.Fields(command)...)
		promoted <- unless(code == 0, "promote: %s%s", out, errs)
	}(next("promote"))
	target.awaitTopic("orders", apitypes.TopicPromoting, "")
	app.do("stop", "orders", "payments")
	app.do("produce", target.Kafka())
	if problem := <-promoted; problem != "" {
		t.Fatal(problem)
	}
	app.work()
	app.do("stop", "orders", "payments")
	await(t, func() string { c := app.do("count"); return unless(c.Missing == 0, "records are missing: %+v", c) })
	c := app.do("stop", "consumer")
	t.Logf("%+v", c)
	if c.Read != c.Written || c.Repeated > 0 || c.PauseMs >= maxPause.Milliseconds() {
		t.Errorf("aborted or repeated records were read, or producers paused for %v: %+v", maxPause, c)
	}
	requirePrefix(from, to, "orders", "payments")
	finishGuide(target, from, next)
}

// requirePrefix fails unless each partition of the source is the start of its copy, batch for batch.
func requirePrefix(source, target client, topics ...string) {
	for _, topic := range topics {
		from, to := source.describe(topic), target.describe(topic)
		for p := range int32(len(from.Partitions)) {
			a, b := source.read(&from, p).batches, target.read(&to, p).batches
			if len(a) == 0 || len(b) <= len(a) || !slices.EqualFunc(a, b[:len(a)], bytes.Equal) {
				source.t.Errorf("the %d batches of %s/%d are not the first of the %d here", len(a), topic, p, len(b))
			}
		}
	}
}

// finishGuide follows the guide's last step, with a forgotten producer.
func finishGuide(target node, kafka client, next func(string) string) {
	checkMirrors := next("check")
	target.run(checkMirrors)
	kafka.produce("orders", 2, 4)
	target.awaitTopic("orders", apitypes.TopicPromoted, "diverged")
	target.refuses("not copied", checkMirrors)
	target.run(next("diverged"))
	if out := target.run("consume orders.diverged --exit"); strings.Count(out, "\n") != 4 {
		target.t.Errorf("the diverged records are:\n%s", out)
	}
	target.run(next("delete"))
}
