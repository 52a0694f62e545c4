package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

const declareNumbers = `CREATE STREAM j (k STRING, n INT, b STRING) WITH (KAFKA_TOPIC='j', VALUE_FORMAT='JSON', PARTITIONS=1);`

func TestTruncatedNumberIsReportedButNotBad(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareNumbers + `CREATE STREAM copied WITH (ON_ERROR='fail') AS SELECT n FROM j;
		CREATE TABLE latest (k STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='j', VALUE_FORMAT='JSON')`)
	n.put("j", n.engine.now(), `a={"n":2.9}`, `b={"n":2.0}`)
	n.run("FLUSH")
	const problem = "column `N`: a number lost digits"
	n.wantPartlyRead(n.query("SELECT n FROM j"), 1, "offset 0: "+problem, "2", "2")
	n.wantPartlyRead(n.query("SELECT n FROM latest WHERE k = 'a'"), 1, problem, "2")
	n.wantPartlyRead(n.query("SELECT n FROM latest WHERE k = 'b'"), 0, "", "2")
	n.selects("SELECT n FROM copied", "2", "2")
	q := n.writerOf("copied")
	equal(t, []any{q.State, q.Status.Counters[exec.PartlyRead], q.Warning}, "[RUNNING 1 ]")
	n.warns(q.Status.Errors, problem)
}

// awaitWarning repeats a SELECT until it has renewed the cached status, and warns.
func (n *node) awaitWarning(text string) []string {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	for {
		rows := n.query(text)
		rows.Close()
		if len(rows.Warnings) > 0 {
			return rows.Warnings
		}
		check(n.t, n.engine.sleep(ctx, retryInterval))
	}
}

func TestLostResultsWarnUntilAccepted(t *testing.T) {
	t.Parallel()
	const overflowing = `{"k":"a","n":2000000000}`
	for name, c := range map[string]struct{ create, record, want string }{
		"too large": {
			"CREATE OR REPLACE TABLE t AS SELECT k, COLLECT_LIST(b) AS v FROM j GROUP BY k",
			`{"k":"a","b":"` + strings.Repeat("x", 600_000) + `"}`, "(unwritable 1)",
		},
		"narrow": {"CREATE OR REPLACE TABLE t WITH (VALUE_FORMAT='AVRO') AS SELECT k, SUM(n) AS v FROM j GROUP BY k", overflowing, "(miscomputed 1)"},
		"legacy": {"SET 'polylog.semantics'='legacy'; CREATE OR REPLACE TABLE t AS SELECT k, SUM(n) AS v FROM j GROUP BY k", overflowing, "(miscomputed 1)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const lookUp = "SELECT v FROM t WHERE k = 'a'"
			n := startNode(t, plentyOfMemory)
			n.run(declareNumbers + c.create)
			id := n.writerOf("t").ID
			health := func() string { return n.engine.PersistentQueries(t.Context())[0].Warning }
			n.produce("j", c.record, "malformed", "{}")
			n.run("FLUSH")
			equal(t, health(), "")
			for range 2 {
				n.produce("j", c.record)
				n.run("FLUSH; PAUSE " + id + "; RESUME " + id)
				n.awaitWarning(lookUp)
				n.warns([]string{health()}, c.want)
				n.warns(n.query(lookUp).Warnings, "RESUME "+id)
				n.warns(n.user("reader", "", "", "^T$").query("SELECT v FROM t").Warnings, "A query of another user")
				n.run("RESUME " + id + ";" + c.create)
				equal(t, health(), "")
				equal(t, n.query(lookUp).Warnings, "[]")
			}
		})
	}
}

