package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

// requestFate is what becomes of one Produce request.
type requestFate int

const (
	accepted requestFate = iota
	refused
	unanswered // it is accepted, and the connection breaks before the answer
)

// refusalSequence is a way in which a refusal ends while a producer has more batches in flight.
type refusalSequence struct {
	name          string
	transactional bool
	fates         []requestFate
}

var refusalSequences = []refusalSequence{
	{"first", false, []requestFate{refused, accepted}},
	{"transaction", true, []requestFate{refused, accepted}},
	{"retry", false, []requestFate{unanswered, refused, refused, accepted}},
}

// refusalWorld is a cluster with one data shard, whose Kafka ports are behind relays.
type refusalWorld struct {
	t      *testing.T
	nodes  []*harness.Server
	seed   string
	refuse func(node int, on bool) // returns once the node refuses records, or accepts them again

	produces chan produceTurn // not nil while the test decides the fate of Produce requests
	mu       sync.Mutex
}

// produceTurn is a Produce request that waits in a relay.
type produceTurn struct {
	node int
	// forward passes the request on, and keeps the answer. deliver sends all kept answers.
	forward, deliver, cut func()
	done                  chan struct{} // the relay goes on once it is closed
}

// TestRefusalKeepsOrder: whatever a refusal interrupts, an idempotent producer that reports three records
// as delivered has stored each once, in order.
func TestRefusalKeepsOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cause string
		nodes int
	}{{"disk", 1}, {"memory", 1}, {"memory", 3}, {"lead", 3}} {
		t.Run(fmt.Sprint(c.cause, "-", c.nodes), func(t *testing.T) {
			t.Parallel()
			clients := map[string]producer{"librdkafka": (*refusalWorld).produceWithKcat}
			if *kafkaJars != "" {
				clients["java"] = (*refusalWorld).produceWithJava
			}
			if *kafkaJars != "" || c.cause == "memory" { // the other causes take seconds to begin and end
				clients["franz-go"] = (*refusalWorld).produceWithFranz
			}
			// A node that has lost the majority three times leads nothing for minutes, so each such case has its own cluster.
			var shared *refusalWorld
			if c.cause != "lead" {
				shared = startRefusals(t, c.cause, c.nodes)
			}
			for client, produce := range clients {
				for _, s := range refusalSequences {
					if shared != nil {
						shared.checkOrder(client, produce, s)
						continue
					}
					t.Run(client+"-"+s.name, func(t *testing.T) { startRefusals(t, c.cause, c.nodes).checkOrder(client, produce, s) })
				}
			}
		})
	}
}

// producer sends the records 1, 2 and 3 in a batch each, and returns once all are delivered.
type producer func(w *refusalWorld, topic string, transactional bool) error

func (w *refusalWorld) checkOrder(client string, produce producer, s refusalSequence) {
	topic := client + "-" + s.name
	command(w.t, w.nodes[0], "", "topic", "create", topic, "--partitions", "1")
	// Only librdkafka always sends the next batch without waiting for an answer.
	w.play(topic, s.fates, client == "librdkafka", func() error { return produce(w, topic, s.transactional) })
	if got := w.stored(topic); got != "123" {
		w.t.Errorf("%s: records 1, 2 and 3 were delivered, and the log has %s", topic, got)
	}
}

func startRefusals(t *testing.T, cause string, nodes int) *refusalWorld {
	w, dir := &refusalWorld{t: t}, t.TempDir()
	if cause == "disk" {
		dir = harness.SmallDisk(t, "400m")
	}
	for i := range nodes {
		listen, advertise := harness.Reserve(t), harness.Reserve(t)
		flags := []string{"--kafka-listen", listen, "--kafka-advertise", advertise}
		w.relay(i, advertise, listen)
		if i == 0 {
			w.seed = advertise
			w.nodes = append(w.nodes, harness.StartIn(t, dir, append(flags, "--data-shards", "1", "--cluster-listen", harness.Reserve(t))...))
			continue
		}
		w.nodes = append(w.nodes, join(t, invite(t, w.nodes[0]), flags...))
	}
	if nodes > 1 {
		until(t, w.nodes[0], "settled", func(s *status) bool { return healthy(s) && s.Settled && s.Shards[1].Leader == s.Shards[1].Preferred })
	}
	w.refuse = map[string]func(int, bool){
		"disk": func(_ int, on bool) { w.fillDisk(dir, on) }, "memory": w.raiseAlarm, "lead": w.takeLead,
	}[cause]
	return w
}

func (w *refusalWorld) fillDisk(dir string, on bool) {
	filler := filepath.Join(dir, "filler")
	if on {
		_ = os.WriteFile(filler, make([]byte, 400<<20), 0o600) // fails when the disk is full
	} else {
		check(w.t, os.Remove(filler))
	}
	w.awaitRefusal(0, on)
}

func (w *refusalWorld) raiseAlarm(node int, on bool) {
	command(w.t, w.nodes[node], "", "config", "set", "memory.refuse-above", map[bool]string{true: "0%", false: "60%"}[on])
	w.awaitRefusal(node, on)
}

// takeLead pauses the other nodes until the node has stepped down, or waits for it to lead again.
func (w *refusalWorld) takeLead(node int, on bool) {
	for i, other := range w.nodes {
		if i != node && on {
			other.Freeze()
		} else if i != node {
			other.Thaw()
		}
	}
	w.awaitRefusal(node, on)
}

// awaitRefusal sends records of its own until the node refuses them, or accepts them.
func (w *refusalWorld) awaitRefusal(node int, on bool) {
	eventually(w.t, fmt.Sprintf("node %d refuses records: %v", node+1, on), func() bool {
		return w.probe(node) != on
	})
}

