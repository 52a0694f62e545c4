package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

func execute(t *testing.T, s *harness.Server, script string) {
	t.Helper()
	_, err := s.SQL().Execute(script)
	check(t, err)
}

// flushQueries returns when all queries have delivered their results. No query may have failed.
func flushQueries(t *testing.T, s *harness.Server) {
	t.Helper()
	eventually(t, "FLUSH succeeds", func() bool {
		answers, err := s.SQL().Execute("FLUSH;")
		if err != nil {
			t.Logf("FLUSH: %v", err)
		} else if warnings := answers[0].Warnings; len(warnings) > 0 {
			t.Fatalf("FLUSH: %v", warnings)
		}
		return err == nil
	})
}

func kafkaClient(t *testing.T, servers []*harness.Server, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	var seeds []string
	for _, s := range servers {
		seeds = append(seeds, s.Kafka())
	}
	c, err := kgo.NewClient(append(options(seeds...), more...)...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

// sinkPartitions is the number of partitions of the topics that a sinkReader reads.
const sinkPartitions = 4

// sinkReader reads a topic without regard to transactions while queries write it. So it also sees
// any result that a crash takes back.
type sinkReader struct {
	topic  string
	client *kgo.Client

	mu     sync.Mutex
	values []string
	// last is when the latest record arrived.
	last time.Time
}

func readSink(t *testing.T, servers []*harness.Server, topic string) *sinkReader {
	t.Helper()
	r := &sinkReader{topic: topic, client: kafkaClient(t, servers, kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.FetchMaxWait(200*time.Millisecond))}
	var reading sync.WaitGroup
	reading.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; {
			r.poll(ctx)
		}
	})
	t.Cleanup(reading.Wait)
	return r
}

func (r *sinkReader) poll(ctx context.Context) {
	fetches := r.client.PollFetches(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	fetches.EachRecord(func(record *kgo.Record) { r.values, r.last = append(r.values, string(record.Value)), time.Now() })
}

func (r *sinkReader) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.values)
}

// await waits until the given number of records has arrived, and returns when the latest one did.
func (r *sinkReader) await(t *testing.T, n int) time.Time {
	t.Helper()
	eventually(t, r.topic+" has more results", func() bool { return r.count() >= n })
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// all returns the values of the whole topic, which nothing may write any more.
func (r *sinkReader) all(t *testing.T) []string {
	t.Helper()
	asked := kmsg.ListOffsetsRequestTopic{Topic: r.topic}
	for p := range int32(sinkPartitions) {
		asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = append(request.Topics, asked)
	var total int
	eventually(t, "the end of "+r.topic+" is known", func() bool {
		response, err := request.RequestWith(t.Context(), r.client)
		total = 0
		if err != nil {
			return false
		}
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				total += int(p.Offset)
				if kerr.ErrorForCode(p.ErrorCode) != nil {
					return false
				}
			}
		}
		return true
	})
	r.await(t, total)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.values
}

// wantOnce checks that a sink has each of the distinct wanted values once, and nothing else.
func wantOnce(t *testing.T, sink string, got, want []string) {
	t.Helper()
	excess := map[string]int{}
	for _, value := range got {
		excess[value]++
	}
	for _, value := range want {
		excess[value]--
		if excess[value] == 0 {
			delete(excess, value)
		}
	}
	shown := 0
	for value, n := range excess {
		shown++
		if shown <= 5 {
			t.Errorf("%s has %d results, want %d, and %d values are wrong: %s is there %+d times too often", sink, len(got), len(want), len(excess), value, n)
		}
	}
}

// TestUpgradeWithSQL: an aggregate counts each row once while its tasks move between the releases,
// in both directions.
func TestUpgradeWithSQL(t *testing.T) {
	servers := threeReleased(t, fewShards...)
	execute(t, servers[1], "CREATE STREAM s (k STRING, n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=3);"+
		"CREATE TABLE totals AS SELECT k, SUM(n) AS total FROM s GROUP BY k;")
	total := 0
	add := func() {
		for _, s := range servers {
			execute(t, s, "INSERT INTO s VALUES ('a', 1); FLUSH;")
			total++
			rows, err := s.SQL().Rows("SELECT total FROM totals WHERE k = 'a';")
			if err != nil || len(rows) != 1 || rows[0] != fmt.Sprintf("[%d]", total) {
				t.Fatalf("the total of %d rows is %v, %v", total, rows, err)
			}
		}
	}
	for _, step := range []struct {
		id     uint64
		binary string
	}{{1, ""}, {2, ""}, {1, *released}, {3, ""}, {1, ""}} {
		add()
		safe(t, servers[step.id%3+1], step.id)
		restartWith(servers[step.id], step.binary)
		until(t, servers[step.id], "healthy", healthy)
	}
	finishUpgrade(t, servers[1])
	add()
}

