package sql

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

func (n *node) put(topic string, time int64, keysAndValues ...string) {
	n.t.Helper()
	var records []record.Record
	for _, text := range keysAndValues {
		r := record.Record{Timestamp: time}
		key, value, found := strings.Cut(text, "=")
		r.Key = []byte(key)
		if found {
			r.Value = []byte(value)
		}
		records = append(records, r)
	}
	check(n.t, publish(n.t.Context(), n.broker, n.topic(topic), records))
}

func TestPullSeesTheLastRecordOfEachDecodedKey(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("prices") // not compacted, so that records can be deleted
	n.run("CREATE TABLE prices (id INT PRIMARY KEY, price INT) WITH (KAFKA_TOPIC='prices', PARTITIONS=1, KEY_FORMAT='JSON', VALUE_FORMAT='DELIMITED')")
	n.selects("SELECT * FROM prices")
	n.put("prices", 5, "1=10", "2=20", "3=30", " 1=11", "nonsense=5")
	n.selects("SELECT id, price, ROWTIME FROM prices WHERE id = 1", "1 11 5")
	n.put("prices", 6, "2", "3=31")
	n.selects("SELECT * FROM prices WHERE id IN (2, 3, 4)", "3 31")
	n.selects("SELECT * FROM prices WHERE price > 0", "1 11", "3 31")
	check(t, broker.Await(func(done func(error)) {
		n.topic("prices").Partitions[0].DeleteRecords(nil, 5, func(_ record.Offset, err error) { done(err) })
	}))
	n.selects("SELECT * FROM prices", "3 31")
}

func TestPullScansALargeTable(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run("CREATE TABLE words (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='words', PARTITIONS=3, VALUE_FORMAT='DELIMITED')")
	var want []string
	for range 20 {
		var records []string
		for range 500 {
			records, want = append(records, fmt.Sprintf("%05d=%0100d", len(want), 0)), append(want, fmt.Sprintf(`"%05d"`, len(want)))
		}
		n.put("words", 1, records...)
	}
	if got := slices.Sorted(slices.Values(drain(n.query("SELECT k FROM words")))); !slices.Equal(got, want) {
		t.Errorf("the scan returns %d rows, which are not the %d keys", len(got), len(want))
	}
}

func TestPullSelectsWindows(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE STREAM clicks (page STRING KEY, n INT) WITH (KAFKA_TOPIC='clicks', PARTITIONS=2, VALUE_FORMAT='DELIMITED');
		CREATE TABLE counts AS SELECT page, COUNT(*) AS total FROM clicks
		WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 HOUR, GRACE PERIOD 0 SECONDS) GROUP BY page`)
	start := n.engine.now() / 1000 * 1000
	n.put("clicks", start-2000, "a=1", "a=1", "b=1")
	n.put("clicks", start-1000, "a=1", "a=1", "a=1")
	n.run("FLUSH")
	n.selects("SELECT total FROM counts WHERE page = 'a'", "2", "3")
	n.selects(fmt.Sprintf("SELECT total FROM counts WHERE page = 'a' AND WINDOWSTART > %d", start-2000), "3")
	n.selects(fmt.Sprintf("SELECT total FROM counts WHERE page = 'a' AND WINDOWSTART <= %d", start-2000), "2")
}

func (n *node) putIn(topic string, partition int, time int64, key string, value []byte) {
	n.t.Helper()
	n.putBatch(topic, partition, []record.Record{{Timestamp: time, Key: []byte(key), Value: value}})
}

func (n *node) putBatch(topic string, partition int, records []record.Record) {
	n.t.Helper()
	var builder record.Builder
	for _, r := range records {
		builder.Add(r)
	}
	batch, err := builder.Batch()
	check(n.t, err)
	targets := []*queues.Queue{n.broker.QueueOf(n.topic(topic).Partitions[partition])}
	check(n.t, broker.Await(func(done func(error)) {
		n.broker.Queues.Publish(&queues.Publish{Batch: batch, Targets: targets, Done: func(p *queues.Publish) { done(p.Err) }})
	}))
}

func TestKeysThatChangePartitionStayUnique(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE TABLE p (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', PARTITIONS=3, VALUE_FORMAT='DELIMITED');
		CREATE TABLE total AS SELECT COUNT(*) AS n, SUM(v) AS s FROM p`)
	now := n.engine.now()
	for _, key := range []string{"moved", "deleted", "stays", "backwards"} {
		n.putIn("p", 1, now, key, []byte("1"))
	}
	n.selects("SELECT v FROM p", "1", "1", "1", "1")
	n.putIn("p", 0, now+1, "moved", []byte("10"))
	n.putIn("p", 2, now+1, "deleted", nil)
	n.putIn("p", 2, now-1, "stays", []byte("100"))
	n.putIn("p", 1, now-9, "backwards", []byte("1000"))
	n.putIn("p", 0, now-5, "backwards", []byte("10000"))
	n.run("FLUSH")
	n.selects("SELECT * FROM p ORDER BY k", `"backwards" 10000`, `"moved" 10`, `"stays" 1`)
	n.selects("SELECT k, ROWPARTITION FROM p ORDER BY k", `"backwards" 0`, `"moved" 0`, `"stays" 1`)
	n.selects("SELECT v FROM p WHERE k IN ('moved', 'deleted')", "10")
	n.selects("SELECT COUNT(*), SUM(v) FROM p", "3 10011")
	n.selects("SELECT n, s FROM total", "3 10011")
}

