package sql

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
)

// nextLater calls Next on another goroutine, and returns a function that waits for its result.
func nextLater(rows *Rows) func() bool {
	result := make(chan bool, 1)
	go func() { result <- rows.Next() }()
	return func() bool { return <-result }
}

func TestPushQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("old", 1) + "UNSET 'auto.offset.reset'")
	rows := n.query("SELECT id, amount FROM orders EMIT CHANGES")
	for i := range 12 {
		next := nextLater(rows)
		if i == 2 {
			check(t, n.growTopic("orders", 9))
		}
		n.run(insertOrder(fmt.Sprint(i), i))
		equal(t, []any{next(), linesOf(rows)}, fmt.Sprintf(`[true ["%d" %[1]d]]`, i))
	}
	listed := answer[QueryList](n.client, "SHOW QUERIES EXTENDED").Queries[0]
	equal(t, []any{listed.ID == rows.ID, listed.Plan.Mode, listed.Status.Counters[exec.RecordsOut]}, "[true push 12]")
	next := nextLater(rows)
	n.run("TERMINATE " + rows.ID)
	equal(t, []any{next(), rows.End() == Terminated, rows.Err()}, "[false true <nil>]")
	rows.Close()
	equal(t, []any{n.engine.Totals().Clients, n.engine.Totals().MemoryBytes}, "[0 0]")
}

func TestWhatEndsAQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("a", 1))
	const push = "SELECT * FROM orders WHERE amount > 1 EMIT CHANGES"
	limited, history := n.query("SELECT * FROM orders EMIT CHANGES LIMIT 1"), n.query("SELECT * FROM orders")
	equal(t, []any{drain(limited), limited.End() == LimitReached, drain(history), history.End() == Completed}, `[["a" 1] true ["a" 1] true]`)

	ctx, cancel := context.WithCancel(t.Context())
	statement, _ := n.Parse(push)
	abandoned, err := n.Query(ctx, statement)
	check(t, err)
	cancel()
	drain(abandoned)
	n.wantError("a cancelled query", abandoned.Err(), Unavailable, "canceled")

	for _, text := range []string{"SELECT * FROM orders", "SELECT COUNT(*) FROM orders"} {
		partial := n.query(text)
		n.run("TERMINATE " + partial.ID)
		drain(partial)
		n.wantError("a terminated query over history", partial.Err(), Invalid, "terminated before")
	}

	orphan, stopped := n.query(push), n.query(push)
	next := nextLater(orphan)
	n.run("DROP STREAM orders DELETE TOPIC")
	next()
	n.wantError("a query of a deleted topic", orphan.Err(), Invalid, "deleted")
	n.engine.Close()
	drain(stopped)
	n.wantError("a query of a stopping node", stopped.Err(), Unavailable, "the server is stopping: run the query again")
}

type panickingWork struct{ *Rows }

func (panickingWork) step(int64) (local.Status, error) { panic("a bug") }

func TestPanicEndsOnlyItsQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders + insertOrder("a", 1))
	for range cap(n.engine.turns) {
		rows := n.query("SELECT * FROM orders")
		rows.running.next(panickingWork{rows})
		n.wantError("a panic", rows.Err(), Internal, "bug")
	}
	n.selects("SELECT amount FROM orders", "1")
}

func TestLimitsOfClientQueries(t *testing.T) {
	n := startNode(t, 32<<20)
	n.createTopic("wide")
	for range 24 {
		n.produce("wide", fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 900_000)))
	}
	n.refuses("SELECT text FROM wide ORDER BY ROWOFFSET DESC", Overloaded, "sql.memory")
	equal(t, n.engine.Totals().MemoryBytes, "0")
	n.selects("SELECT SUM(LEN(text)) FROM wide", "21600000")

	n.createTopic("empty")
	var last *Rows
	for range maxClientQueries {
		last = n.query("SELECT * FROM empty EMIT CHANGES")
	}
	n.refuses("SELECT * FROM empty", Overloaded, "already waits for")
	n.user("other", "", "", ".*").selects("SELECT * FROM empty")
	last.Close()
	n.selects("SELECT * FROM empty")
}

