package sql

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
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

// forgetDefinitions empties the engine's cache, as a restart does.
func (n *node) forgetDefinitions() {
	n.engine.decoded.mu.Lock()
	defer n.engine.decoded.mu.Unlock()
	clear(n.engine.decoded.byTenant)
}

func TestChainWithoutTheWritersTime(t *testing.T) {
	const (
		topicR      = " WITH (KAFKA_TOPIC='R', PARTITIONS=3, VALUE_FORMAT='JSON', RETENTION_MS=-1)"
		declareR    = "CREATE STREAM r (id BIGINT KEY, placed BIGINT)" + topicR + ";"
		insertIntoR = "INSERT INTO r WITH (QUERY_ID='w') SELECT id, placed FROM orders PARTITION BY id;"
		createOther = "CREATE STREAM other" + topicR + " AS SELECT id, placed FROM orders PARTITION BY id;"
	)
	for name, prepare := range map[string]func(n *node){
		"terminated writer": func(n *node) {
			n.run(repartition + "FLUSH")
			n.run("TERMINATE " + n.writerOf("r").ID)
		},
		"terminated insert": func(n *node) {
			n.run(declareR + insertIntoR + "FLUSH; TERMINATE w")
			n.forgetDefinitions()
			n.run("ALTER STREAM r ADD COLUMN more INT")
		},
		"terminated insert of an earlier release": func(n *node) {
			n.run(declareR)
			unmarked := *n.engine.definitions("").relation("R").Relation
			n.run(insertIntoR + "FLUSH")
			change := &relation.Change{Revision: n.revision(), Put: []relation.Relation{unmarked}}
			n.await(func(done func(error)) {
				n.broker.Metadata.ChangeRelations(shard.NoClient, change, nil, func(_ *job.Job, err error) { done(err) })
			})
			n.run("TERMINATE w")
		},
		"declared again": func(n *node) {
			n.run(createOther + "FLUSH; DROP STREAM other;" + declareR)
		},
		"declared before": func(n *node) {
			n.run(declareR + createOther + "FLUSH; DROP STREAM other")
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
			n.forgetDefinitions()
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
	oneOff := n.query(withPayment)
	oneOff.Close()
	n.warns([]string{fmt.Sprint(oneOff.Warnings)}, "lack the unread input of the paused query "+writer)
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
		SET 'cache.max.bytes.buffering'='0'; CREATE TABLE copied AS SELECT * FROM known; CREATE TABLE twice AS SELECT * FROM copied`)
	equal(t, n.run("CREATE STREAM joined WITH (RETENTION_MS=-1) AS "+fmt.Sprintf(lookUp, "twice")).Warnings, "[]")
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

// releasedKind commits the positions of the writer of R without times, as the previous release did.
type releasedKind struct{ *task.Kind }

type releasedTask struct{ job.Task }

func (k releasedKind) Open(env *job.Env) (job.Task, error) {
	t, err := k.Kind.Open(env)
	if err == nil && strings.HasPrefix(env.Job.Name, "CSAS_R_") {
		t = releasedTask{t}
	}
	return t, err
}

func (t releasedTask) Checkpoint(dst []byte) ([]byte, error) {
	position, err := t.Task.Checkpoint(nil)
	if len(position) == 0 {
		return dst, err
	}
	dst, position = append(dst, position[:2]...), position[2:] // the version and the flags
	for range 2 {
		_, size := binary.Varint(position)
		dst, position = codec.AppendVarint(dst, int64(-1)), position[size:]
	}
	return append(dst, position...), err
}

func TestFlushBehindAWriterOfThePreviousRelease(t *testing.T) {
	b, _ := brokertest.RunningAlone(t)
	n := startWrappedNode(t, b, plentyOfMemory, job.MemoryLimits{}, func(k *task.Kind) job.Kind { return releasedKind{k} })
	n.run(declareShop)
	n.sell(0, 9000)
	n.run(repartition + "FLUSH; CREATE TABLE counts WITH (RETENTION_MS=-1) AS " + perMinute + " EMIT FINAL; FLUSH")
	n.selects("SELECT SUM(n) FROM counts", "8880")
}

func TestOuterJoinWithoutInputInAMergedStream(t *testing.T) {
	t.Parallel()
	const (
		unpaid  = " SELECT o.k AS k, o.id AS id FROM orders o LEFT JOIN payments p WITHIN 1 DAY GRACE PERIOD 1 DAY ON o.k = p.k;"
		timeout = " WITH (IDLE_TIMEOUT='100 MILLISECONDS')"
		finals  = timeout + " AS SELECT k, COUNT(*) AS n FROM merged WINDOW TUMBLING (SIZE 100 MILLISECONDS, GRACE PERIOD 0 SECONDS) GROUP BY k EMIT FINAL"
	)
	n := startNode(t, plentyOfMemory)
	n.run(declareShop + `SET 'polylog.idle.ms'='100';
		CREATE STREAM web (k STRING KEY, id BIGINT) WITH (KAFKA_TOPIC='web', PARTITIONS=1, VALUE_FORMAT='DELIMITED');
		CREATE STREAM merged AS SELECT * FROM web; CREATE STREAM unpaid` + timeout + " AS" + unpaid +
		"INSERT INTO merged SELECT * FROM unpaid; INSERT INTO merged" + timeout + unpaid)
	equal(t, n.run("CREATE TABLE finals"+finals).Warnings, "[]")
	n.put("web", n.engine.now(), "a=1")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(drain(n.query("SELECT n FROM finals"))) == 0 {
		check(t, n.engine.sleep(ctx, 50*time.Millisecond))
	}

	// Once the joins hold a row, later windows must wait for it.
	n.put("orders", n.engine.now(), "b=2,0")
	later := n.engine.now()
	n.put("web", later, "b=2")
	n.put("web", later+1000, "c=3")
	n.run("FLUSH")
	n.selects("SELECT k, n FROM finals", `"a" 1`)

	n.run("INSERT INTO merged WITH (QUERY_ID='slow')" + unpaid)
	n.warnsOf("CREATE TABLE more"+finals, "as long as the query SLOW gets no input")
}