func TestPullReportsBadRecords(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run("CREATE TABLE p (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', PARTITIONS=1, VALUE_FORMAT='JSON')")
	n.put("p", n.engine.now(), `z={"v":1}`, `a={"v":2}`, "a=oops")
	wantBad := func(query, rows string, count int64) {
		t.Helper()
		r := n.query(query)
		equal(t, drain(r), rows)
		got := r.LastProblem()
		if strings.Contains(got, `topic "p", partition 0, offset 2`) != (count > 0) || r.Counters()[exec.Undecodable] != count {
			t.Errorf("%s: the problem is %q, and the counters are %v", query, got, r.Counters())
		}
	}
	for range 2 {
		wantBad("SELECT * FROM p", `["z" 1]`, 1)
		wantBad("SELECT * FROM p WHERE k = 'a'", "[]", 1)
		wantBad("SELECT * FROM p WHERE k = 'z'", `["z" 1]`, 0)
	}
	n.put("p", n.engine.now(), `a={"v":3}`)
	wantBad("SELECT * FROM p", `["a" 3 "z" 1]`, 0)
}

func TestEveryPullReportsBadKeys(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("p") // not compacted, so that records can be deleted
	n.run("CREATE TABLE p (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', KEY_FORMAT='JSON', VALUE_FORMAT='DELIMITED')")
	n.put("p", n.engine.now(), "two=2", "three=2", "three=3", "null=4", "1=1")
	want := func(counts, problem string) {
		t.Helper()
		for _, query := range []string{"SELECT * FROM p", "SELECT * FROM p WHERE k IN (1, 2)", "SELECT * FROM p"} {
			r := n.query(query)
			equal(t, drain(r), "[1 1]")
			equal(t, []int64{r.Counters()[exec.Undecodable], r.Counters()[exec.NullKey]}, counts)
			if got := r.LastProblem(); !strings.Contains(got, problem) || (got == "") != (problem == "") {
				t.Errorf("%s: the problem is %q, want %q", query, got, problem)
			}
		}
	}
	want("[2 1]", ", key: ")
	n.await(func(done func(error)) {
		n.topic("p").Partitions[0].DeleteRecords(nil, 1, func(_ record.Offset, err error) { done(err) })
	})
	want("[1 1]", "offset 2, key: ")
	n.put("p", n.engine.now(), "three", "null")
	drain(n.query("SELECT * FROM p")) // it reports the tombstones
	want("[0 0]", "")

	var many []string
	for i := range maxSkippedKeys + 1 {
		many = append(many, fmt.Sprint("bad", i, "=1"))
	}
	n.put("p", n.engine.now(), many...)
	want(fmt.Sprintf("[%d 0]", maxSkippedKeys), ", key: ")
}

