package cluster

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

var kafkaJars = flag.String("kafka", "", "folder of Apache Kafka's jars, which adds Java's clients to TestConsumersReadInTheirRack and TestRefusalKeepsOrder")

const (
	rackTopic      = "racks"
	rackPartitions = 3
	// A round writes rackRound records of rackValue bytes to each partition.
	rackRound, rackValue = 20, 1000
)

// rackWorld is a cluster whose nodes 3 and 4 are in rack "c", with consumers in that rack. Each
// record's key is its number in its partition.
type rackWorld struct {
	t        *testing.T
	nodes    []*harness.Server // by id
	seeds    string
	producer *kgo.Client
	written  int // to each partition

	mu   sync.Mutex
	next map[string]*[rackPartitions]int // by consumer
}

// TestConsumersReadInTheirRack: each client gets every committed record once and in order while its
// follower moves, dies and pauses, and reads in its rack whenever a replica there is healthy.
func TestConsumersReadInTheirRack(t *testing.T) {
	t.Parallel()
	w := startRacks(t)
	w.writeAborted()
	for range 5 {
		w.write()
	}
	// A leader serves consumers itself until it has heard that the follower is in sync.
	for _, n := range w.nodes[1:] {
		until(t, n, "healthy", func(s *status) bool { return s.Health == "ok" })
	}
	w.startConsumers()
	w.awaitConsumers("at the start")
	same, other := w.fetched()
	if each := 5 * rackRound * rackValue * rackPartitions; other > each/20 || same < len(w.next)*each*19/20 {
		t.Errorf("%d consumers of %d bytes read %d in their rack, and %d outside", len(w.next), each, same, other)
	}

	for shard := 1; shard <= rackPartitions; shard++ {
		w.write()
		eventually(t, "the replica begins to move", func() bool {
			_, _, code := w.nodes[1].CLI("", "cluster", "move", strconv.Itoa(shard), "--from", "3", "--to", "4", "--no-wait")
			return code == 0
		})
		until(t, w.nodes[1], "settled", func(s *status) bool { w.write(); return len(s.Moves) == 0 })
	}
	w.awaitRack("after a move")

	w.write()
	w.nodes[4].Kill()
	w.write()
	w.awaitConsumers("while the follower is dead")
	w.nodes[4].Restart()
	w.awaitRack("after a restart")

	w.write()
	w.nodes[4].Freeze()
	w.write()
	w.awaitConsumers("while the follower is paused")
	w.nodes[4].Thaw()
	w.awaitRack("after a pause")
}

func startRacks(t *testing.T) *rackWorld {
	in := func(rack string) []string {
		return []string{
			"--cluster-rack", rack, "--kafka-fetch-from-followers", "--cluster-balance", "off",
			"--data-shards", "3", "--kafka-default-partitions", "3",
		}
	}
	first := harness.Start(t, in("a")...)
	w := &rackWorld{t: t, next: map[string]*[rackPartitions]int{}}
	w.nodes = []*harness.Server{
		nil,
		first,
		join(t, invite(t, first, "--listen", harness.Reserve(t)), in("b")...),
		join(t, invite(t, first), in("c")...),
	}
	until(t, first, "healthy", healthy)
	w.nodes = append(w.nodes, join(t, invite(t, first), in("c")...))
	w.seeds = first.Kafka() + "," + w.nodes[2].Kafka()
	w.producer = w.client()
	return w
}

// client returns a client that gives up on a paused node soon.
func (w *rackWorld) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(w.seeds, ",")...), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic(rackTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProduceRequestTimeout(time.Second), kgo.RequestTimeoutOverhead(time.Second), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	check(w.t, err)
	w.t.Cleanup(c.Close)
	return c
}

func (w *rackWorld) write() {
	var records []*kgo.Record
	for range rackRound {
		for p := range int32(rackPartitions) {
			records = append(records, &kgo.Record{Partition: p, Key: []byte(strconv.Itoa(w.written)), Value: make([]byte, rackValue)})
		}
		w.written++
	}
	check(w.t, w.producer.ProduceSync(w.t.Context(), records...).FirstErr())
}

func (w *rackWorld) writeAborted() {
	c := w.client(kgo.TransactionalID("aborts"))
	check(w.t, c.BeginTransaction())
	for p := range int32(rackPartitions) {
		check(w.t, c.ProduceSync(w.t.Context(), &kgo.Record{Partition: p, Key: []byte("aborted")}).FirstErr())
	}
	check(w.t, c.EndTransaction(w.t.Context(), kgo.TryAbort))
}

