package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// In these tests order number i is placed at second i. No partition becomes idle unless a test says so.
const (
	declareShop = `SET 'polylog.idle.ms'='86400000';
		CREATE STREAM orders (k STRING KEY, id BIGINT, placed BIGINT) WITH (KAFKA_TOPIC='orders', PARTITIONS=3, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1);
		CREATE STREAM payments (k STRING KEY, id BIGINT, paid BIGINT) WITH (KAFKA_TOPIC='payments', PARTITIONS=3, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1);`
	repartition = "CREATE STREAM r WITH (RETENTION_MS=-1) AS SELECT * FROM orders PARTITION BY id;"
	perMinute   = "SELECT id % 2 AS odd, COUNT(*) AS n FROM r WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 1 MINUTE) GROUP BY id % 2"
	countOrders = "CREATE TABLE counts WITH (RETENTION_MS=-1) AS " + perMinute + ";"
	withPayment = "SELECT r.id AS id, paid FROM r LEFT JOIN payments p WITHIN 10 SECONDS GRACE PERIOD 10 SECONDS ON r.id = p.id"
	joinOrders  = "CREATE STREAM joined WITH (RETENTION_MS=-1) AS " + withPayment + ";"
)

// sell writes the orders in [from, to), and their payments a second later.
func (n *node) sell(from, to int64) {
	n.t.Helper()
	for delay, topic := range []string{"orders", "payments"} {
		var records []record.Record
		for id := from; id < to; id++ {
			at := (id + int64(delay)) * 1000
			records = append(records, record.Record{Timestamp: at, Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, "%d,%d", id, at)})
		}
		check(n.t, publish(n.t.Context(), n.broker, n.topic(topic), records))
	}
}

func (n *node) writerOf(relation string) *Query {
	return answer[Relation](n.client, "DESCRIBE "+relation+" EXTENDED").Writers[0]
}

func (c *client) warnsOf(script, text string) {
	c.t.Helper()
	if got := strings.Join(c.run(script).Warnings, "\n"); !strings.Contains(got, text) {
		c.t.Errorf("%s: the warnings are %q, want %q", script, got, text)
	}
}

// firstRows returns at least the given number of a push query's rows.
func firstRows(rows *Rows, count int) (lines []string) {
	for len(lines) < count && rows.Next() {
		lines = append(lines, linesOf(rows)...)
	}
	return lines
}

func TestChainBackfills(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareShop)
	n.sell(0, 9000)
	n.run(repartition + countOrders + joinOrders + "CREATE TABLE finals WITH (RETENTION_MS=-1) AS " + perMinute + " EMIT FINAL; FLUSH")
	n.selects("SELECT SUM(n) FROM counts", "9000")
	n.selects("SELECT SUM(n) FROM finals", "8880")
	n.selects("SELECT COUNT(*), COUNT(paid) FROM joined", "9000 9000")

	distinct := func(lines []string) string {
		return fmt.Sprint(len(lines), slices.Compact(slices.Sorted(slices.Values(lines))))
	}
	equal(t, distinct(drain(n.query(perMinute))), "300 [0 30 1 30]")
	equal(t, distinct(firstRows(n.query(perMinute+" EMIT FINAL"), 296)), "296 [0 30 1 30]")
	for _, emit := range []string{"", " EMIT CHANGES"} {
		lines := firstRows(n.query(withPayment+emit), 9000)
		equal(t, fmt.Sprint(len(lines), strings.Count(fmt.Sprint(lines), "null")), "9000 0")
	}
}

func TestChainWithoutTheWritersTime(t *testing.T) {
	for name, prepare := range map[string]func(n *node){
		"terminated writer": func(n *node) {
			n.run(repartition + "FLUSH")
			n.run("TERMINATE " + n.writerOf("r").ID)
		},
		"timestamp column": func(n *node) {
			n.run("CREATE STREAM r WITH (RETENTION_MS=-1, TIMESTAMP='placed') AS SELECT * FROM orders PARTITION BY id")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(declareShop)
			n.sell(0, 9000)
			prepare(n)
			n.run("CREATE TABLE counts WITH (RETENTION_MS=-1) AS " + perMinute + " EMIT FINAL; FLUSH")
			n.selects("SELECT SUM(n) FROM counts", "8880")
		})
	}
}