func TestClientsQueriesAreSeenAndTerminatedAtAnyNode(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	execute(t, servers[1], "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=1);")
	const push = "SELECT n FROM s EMIT CHANGES;"
	ended := make(chan error)
	go func() {
		_, err := servers[1].SQL().Rows(push)
		ended <- err
	}()
	var id string
	eventually(t, "another node lists the query", func() bool {
		answers, err := servers[2].SQL().Execute("SHOW QUERIES EXTENDED;")
		check(t, err)
		for _, q := range answers[0].QueryDescriptions {
			id = q.ID
			if q.QueryType != "PUSH" || len(q.Fields) != 1 || q.Status == nil || !strings.HasPrefix(push, q.StatementText) {
				t.Errorf("the query is described as %+v", q)
			}
		}
		return id != ""
	})
	execute(t, servers[3], "EXPLAIN "+id+"; TERMINATE "+id+";")
	check(t, <-ended)
	if _, err := servers[3].SQL().Execute("TERMINATE " + id + ";"); err == nil || !strings.Contains(err.Error(), "there is no query") {
		t.Errorf("the second TERMINATE ends with %v", err)
	}
	servers[1].Kill()
	_, err := servers[3].SQL().Execute("TERMINATE " + id + ";")
	if err == nil || !strings.Contains(err.Error(), "node 1, which does not answer") {
		t.Errorf("without the client's node, TERMINATE ends with %v", err)
	}
}

func TestFlushNamesTheAlarmOfAnotherNode(t *testing.T) {
	t.Parallel()
	servers := three(t, "--data-shards", "3")
	until(t, servers[1], "led by all nodes", spread)
	execute(t, servers[1], `CREATE STREAM s (k INT KEY, n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=6);
		CREATE TABLE counts AS SELECT n, COUNT(*) AS total FROM s GROUP BY n; PAUSE ALL;`)
	for i := range 30 {
		execute(t, servers[1], fmt.Sprintf("INSERT INTO s VALUES (%d, %[1]d);", i))
	}
	limitMemory := func(limit string) {
		if _, errs, code := servers[2].CLI("", "config", "set", "memory.refuse-above", limit); code != 0 {
			t.Fatal(errs)
		}
	}
	limitMemory("0%") // with any other limit, the other nodes would take over
	eventually(t, "node 2 has a memory alarm", func() bool {
		_, _, code := servers[2].CLI("", "health")
		return code != 0
	})
	if _, err := servers[1].SQL().Execute("RESUME ALL; FLUSH;"); err == nil || !strings.Contains(err.Error(), "node 2 takes no writes") {
		t.Errorf("FLUSH ends with %v", err)
	}
	limitMemory("60%")
	flushQueries(t, servers[1])
}

func TestATableIsCreatedAgainAtAnotherNode(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	execute(t, servers[1], "CREATE TABLE source (k INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='source', VALUE_FORMAT='JSON', PARTITIONS=4);")
	const keys = 12
	for i := range keys {
		execute(t, servers[1], fmt.Sprintf("INSERT INTO source VALUES (%d, %[1]d);", i))
	}
	for round := range keys {
		s := servers[uint64(round%3+1)]
		execute(t, s, fmt.Sprintf("DROP TABLE IF EXISTS high; CREATE TABLE high AS SELECT * FROM source WHERE n >= %d;", round))
		if round%2 == 0 { // the next round drops the query while it starts or writes
			continue
		}
		flushQueries(t, s)
		rows, err := servers[1].SQL().Rows("SELECT * FROM high;")
		if err != nil || len(rows) != keys-round {
			t.Fatalf("round %d: the rows are %v, %v; want %d", round, rows, err, keys-round)
		}
	}
}