func TestFailureMakesTheWholeExpressionNull(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareNumbers + "CREATE STREAM doubled AS SELECT n*2 AS m FROM j")
	n.produce("j", `{"n":2000000000}`)
	n.selects("SELECT n*2, n*2 IS NULL, n*2 IS NOT NULL, CASE WHEN n*2 > 0 THEN 1 ELSE 0 END, IFNULL(n*2, 7), ARRAY[n*2, 1] FROM j", "null null null null 7 [null,1]")
	n.selects("SELECT COUNT(*) FROM j WHERE n*2 IS NULL", "0")
	n.selects("SELECT COUNT(*) FROM j WHERE COALESCE(n*2, NULL) IS NULL", "1")
	n.selects("SELECT COUNT(*) FROM (SELECT n*2 AS m FROM j) WHERE m IS NULL", "1")
	n.selects("SELECT COUNT(n*2) + 1 FROM j", "1")
	n.run("FLUSH")
	equal(t, n.writerOf("doubled").Warning, "")
}

func TestManyLateRowsWarnUntilAccepted(t *testing.T) {
	for name, create := range map[string]string{
		"window": "CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 1 SECOND) GROUP BY k",
		"join":   "CREATE STREAM t AS SELECT a.k, b.n FROM a LEFT JOIN b WITHIN 1 SECOND GRACE PERIOD 1 SECOND ON a.k = b.k",
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(`CREATE STREAM a (k STRING KEY, n INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='DELIMITED', PARTITIONS=1);
				CREATE STREAM b (k STRING KEY, n INT) WITH (KAFKA_TOPIC='b', VALUE_FORMAT='DELIMITED', PARTITIONS=1);` + create)
			now := n.engine.now() - 1000
			old := now - 60_000
			healthAfter := func(rows int, at int64) string {
				n.put("a", at, slices.Repeat([]string{"k=1"}, rows)...)
				n.run("FLUSH")
				return n.engine.PersistentQueries(t.Context())[0].Warning
			}
			n.put("b", now, "k=1")
			stragglers := func(count int) {
				var records []record.Record
				for i := range 20 * count {
					records = append(records, record.Record{Timestamp: now, Key: []byte("k"), Value: []byte("1")})
					if i%20 == 19 {
						records[i].Timestamp = old
					}
				}
				n.putBatch("a", 0, records)
			}
			equal(t, healthAfter(1, now), "")
			stragglers(110)
			equal(t, healthAfter(100, now), "")
			equal(t, healthAfter(29, old), "")
			n.warns([]string{healthAfter(1, old)}, "140 rows were late")
			n.warns([]string{healthAfter(500, now)}, "140 rows were late")
			n.warnsOf("DESCRIBE t EXTENDED", "raise GRACE PERIOD")
			equal(t, strings.Contains(n.writerOf("t").Warning, "DELETE TOPIC"), fmt.Sprint(name == "join"))
			n.run("RESUME " + n.writerOf("t").ID)
			equal(t, healthAfter(100, now), "")
			n.warns([]string{healthAfter(40, old)}, "40 rows were late")
		})
	}
}

// Each restart of a task forgets its recent rows, so the share of all rows counts too.
func TestLargeShareOfLateRowsWarnsWithoutBursts(t *testing.T) {
	q := &storedQuery{Job: &job.Job{}}
	for losses, warns := range map[task.Losses]bool{
		{Late: 99, Read: 99}:    false,
		{Late: 100, Read: 1000}: true,
		{Late: 100, Read: 1001}: false,
	} {
		equal(t, q.lossWarning(nil, losses) != "", fmt.Sprint(warns))
	}
}

func TestStreamThatDropsEveryRecordIsReported(t *testing.T) {
	for name, value := range map[string]string{"undecodable": `{"placed":true}`, "without its timestamp": `{"other":1}`} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(`CREATE STREAM s (placed BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='placed');
				CREATE STREAM copied AS SELECT * FROM s`)
			n.produce("s", value, value)
			n.run("FLUSH")
			equal(t, n.writerOf("copied").Undecodable, "2")
			n.run("RESUME " + n.writerOf("copied").ID)
			equal(t, n.writerOf("copied").Undecodable, "0")
		})
	}
}
