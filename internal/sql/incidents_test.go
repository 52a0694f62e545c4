package sql

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// declare declares streams or tables of keys and numbers, each with one partition and its name as the topic.
func (n *node) declare(kind string, names ...string) {
	n.t.Helper()
	key := map[string]string{"STREAM": "KEY", "TABLE": "PRIMARY KEY"}[kind]
	for _, name := range names {
		n.run(fmt.Sprintf("CREATE %s %s (k STRING %s, v STRING) WITH (KAFKA_TOPIC='%[2]s', VALUE_FORMAT='DELIMITED', PARTITIONS=1)", kind, name, key))
	}
}

// putFlushed is put, and lets the queries process the records.
func (n *node) putFlushed(topic string, time int64, keysAndValues ...string) {
	n.t.Helper()
	n.put(topic, time, keysAndValues...)
	n.run("FLUSH")
}

// reports checks that the query of a stream or table says that its results are wrong or missing, until that is accepted.
func (n *node) reports(relation, text string) {
	n.t.Helper()
	q := n.writerOf(relation)
	if !q.Lost || !strings.Contains(q.Warning, text) {
		n.t.Errorf("%s: the warning is %q, want a loss with %q", relation, q.Warning, text)
	}
	n.run("RESUME " + q.ID)
	n.reportsNothing(relation)
}

func (n *node) reportsNothing(relations ...string) {
	n.t.Helper()
	for _, relation := range relations {
		if w := n.writerOf(relation).Warning; w != "" {
			n.t.Errorf("%s warns: %s", relation, w)
		}
	}
}

func TestWhichLateRowsWarn(t *testing.T) {
	t.Parallel()
	const second = 1000
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	for name, window := range map[string]string{
		"tumbling":    "TUMBLING (SIZE 1 SECOND)",
		"hopping":     "HOPPING (SIZE 1 MINUTE, ADVANCE BY 1 SECOND)",
		"tolerant":    "TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS)",
		"overlapping": "HOPPING (SIZE 1 MINUTE, ADVANCE BY 1 SECOND, GRACE PERIOD 0 SECONDS)",
	} {
		n.run("CREATE TABLE " + name + " AS SELECT k, COUNT(*) AS n FROM a WINDOW " + window + " GROUP BY k EMIT FINAL")
	}
	now := n.engine.now()
	n.put("a", now-20*second, "k=1")
	n.putFlushed("a", now, "k=1")
	n.reportsNothing("tumbling", "hopping", "tolerant", "overlapping")

	n.putFlushed("a", now-30*second, "k=1")
	for _, table := range []string{"tumbling", "hopping"} {
		n.reports(table, "1 rows were late for a window or a join (3 records read): say with GRACE PERIOD")
	}
	n.reportsNothing("tolerant", "overlapping")
	equal(t, n.writerOf("tolerant").LateRows, "1")
	n.run("RESUME " + n.writerOf("tolerant").ID)
	equal(t, n.writerOf("tolerant").LateRows, "0")

	n.putFlushed("a", now-30*second, slices.Repeat([]string{"k=1"}, 40)...)
	n.reports("overlapping", "raise GRACE PERIOD")
	n.reports("tolerant", "raise GRACE PERIOD")

	// This is what a query finds after a clock that was half an hour ahead has been corrected.
	n.putFlushed("a", now+1800*second, "k=1")
	n.reportsNothing("tolerant")
	n.putFlushed("a", now, "k=1")
	n.reports("tolerant", "correct the clock")
}

func TestOnlyRowsOfAClosedSessionWarn(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.run("CREATE TABLE visits AS SELECT k, COUNT(*) AS n FROM a WINDOW SESSION (15 SECONDS) GROUP BY k EMIT FINAL")
	now := n.engine.now()
	at := func(age int64, key string) record.Record {
		return record.Record{Timestamp: now - age*1000, Key: []byte(key), Value: []byte("1")}
	}
	n.putBatch("a", 0, []record.Record{at(20, "k"), at(20, "l"), at(20, "m"), at(0, "n"), at(10, "k"), at(10, "new")})
	n.run("FLUSH")
	n.putBatch("a", 0, []record.Record{at(4, "l"), at(5, "m"), at(10, "other")})
	n.run("FLUSH")
	n.reports("visits", "2 rows were late")
}