func TestPushQueryFromLatestAgreesWithPull(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE TABLE p (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', PARTITIONS=2, VALUE_FORMAT='DELIMITED');
		SET 'auto.offset.reset' = 'latest'`)
	now := n.engine.now()
	for _, key := range []string{"a", "b", "c"} {
		n.putIn("p", 1, now, key, []byte("1"))
	}
	n.putIn("p", 1, now, "d", []byte("oops"))
	rows := n.query("SELECT * FROM p EMIT CHANGES LIMIT 1")
	n.putIn("p", 0, now-1, "a", []byte("2"))
	n.putIn("p", 0, now-1, "b", nil)
	n.putIn("p", 0, now+1, "c", []byte("3"))
	equal(t, drain(rows), `["c" 3]`)
	equal(t, rows.LastProblem(), "")
	n.selects("SELECT * FROM p ORDER BY k", `"a" 1`, `"b" 1`, `"c" 3`)
}

// Package brokertest checks what compaction does with the tombstones of a stored table's topic.
func TestATableIsStoredWithItsTopic(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.user("ann", ".*", ".*", ".*")
	id := answer[Command](n.client, `CREATE TABLE declared (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='ours', PARTITIONS=2, VALUE_FORMAT='JSON');
		ALTER TABLE declared ADD COLUMN w INT; CREATE TABLE derived AS SELECT * FROM declared`).QueryID
	n.run("ALTER QUERY " + id + " OWNER TO ann")
	stored := n.broker.Metadata.Jobs().Relations.All("")
	equal(t, []string{stored[0].Topic, stored[1].Topic}, "[ours DERIVED]")
	equal(t, n.topic("ours").Settings.DeleteRetentionMs, fmt.Sprint(int64(math.MaxInt64)))
}

// Compaction removes the records of partition 0 that have the keys' highest timestamps.
func TestCompactionChangesNoRow(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		n := startNode(t, plentyOfMemory)
		n.run(`CREATE TABLE p (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', PARTITIONS=2, VALUE_FORMAT='DELIMITED');
			CREATE TABLE copied AS SELECT * FROM p`)
		now := n.engine.now()
		for key, last := range map[string][]byte{"updated": []byte("3"), "deleted": nil} {
			n.putIn("p", 1, now-2000, key, []byte("1"))
			if !compacted {
				n.putIn("p", 0, now-1000, key, []byte("2"))
			}
			n.run("FLUSH")
			n.putIn("p", 0, now-3000, key, last)
		}
		n.run("FLUSH")
		for _, query := range []string{"SELECT * FROM p", "SELECT * FROM copied", "SELECT DISTINCT k, v FROM p"} {
			n.selects(query+" ORDER BY k", `"deleted" 1`, `"updated" 1`)
		}
	}
}

// Compaction removes the records of partition 0 that precede the bad ones.
func TestBadRecordsAreTombstones(t *testing.T) {
	for _, bad := range []string{"oops", `{"v":3,"at_":"oops"}`, `{"v":3,"at_":null}`} {
		for _, compacted := range []bool{false, true} {
			n := startNode(t, plentyOfMemory)
			n.run(`CREATE TABLE p (k STRING PRIMARY KEY, v INT, at_ BIGINT) WITH (KAFKA_TOPIC='p', PARTITIONS=2, VALUE_FORMAT='JSON', TIMESTAMP='at_');
				CREATE TABLE copied AS SELECT * FROM p`)
			now, good := n.engine.now(), []byte(`{"v":1,"at_":1}`)
			n.putIn("p", 1, now-2, "moved", good)
			n.putIn("p", 1, now-2, "deleted", good)
			n.putIn("p", 1, now+1, "later", good)
			for key, value := range map[string][]byte{"alone": good, "moved": good, "deleted": nil, "later": good} {
				if !compacted {
					n.putIn("p", 0, now-1, key, value)
				}
				n.run("FLUSH")
				n.putIn("p", 0, now, key, []byte(bad))
			}
			n.run("FLUSH")
			for _, query := range []string{"SELECT k, v FROM p", "SELECT k, v FROM copied", "SELECT DISTINCT k, v FROM p"} {
				n.selects(query, `"later" 1`)
			}
			counters := answer[Relation](n.client, "DESCRIBE copied EXTENDED").Writers[0].Status.Counters
			equal(t, counters[exec.Undecodable]+counters[exec.BadTimestamp], "4")
		}
	}
}

func TestDeletedRecordsOfATableCauseAWarning(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("p")
	check(t, n.growTopic("p", 2))
	n.run("CREATE TABLE p (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='p', VALUE_FORMAT='DELIMITED')")
	n.putIn("p", 0, n.engine.now(), "a", []byte("1"))
	n.putIn("p", 1, n.engine.now(), "a", nil)
	equal(t, n.query("SELECT * FROM p").Warnings, "[]")
	n.await(func(done func(error)) {
		n.topic("p").Partitions[1].DeleteRecords(nil, 1, func(_ record.Offset, err error) { done(err) })
	})
	n.warns(n.query("SELECT * FROM p").Warnings, "The first records of P in partition 1 were deleted")
	n.warns(n.run("DESCRIBE p EXTENDED").Warnings, "The first records of P in partition 1 were deleted")
}