// probe reports whether a node accepts a record.
func (w *refusalWorld) probe(node int) bool {
	resp, err := http.Get(w.nodes[node].HTTP() + "/readyz?for=producers")
	check(w.t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return false
	}
	return len(w.nodes) == 1 || statusOf(w.t, w.nodes[node]).Shards[1].Leader == uint64(node+1)
}

// play gives a producer's first Produce requests their fates, and delays their answers until the last
// has one. Unless the client pipelines, the refusal also ends when the client seems to wait for them.
func (w *refusalWorld) play(topic string, fates []requestFate, pipelines bool, produce func() error) {
	turns, ended := make(chan produceTurn), make(chan error, 1)
	w.intercept(turns)
	go func() { ended <- produce() }()
	deliver, refusing := func() {}, -1
	relent := func() {
		if refusing >= 0 {
			w.refuse(refusing, false)
			refusing = -1
		}
	}
	for len(fates) > 0 {
		var silent <-chan time.Time
		if !pipelines {
			silent = time.After(300 * time.Millisecond)
		}
		select {
		case <-silent:
			relent()
			deliver()
		case err := <-ended:
			w.t.Fatalf("%s: the producer ended %d requests early: %v", topic, len(fates), err)
		case turn := <-turns:
			if fates[0] == refused && refusing < 0 {
				refusing = turn.node
				w.refuse(refusing, true)
			} else if fates[0] != refused {
				relent()
			}
			turn.forward()
			if fates[0] == unanswered {
				turn.cut()
			}
			deliver, fates = turn.deliver, fates[1:]
			close(turn.done)
		}
	}
	w.intercept(nil)
	deliver()
	for {
		select {
		case turn := <-turns: // it was waiting already
			turn.forward()
			turn.deliver()
			close(turn.done)
		case err := <-ended:
			if err != nil {
				w.t.Errorf("%s: %v", topic, err)
			}
			return
		}
	}
}

func (w *refusalWorld) intercept(turns chan produceTurn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.produces = turns
}

func (w *refusalWorld) intercepted() chan produceTurn {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.produces
}

func (w *refusalWorld) relay(node int, from, to string) {
	l, err := net.Listen("tcp", from)
	check(w.t, err)
	w.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			if server, err := net.Dial("tcp", to); err == nil {
				go w.relayRequests(node, client, server)
			} else {
				_ = client.Close()
			}
		}
	}()
}

// relayRequests passes on one request at a time.
func (w *refusalWorld) relayRequests(node int, client, server net.Conn) {
	cut := func() { _, _ = client.Close(), server.Close() }
	defer cut()
	var mu sync.Mutex
	var kept []byte
	deliver := func() {
		mu.Lock()
		defer mu.Unlock()
		_, _ = client.Write(kept)
		kept = nil
	}
	for request := readKafkaFrame(client); request != nil; request = readKafkaFrame(client) {
		delayed := false
		forward := func() {
			_, _ = server.Write(request)
			answer := readKafkaFrame(server)
			if answer == nil {
				cut()
			}
			mu.Lock()
			defer mu.Unlock()
			delayed, kept = len(kept) > 0, append(kept, answer...)
		}
		if turns := w.intercepted(); turns != nil && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
			turn := produceTurn{node, forward, deliver, cut, make(chan struct{})}
			turns <- turn
			<-turn.done
		} else {
			forward()
			if !delayed || w.intercepted() == nil {
				deliver()
			}
		}
	}
}

// readKafkaFrame returns the next frame with its length, or nil.
func readKafkaFrame(r io.Reader) []byte {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil
	}
	frame := append(length[:], make([]byte, binary.BigEndian.Uint32(length[:]))...)
	if _, err := io.ReadFull(r, frame[4:]); err != nil {
		return nil
	}
	return frame
}

// stored returns the first byte of each committed record.
func (w *refusalWorld) stored(topic string) (digits string) {
	out, err := w.output("kcat", "", "-C", "-q", "-e", "-b", w.seed, "-t", topic, "-X", "fetch.wait.max.ms=10")
	check(w.t, err)
	for line := range strings.Lines(out) {
		digits += line[:1]
	}
	return digits
}

func (w *refusalWorld) output(program, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	cmd, log := exec.CommandContext(ctx, program, args...), new(strings.Builder)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), log
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", program, err, log)
	}
	return string(out), nil
}

func (w *refusalWorld) produceWithKcat(topic string, transactional bool) error {
	args := []string{"-P", "-E", "-m", "60", "-b", w.seed, "-t", topic, "-X", "enable.idempotence=true", "-X", "batch.num.messages=1"}
	if transactional {
		args = append(args, "-X", "transactional.id="+topic)
	}
	_, err := w.output("kcat", "1\n2\n3\n", args...)
	return err
}

func (w *refusalWorld) produceWithJava(topic string, transactional bool) error {
	_, err := w.output("java", "", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", filepath.Join(*kafkaJars, "*"), "testdata/ThreeRecords.java", w.seed, topic, fmt.Sprint(transactional))
	return err
}

func (w *refusalWorld) produceWithFranz(topic string, transactional bool) error {
	const batchBytes = 512 // room for one of these records
	opts := []kgo.Opt{kgo.SeedBrokers(w.seed), kgo.ProducerBatchMaxBytes(batchBytes), kgo.MetadataMinAge(100 * time.Millisecond)}
	if transactional {
		opts = append(opts, kgo.TransactionalID(topic))
	}
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer c.Close()
	if transactional {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
	}
	var records []*kgo.Record
	for _, digit := range "123" {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(strings.Repeat(string(digit), batchBytes/2))})
	}
	if err := c.ProduceSync(w.t.Context(), records...).FirstErr(); err != nil || !transactional {
		return err
	}
	return c.EndTransaction(w.t.Context(), kgo.TryCommit)
}