func TestPausedWriterHoldsItsReadersBack(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareShop + repartition + countOrders + joinOrders)
	n.sell(0, 310)
	writer := n.writerOf("r").ID
	n.run("FLUSH; PAUSE " + writer + "; FLUSH")
	equal(t, n.writerOf("counts").Warning, "")

	n.sell(310, 2310)
	held := "wait for the unread input of the paused query " + writer
	for _, statement := range []string{"FLUSH", "DESCRIBE counts EXTENDED", "DESCRIBE joined EXTENDED", "CREATE TABLE more AS " + perMinute} {
		n.warnsOf(statement, held)
	}
	for _, q := range n.engine.PersistentQueries(t.Context()) {
		equal(t, strings.Contains(q.Warning, held), fmt.Sprint(q.ID != writer))
	}
	n.user("ann", nothing, nothing, "^(R|COUNTS)$").warnsOf("DESCRIBE counts EXTENDED", "a paused query of another user")
	if s := n.writerOf("joined").Status; s.Lag+s.InFlight == 0 {
		t.Errorf("the status shows none of the payments that wait for the join: %+v", s)
	}

	n.run("RESUME " + writer + "; FLUSH")
	n.selects("SELECT SUM(n) FROM counts", "2310")
	n.selects("SELECT COUNT(*), COUNT(paid) FROM joined", "2310 2310")
	equal(t, n.writerOf("counts").Warning, "")
	n.warnsOf("INSERT INTO r SELECT * FROM orders PARTITION BY id", "older rows may be late")
}

func TestFailedWriterIsNamedThroughAChain(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareShop + "CREATE STREAM checked WITH (ON_ERROR='fail') AS SELECT * FROM orders; CREATE STREAM r AS SELECT * FROM checked;" + countOrders)
	n.produce("orders", "malformed")
	for now := n.broker.Metadata.Jobs(); now.Jobs.All()[0].Failure == ""; now = n.broker.Metadata.Jobs() {
		<-now.Changed
	}
	n.warnsOf("DESCRIBE counts EXTENDED", "the failed query "+n.writerOf("checked").ID)
	n.refuses("FLUSH", Invalid, "because it has failed")
}

func TestJoinWaitsForItsTablesQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	const lookUp = "SELECT p.k AS k, placed FROM payments p LEFT JOIN %s t ON p.k = t.k"
	n.run(declareShop + `CREATE TABLE known (k STRING PRIMARY KEY, id BIGINT, placed BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED');
		CREATE TABLE merged AS SELECT * FROM known; SET 'cache.max.bytes.buffering'='0';
		CREATE TABLE copied AS SELECT * FROM known; CREATE TABLE twice AS SELECT * FROM copied;
		CREATE TABLE behind AS SELECT * FROM merged`)
	equal(t, n.run("CREATE STREAM joined WITH (RETENTION_MS=-1) AS "+fmt.Sprintf(lookUp, "twice")).Warnings, "[]")
	n.warnsOf("CREATE STREAM other AS "+fmt.Sprintf(lookUp, "merged"), "cache.max.bytes.buffering")
	n.warnsOf("CREATE STREAM third AS "+fmt.Sprintf(lookUp, "behind"), "writes MERGED merges")
	writer := n.writerOf("copied").ID
	n.run("PAUSE " + writer)
	n.sell(0, 1000)
	n.run("FLUSH; RESUME " + writer + "; FLUSH")
	n.selects("SELECT COUNT(*), COUNT(placed) FROM joined", "1000 1000")
}

// A backlog that is large enough to be scanned.
func TestChainWithALargeBacklog(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareShop + "CREATE STREAM r WITH (RETENTION_MS=-1, PARTITIONS=1) AS SELECT * FROM orders PARTITION BY id")
	for from := int64(0); from < 60_000; from += 6000 {
		n.sell(from, from+6000)
	}
	n.run("FLUSH;" + countOrders + "FLUSH")
	n.selects("SELECT SUM(n) FROM counts", "60000")
	equal(t, n.writerOf("counts").Status.Counters[exec.RecordsIn], "60000")
}