func TestRecordsThatWereDeletedUnreadWarn(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.run("CREATE STREAM copied AS SELECT * FROM a; PAUSE ALL; FLUSH")
	n.put("a", n.engine.now(), "k=1", "k=2", "k=3")
	n.await(func(done func(error)) {
		n.topic("a").Partitions[0].DeleteRecords(nil, 2, func(_ record.Offset, err error) { done(err) })
	})
	n.run("RESUME ALL; FLUSH")
	n.reports("copied", "(removed 2)")
}

func TestRanksOutOfOrderWarn(t *testing.T) {
	t.Parallel()
	const best = "SELECT k, v FROM a QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) = 1"
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a", "b")
	n.run(everyChange + "CREATE TABLE best AS " + best + `; CREATE STREAM joined AS SELECT b.k, t.v FROM b JOIN best t ON b.k = t.k;
		CREATE STREAM nested AS SELECT b.k, t.v FROM b JOIN (` + best + ") t ON b.k = t.k")
	now := n.engine.now()
	n.put("a", now-10, "k=1")
	n.putFlushed("a", now-30, "other=1")
	n.reportsNothing("best", "nested")

	// The row gets no rank now, but was the best of its time.
	n.putFlushed("a", now-20, "k=2")
	n.reports("best", "rows came after later rows of their key")
	n.reports("nested", "too far out of time order")
}

func TestSlightDisorderInAMergingTableIsListed(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a", "b")
	n.run(`CREATE TABLE counts AS SELECT k, COUNT(*) AS n FROM a GROUP BY k; SET 'auto.offset.reset'='earliest';
		CREATE STREAM joined AS SELECT b.k, t.n FROM b JOIN counts t ON b.k = t.k; FLUSH`)
	now := n.engine.now()
	n.putFlushed("a", now, "k=1")
	n.putFlushed("a", now-10, "k=1", "other=1")
	n.reportsNothing("counts")
	equal(t, n.writerOf("counts").LateRows, "1")
	n.putFlushed("a", now-5000, "k=1")
	n.reports("counts", "rows came after later rows of their key")
	equal(t, n.writerOf("counts").LateRows, "0")
}

func TestForeignKeyJoinOutOfOrderWarns(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.declare("TABLE", "l", "r")
	n.run(everyChange + `CREATE TABLE pairs AS SELECT l.k AS k, r.v AS v FROM l JOIN r ON l.v = r.k;
		CREATE STREAM joined AS SELECT a.k, t.v FROM a JOIN pairs t ON a.k = t.k`)
	now := n.engine.now()
	n.putFlushed("r", now-50, "x=1")
	n.putFlushed("l", now-40, "k=x")
	n.putFlushed("r", now-30, "x=2")
	n.reportsNothing("pairs")
	n.putFlushed("l", now-35, "k=x")
	n.reports("pairs", "rows came after later rows of their key")
	n.putFlushed("l", now-10, "k=x")
	n.putFlushed("r", now-20, "x=3")
	n.reports("pairs", "rows came after later rows of their key")
}

func TestChangeBeforeADeletionWarns(t *testing.T) {
	t.Parallel()
	for _, on := range []string{"l.k", "l.v"} {
		n := startNode(t, plentyOfMemory)
		n.declare("STREAM", "a")
		n.declare("TABLE", "l", "r")
		n.run(everyChange + "CREATE TABLE pairs AS SELECT l.k AS k, r.v AS v FROM l JOIN r ON " + on + ` = r.k;
			CREATE STREAM joined AS SELECT a.k, t.v FROM a JOIN pairs t ON a.k = t.k`)
		now := n.engine.now()
		n.putFlushed("r", now-50, "x=1", "y=1", "z=1")
		n.putFlushed("l", now-50, "y=y")
		n.putFlushed("r", now-30, "x", "z", "never")
		n.putFlushed("l", now-40, "never=never")
		n.putFlushed("l", now-20, "z=z", "y")
		n.reportsNothing("pairs")
		n.putFlushed("l", now-40, "x=x")
		n.reports("pairs", "rows came after later rows of their key")
		n.putFlushed("r", now-25, "y=2")
		n.reports("pairs", "rows came after later rows of their key")
	}
}