// startConsumers starts clients that fail instead of resetting their offsets.
func (w *rackWorld) startConsumers() {
	c := w.client(kgo.Rack("c"), kgo.ConsumeTopics(rackTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	out, in := io.Pipe()
	go func() {
		for w.t.Context().Err() == nil {
			fetches := c.PollFetches(w.t.Context())
			fetches.EachRecord(func(r *kgo.Record) { _, _ = fmt.Fprintf(in, "%d %s\n", r.Partition, r.Key) })
			if err := fetches.Err(); err != nil && w.t.Context().Err() == nil {
				_, _ = fmt.Fprintln(in, err)
			}
		}
		_ = in.Close()
	}()
	w.follow("franz-go", out)
	w.run("librdkafka", "kcat", "-C", "-u", "-q", "-E", "-b", w.seeds, "-t", rackTopic, "-o", "beginning", "-f", "%p %k\n",
		"-X", "client.rack=c",
		"-X", "auto.offset.reset=error", "-X", "socket.timeout.ms=2000", "-X", "fetch.wait.max.ms=200", "-X", "fetch.error.backoff.ms=100")
	if *kafkaJars == "" {
		return
	}
	for _, protocol := range []string{"classic", "consumer"} { // each has its own implementation
		w.run("Java, "+protocol, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(*kafkaJars, "*"),
			"testdata/RackConsumer.java", w.seeds, "c", rackTopic, strconv.Itoa(rackPartitions), protocol)
	}
}

func (w *rackWorld) run(consumer, program string, args ...string) {
	if _, err := exec.LookPath(program); err != nil {
		harness.Missing(w.t, "there is no %s on PATH", program)
	}
	cmd, log := exec.CommandContext(w.t.Context(), program, args...), new(strings.Builder)
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	check(w.t, err)
	check(w.t, cmd.Start())
	w.t.Cleanup(func() {
		_ = cmd.Wait()
		if w.t.Failed() {
			w.t.Logf("%s:\n%s", consumer, log)
		}
	})
	w.follow(consumer, out)
}

// follow checks a consumer's output, which has a partition and a key in each line.
func (w *rackWorld) follow(consumer string, out io.Reader) {
	next, ended := new([rackPartitions]int), make(chan struct{})
	w.next[consumer] = next
	w.t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(out); lines.Scan() && w.t.Context().Err() == nil; {
			var p, n int
			_, err := fmt.Sscan(lines.Text(), &p, &n)
			w.mu.Lock()
			if err != nil || n != next[p] {
				w.t.Errorf("%s got %q at %v", consumer, lines.Text(), *next)
			}
			next[p] = n + 1
			w.mu.Unlock()
		}
		_, _ = io.Copy(io.Discard, out)
	}()
}

// awaitConsumers waits until all consumers have all records.
func (w *rackWorld) awaitConsumers(when string) {
	began := time.Now()
	for consumer, next := range w.next {
		eventually(w.t, consumer+" has all records "+when, func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return min(next[0], next[1], next[2]) == w.written
		})
		if took := time.Since(began); took > time.Second {
			w.t.Logf("%s: %s was done within %v", when, consumer, took)
		}
	}
}

// awaitRack waits until all consumers read a whole round in their rack.
func (w *rackWorld) awaitRack(when string) {
	eventually(w.t, "the consumers read in their rack "+when, func() bool {
		w.awaitConsumers(when)
		_, before := w.fetched()
		w.write()
		w.awaitConsumers(when)
		_, after := w.fetched()
		return after == before
	})
	same, other := w.fetched()
	w.t.Logf("%s: the running nodes have sent %d bytes within the rack, and %d across racks", when, same, other)
}

var fetchedBytes = regexp.MustCompile(`polylog_kafka_fetched_bytes_total\{client_rack="(\w+)"\} (\S+)`)

// fetched adds up the nodes' metrics.
func (w *rackWorld) fetched() (same, other int) {
	sums := map[string]float64{}
	for _, n := range w.nodes[1:] {
		request, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, n.HTTP()+"/metrics", http.NoBody)
		check(w.t, err)
		response, err := http.DefaultClient.Do(request)
		check(w.t, err)
		text, err := io.ReadAll(response.Body)
		check(w.t, err)
		check(w.t, response.Body.Close())
		for _, match := range fetchedBytes.FindAllStringSubmatch(string(text), -1) {
			value, err := strconv.ParseFloat(match[2], 64)
			check(w.t, err)
			sums[match[1]] += value
		}
	}
	return int(sums["same"]), int(sums["other"])
}
