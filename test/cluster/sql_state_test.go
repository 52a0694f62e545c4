package cluster

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/test/harness"
)

var sqlState = flag.Int("sql-state", 16, "MiB of state in the tests of large SQL state; make sql-state raises it")

// textBytes is the size of the text that the query keeps for each key.
const textBytes = 1024

// largeState is a query that remembers each key's first text. A key's second record has no text,
// so its result is right only if the state has survived.
type largeState struct {
	t        *testing.T
	keys     int
	producer *kgo.Client
	sink     *sinkReader
}

// firstText returns a key's text, which does not compress well.
func firstText(key int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(key))
	random := make([]byte, textBytes/4*3)
	_, _ = rand.NewChaCha8(seed).Read(random) // it never fails
	return base64.StdEncoding.AppendEncode(nil, random)
}

// loadLargeState starts the query, and returns when it has processed each key's first record.
func loadLargeState(t *testing.T, servers ...*harness.Server) *largeState {
	t.Helper()
	execute(t, servers[0], fmt.Sprintf(`
		CREATE STREAM texts (id STRING KEY, text STRING) WITH (KAFKA_TOPIC='texts', VALUE_FORMAT='JSON', PARTITIONS=%d);
		CREATE TABLE digests WITH (KAFKA_TOPIC='digests') AS
		  SELECT id, COUNT(*) AS n, MD5(EARLIEST_BY_OFFSET(text)) AS digest FROM texts GROUP BY id;`, sinkPartitions))
	l := &largeState{t: t, keys: *sqlState << 20 / textBytes, sink: readSink(t, servers, "digests")}
	l.producer = kafkaClient(t, servers, kgo.DefaultProduceTopic("texts"), kgo.StopProducerOnDataLossDetected())
	began := time.Now()
	l.write(0, l.keys, func(key int) []byte { return fmt.Appendf(nil, `{"text":"%s"}`, firstText(key)) })
	t.Logf("%d MiB of state in %d keys took %v to load", *sqlState, l.keys, time.Since(began).Round(time.Millisecond))
	return l
}

// write writes a record for each key in [from, to), and returns when the last result arrived.
func (l *largeState) write(from, to int, value func(key int) []byte) (done time.Time) {
	l.t.Helper()
	const step = 20_000
	for before := l.sink.count() - from; from < to; from += step {
		var records []*kgo.Record
		for key := from; key < min(from+step, to); key++ {
			records = append(records, &kgo.Record{Key: fmt.Append(nil, key), Value: value(key)})
		}
		check(l.t, l.producer.ProduceSync(l.t.Context(), records...).FirstErr())
		done = l.sink.await(l.t, before+from+len(records))
	}
	return done
}

// touch writes the second record of each key in [from, to).
func (l *largeState) touch(from, to int) (done time.Time) {
	l.t.Helper()
	return l.write(from, to, func(int) []byte { return []byte("{}") })
}

// check compares the sink with both results of every key, and looks some keys up.
func (l *largeState) check(s *harness.Server) {
	t := l.t
	flushQueries(t, s)
	var want []string
	for key := range l.keys {
		digest := md5.Sum(firstText(key))
		want = append(want, fmt.Sprintf(`{"N":1,"DIGEST":"%x"}`, digest), fmt.Sprintf(`{"N":2,"DIGEST":"%x"}`, digest))
	}
	wantOnce(t, "digests", l.sink.all(t), want)
	var times []time.Duration
	for range 1001 {
		key, began := rand.N(l.keys), time.Now()
		rows, err := s.SQL().Rows(fmt.Sprintf("SELECT n, digest FROM digests WHERE id = '%d';", key))
		times = append(times, time.Since(began))
		if want := fmt.Sprintf(`[2,"%x"]`, md5.Sum(firstText(key))); err != nil || !slices.Equal(rows, []string{want}) {
			t.Fatalf("the key %d has the rows %v, %v; want %s", key, rows, err, want)
		}
	}
	first, later := times[0], slices.Sorted(slices.Values(times[1:]))
	t.Logf("pull queries by key: the first took %v; then the median was %v, and p99 %v", first, later[499], later[989])
}

func queryStatus(t *testing.T, s *harness.Server) *ksqltypes.Status {
	t.Helper()
	answers, err := s.SQL().Execute("SHOW QUERIES EXTENDED;")
	check(t, err)
	return answers[0].QueryDescriptions[0].Status
}

func TestSQLStateFailsOver(t *testing.T) {
	nodes := three(t)
	until(t, nodes[1], "led by all nodes", spread)
	servers := slices.Collect(maps.Values(nodes))
	l := loadLargeState(t, servers...)
	half, probes := l.keys/2, 200 // enough keys to reach every task
	l.touch(0, half)

	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("digests")}}
	response, err := request.RequestWith(t.Context(), l.producer)
	check(t, err)
	id := uint64(response.Topics[0].Partitions[0].Leader)
	if tasks := queryStatus(t, nodes[id]).Nodes; tasks[strconv.FormatUint(id, 10)] == 0 {
		t.Fatalf("node %d leads a partition of the sink, but runs no task: %v", id, tasks)
	}
	killed := time.Now()
	nodes[id].Kill()
	t.Logf("results of all tasks flowed again %v after the kill", l.touch(half, half+probes).Sub(killed).Round(time.Millisecond))
	l.touch(half+probes, l.keys)
	l.check(nodes[id%3+1])
}

func TestSQLStateLargerThanMemory(t *testing.T) {
	size := int64(*sqlState) << 20
	s := harness.Start(t, "--sql-memory", fmt.Sprint(size/10>>10, "KiB"))
	l := loadLargeState(t, s)
	began := time.Now()
	t.Logf("updating every key took %v", l.touch(0, l.keys).Sub(began).Round(time.Millisecond))
	var held int64 // the keys of the last commit are evicted only after its results can be read
	eventually(t, "most of the state has left memory", func() bool {
		held = queryStatus(t, s).MemoryBytes
		return held <= size/2
	})
	t.Logf("the query holds %d KiB in memory, of %d KiB allowed", held>>10, size/10>>10)
	l.check(s)
}