func TestChangeBeforeADisplacedDeletionWarns(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.declare("TABLE", "l", "r")
	n.run(everyChange + `CREATE TABLE pairs AS SELECT l.k AS k, r.v AS v FROM l JOIN r ON l.k = r.k;
		CREATE STREAM joined AS SELECT a.k, t.v FROM a JOIN pairs t ON a.k = t.k`)
	slot := func(key string) uint32 {
		return crc32.ChecksumIEEE(types.AppendValue(nil, types.Value{Bytes: []byte(key)})) % (1 << 14)
	}
	rival := "0"
	for i := 1; slot(rival) != slot("x"); i++ {
		rival = fmt.Sprint(i)
	}
	now := n.engine.now()
	n.putFlushed("r", now-50, "x=1", rival+"=1")
	n.putFlushed("r", now-30, "x")
	n.putFlushed("r", now-10, rival)
	n.putFlushed("l", now-20, "x=1", "x")
	n.reportsNothing("pairs")
	n.putFlushed("l", now-40, "x=1")
	n.reports("pairs", "rows came after later rows of their key")
}

func TestJoinedTableKeepsItsChanges(t *testing.T) {
	t.Parallel()
	const counts = " AS SELECT k, COUNT(*) AS n FROM a GROUP BY k;"
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.run("CREATE TABLE counts" + counts + "CREATE TABLE copied AS SELECT * FROM counts; CREATE TABLE recent" + counts +
		`CREATE STREAM joined AS SELECT a.k, v, n FROM a JOIN copied t ON a.k = t.k;
		SET 'auto.offset.reset'='latest'; CREATE STREAM live AS SELECT a.k, n FROM a JOIN recent t ON a.k = t.k; FLUSH`)
	start := n.engine.now() - 30_000
	var records []record.Record
	for i := range int64(100) {
		records = append(records, record.Record{Timestamp: start + i, Key: []byte("k"), Value: fmt.Append(nil, i+1)})
	}
	n.putBatch("a", 0, records)
	n.run("FLUSH")
	n.selects("SELECT COUNT(*) FROM joined WHERE CAST(v AS BIGINT) = n", "100")
	if written := n.bounds(n.topic("RECENT").Partitions[0]).High; written >= 100 {
		t.Errorf("the table has %d records from before the join that reads only new ones", written)
	}

	n.putFlushed("a", start, "k=0")
	n.reportsNothing("counts")
	n.putFlushed("a", start-5000, "k=0")
	n.reports("counts", "rows came after later rows of their key")
	n.reportsNothing("recent")
}

// putCompacted appends a record as compaction leaves it, after the offset of one that it has replaced.
func (n *node) putCompacted(topic string, r record.Record) {
	n.t.Helper()
	var builder record.Builder
	r.Offset = 1
	check(n.t, builder.AddAt(r))
	batch, err := builder.Batch()
	check(n.t, err)
	targets := []*queues.Queue{n.broker.QueueOf(n.topic(topic).Partitions[0])}
	check(n.t, broker.Await(func(done func(error)) {
		n.broker.Queues.Publish(&queues.Publish{Batch: batch, Targets: targets, Done: func(p *queues.Publish) { done(p.Err) }})
	}))
}