func TestUndeclaredTopics(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("events")
	n.produce("events", `{"kind":"a","n":1}`, "broken", `{"kind":"b","n":2.5}`)
	n.selects("SELECT kind, n, ROWOFFSET FROM events WHERE ROWOFFSET > 0", "null null 1", `"b" 2.5 2`)
	n.createTopic("lines")
	r := record.Record{Timestamp: n.engine.now(), Key: []byte("k"), Value: []byte("plain text")}
	r.Headers.Add("trace", []byte("7"))
	check(t, publish(t.Context(), n.broker, n.topic("lines"), []record.Record{r}))
	n.selects("SELECT ROWKEY, ROWVAL, ROWHEADERS[1]->key FROM lines", `"k" "plain text" "trace"`)
	n.selects(fmt.Sprint("SELECT ROWVAL FROM lines WHERE ROWTIME > ", r.Timestamp))
}

func (n *node) declareQueue(name string, retention int64) *queues.Queue {
	n.t.Helper()
	spec := &broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()}
	spec.Settings.Retention = retention
	q, err := broker.AwaitValue(func(done func(*queues.Queue, error)) {
		n.broker.DeclareQueue(nil, spec, func(q *queues.Queue, _ bool, err error) { done(q, err) })
	})
	check(n.t, err)
	return q
}

func TestQueues(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	for name, retention := range map[string]int64{"plain": 0, "kept": -1} {
		q := n.declareQueue(name, retention)
		n.produce(name, `{"n":0}`, `{"n":1}`, `{"n":2}`, `{"n":3}`)
		n.await(func(done func(error)) {
			q.Discard(nil, []record.Offset{0, 2}, []int{0, 0}, func(_ int64, err error) { done(err) })
		})
		n.await(func(done func(error)) {
			q.Receive(&queues.ReceiveSpec{Max: 1, For: -1, Done: func(_ []queues.Delivery, err error) { done(err) }})
		})
		n.selects("SELECT n FROM "+name, "1", "3")
		n.run(fmt.Sprintf("CREATE STREAM %s (n INT) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON')", name))
	}
	n.refuses("CREATE STREAM copy AS SELECT * FROM plain", Invalid, "retention-ms")
	equal(t, len(n.query("SELECT * FROM plain EMIT CHANGES").Warnings), "1")
	n.run("INSERT INTO plain SELECT n + 10 AS n FROM kept; FLUSH; INSERT INTO plain VALUES (99)")
	n.selects("SELECT n FROM plain WHERE n > 9", "10", "11", "12", "13", "99")
	n.run("TERMINATE ALL; DROP STREAM plain DELETE TOPIC; ASSERT NOT EXISTS TOPIC plain")
}

func TestPrint(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE STREAM s (id INT KEY, n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='AVRO', PARTITIONS=1);
		INSERT INTO s (ROWTIME, id, n) VALUES (1700000000000, 1, 2)`)
	start := func(text string) *Printer {
		statement, err := n.Parse(text)
		check(t, err)
		p, err := n.Print(t.Context(), statement)
		check(t, err)
		t.Cleanup(p.Close)
		return p
	}
	first := start("PRINT s FROM BEGINNING LIMIT 1")
	if !first.Next() || !strings.HasPrefix(first.Batch()[0].String(), `rowtime: 2023/11/14 22:13:20.000 Z, key: 1, value: {"N":`) {
		t.Errorf("%v, %v", first.Batch(), first.Err())
	}
	later := start("PRINT s INTERVAL 2 LIMIT 2")
	n.produce("s", "text", "skipped", `{"a":1}`, "too late")
	var got []string
	for later.Next() {
		for _, r := range later.Batch() {
			got = append(got, r.Key+" "+r.Value+" "+r.ValueFormat)
		}
	}
	equal(t, []any{got, later.End() == LimitReached}, `[[<null> text KAFKA_STRING <null> {"a":1} JSON] true]`)
	n.refuses("PRINT S", NotFound, "case matters")
}