func TestJoinWarnsOfRowsThatCompactionMayHaveRemoved(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.createTopic("kept")
	n.declare("STREAM", "a")
	n.declare("TABLE", "compacted", "whole", "kept")
	now := n.engine.now()
	then := now - 600_000
	for _, table := range []string{"compacted", "whole", "kept"} {
		if table != "whole" {
			n.putCompacted(table, record.Record{Timestamp: then, Key: []byte("changed"), Value: []byte("1")})
		}
		n.put(table, then, "changed=2", "deleted")
		n.put(table, now+600_000, "new=1")
		n.run(fmt.Sprintf("CREATE STREAM with_%s AS SELECT a.k, t.v FROM a LEFT JOIN %[1]s t ON a.k = t.k", table))
	}
	n.putFlushed("a", now-1, "changed=1", "deleted=1", "new=1", "unknown=1")
	n.reportsNothing("with_compacted")
	n.putFlushed("a", then-1, "changed=1", "deleted=1", "unknown=1")
	n.reports("with_compacted", "compaction may have removed the table's rows for 2 records")
	n.reportsNothing("with_whole", "with_kept")
}

func TestJoinWarnsOfRowsThatLeftNoTraceInACompaction(t *testing.T) {
	t.Parallel()
	const day = 86_400_000
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	for _, table := range []string{"compacted", "whole"} { // a topic that a statement creates would keep its tombstones
		n.createTopic(table, metadata.Config{Name: "cleanup.policy", Value: "compact"})
		n.declare("TABLE", table)
	}
	now := n.engine.now()
	n.put("compacted", now-5*day, "first=x")
	n.putCompacted("compacted", record.Record{Timestamp: now - day/2, Key: []byte("moved"), Value: []byte("y")})
	n.put("whole", now-5*day, "first=x")
	n.put("whole", now-day/2, "moved=y")
	for _, table := range []string{"compacted", "whole"} {
		n.run(fmt.Sprintf(`CREATE STREAM keyed_%s AS SELECT a.k, t.v FROM a LEFT JOIN %[1]s t ON a.k = t.k;
			CREATE STREAM grouped_%[1]s AS SELECT a.v, n FROM a LEFT JOIN (SELECT v, COUNT(*) AS n FROM %[1]s GROUP BY v) t ON a.v = t.v; FLUSH`, table))
	}
	n.run("PAUSE ALL; RESUME ALL")
	n.put("compacted", now, "later=x")
	n.putFlushed("a", now-day/4, "unknown=x")
	n.reportsNothing("keyed_compacted", "grouped_compacted")

	// The key "moved" may have been in the group x then. A tombstone from that time would still exist.
	n.putFlushed("a", now-day*3/4, "unknown=x")
	n.reports("grouped_compacted", "compaction may have removed the table's rows for 1 records")
	n.putFlushed("a", now-2*day, "first=x")
	n.reportsNothing("keyed_compacted")
	n.putFlushed("a", now-2*day, "unknown=x")
	n.reports("keyed_compacted", "compaction may have removed the table's rows for 1 records")
	n.reportsNothing("keyed_whole", "grouped_whole")
}

// The oldest record of a busy key is only as old as the last compaction.
func TestJoinWarnsOfRowsThatARecentCompactionHasRemoved(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.createTopic("t", metadata.Config{Name: "cleanup.policy", Value: "compact"})
	n.declare("TABLE", "t")
	now := n.engine.now()
	n.putCompacted("t", record.Record{Timestamp: now - 2, Key: []byte("busy"), Value: []byte("y")})
	n.run("CREATE STREAM joined AS SELECT a.k, t.v FROM a LEFT JOIN t ON a.k = t.k; FLUSH")
	n.putFlushed("a", now-1, "busy=x")
	n.reportsNothing("joined")
	n.putFlushed("a", now-3, "busy=x")
	n.reports("joined", "compaction may have removed the table's rows for 1 records")
}

func TestJoinWarnsOfAPastRowThatItNoLongerKeeps(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a")
	n.declare("TABLE", "t")
	n.run("CREATE STREAM joined AS SELECT a.k, t.v FROM a LEFT JOIN t ON a.k = t.k")
	now := n.engine.now()
	for _, age := range []int64{5, 3, 0, 0} {
		n.putFlushed("t", now-age*hour, fmt.Sprint("k=", age))
		n.putFlushed("a", now-age*hour, "k=1")
	}
	n.putFlushed("a", now-4*hour, "unknown=1")
	n.reportsNothing("joined")
	n.putFlushed("a", now-4*hour, "k=1")
	n.reports("joined", "too far out of time order")
}
