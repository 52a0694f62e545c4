package sql

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

const createSums = "CREATE TABLE sums AS SELECT page, SUM(n) AS total FROM clicks GROUP BY page"

// startWithOldSums returns a node whose topic SUMS has 12 rows of a dropped query.
func startWithOldSums(t *testing.T) *node {
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 2) + ";" + createSums)
	for i := range 12 {
		n.put("clicks", n.engine.now(), fmt.Sprint("k", i, "=", i))
	}
	n.run("FLUSH; DROP TABLE sums")
	return n
}

func TestATableThatIsCreatedAgainHasOnlyItsQuerysRows(t *testing.T) {
	n := startWithOldSums(t)
	n.run("CREATE TABLE old (page STRING PRIMARY KEY, total BIGINT) WITH (KAFKA_TOPIC='SUMS', VALUE_FORMAT='DELIMITED')")
	n.selects("SELECT total FROM old WHERE page = 'k3'", "3")
	n.refuses(createSums, Invalid, "first DROP TABLE OLD")
	n.run("DROP TABLE old")

	for round, c := range []struct{ window, column string }{{"", "n"}, {"", "n"}, {"WINDOW TUMBLING (SIZE 1000 DAYS)", "n"}, {"", "n * 1e0"}} {
		check(t, n.growTopic("SUMS", int32(3+round)))
		created := n.run(fmt.Sprintf("CREATE TABLE sums AS SELECT page, SUM(%s) AS total FROM clicks %s WHERE n >= %d GROUP BY page", c.column, c.window, 8+round))
		if !strings.Contains(fmt.Sprint(created.Warnings), "were deleted from the topic 'SUMS'") {
			t.Errorf("the warnings are %q, want one about the deleted rows", created.Warnings)
		}
		if c.window == "" {
			n.run("CREATE TABLE downstream AS SELECT * FROM sums; FLUSH")
			n.selects("SELECT COUNT(*) FROM downstream", fmt.Sprint(4-round))
			n.run("DROP TABLE downstream")
		}
		n.run("FLUSH")
		equal(t, len(drain(n.query("SELECT * FROM sums"))), fmt.Sprint(4-round))
		equal(t, describeTopic(n.topic("SUMS")).Records, fmt.Sprint(4-round))
		n.run("DROP TABLE sums")
	}
}

func TestOnlyRowsOfAQueryAreDeleted(t *testing.T) {
	n := startWithOldSums(t)
	n.user("writer", "", "SUMS", "clicks").refuses(createSums, Denied, "ask for that right")
	n.putIn("SUMS", 1, n.engine.now(), "foreign", []byte("1"))
	n.refuses(createSums, Invalid, "not all of them were written by a table's query: choose another KAFKA_TOPIC, or first delete the topic 'SUMS'")
	equal(t, describeTopic(n.topic("SUMS")).Records, "13")

	n.run("CREATE STREAM copied AS SELECT * FROM clicks; FLUSH; DROP STREAM copied")
	n.refuses("CREATE TABLE copied AS SELECT page, SUM(n) AS total FROM clicks GROUP BY page", Invalid, "not all of them")
}

// watchedClock calls a function when a timer of a given duration is set.
type watchedClock struct {
	clock.Clock
	duration time.Duration
	set      func()
}

func (c watchedClock) AfterFunc(d time.Duration, f func()) clock.Timer {
	if d == c.duration {
		c.set()
	}
	return c.Clock.AfterFunc(d, f)
}

// interrupted returns a client of another engine, which calls interrupt when it first sets a timer of a duration.
func (n *node) interrupted(d time.Duration, interrupt func(*client)) *client {
	c, o := &client{t: n.t}, n.engine.opts
	o.Clock = watchedClock{o.Clock, d, sync.OnceFunc(func() { interrupt(&client{c.engine.NewSession(n.who, ""), n.t}) })}
	c.Session = New(o).NewSession(n.who, "")
	c.Properties["auto.offset.reset"] = "earliest"
	n.t.Cleanup(c.engine.Close)
	return c
}

func TestWhatHappensWhileATablesTopicIsChecked(t *testing.T) {
	n := startWithOldSums(t)
	n.interrupted(sinkStallTimeout, func(other *client) { other.run("CREATE TYPE meanwhile AS INT") }).run(createSums +
		"; FLUSH; DROP TABLE sums")

	ctx, disconnect := context.WithCancel(t.Context())
	_, err := n.interrupted(sinkStallTimeout, func(*client) { disconnect() }).Run(ctx, createSums)
	n.wantError("after a disconnect", err, Unavailable, "'SUMS'")
	equal(t, answer[QueryList](n.client, "SHOW QUERIES").Queries, "[]")

	n.interrupted(sinkStallTimeout, func(*client) { n.run(createSums + "; FLUSH") }).refuses(createSums, Invalid, "already exists")
	n.selects("SELECT COUNT(*) FROM sums", "12")
}

func TestANewQueryWaitsForTheOutputOfADroppedOne(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	spec := &broker.QueueSpec{Name: "small", Durable: true, Settings: queues.DefaultQueueSettings()}
	spec.Settings.MaxLength, spec.Settings.Overflow = 1, lease.RejectPublish
	n.await(func(done func(error)) {
		n.broker.DeclareQueue(nil, spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	})
	const create = "CREATE STREAM copied WITH (KAFKA_TOPIC='small') AS SELECT page, n * %d AS n FROM clicks"
	n.run(fmt.Sprintf(declareClicks, 1))
	n.put("clicks", n.engine.now(), "a=1", "a=2")
	n.run(fmt.Sprintf(create, 1))
	queue := n.topic("small").Partitions[0]
	awaitRecords := func(end record.Offset) {
		for n.bounds(queue).High < end {
			check(t, n.engine.sleep(t.Context(), retryInterval))
		}
	}
	awaitRecords(1)
	n.run("DROP STREAM copied")

	ctx, disconnect := context.WithCancel(t.Context())
	_, err := n.interrupted(lingerInterval, func(*client) { disconnect() }).Run(ctx, fmt.Sprintf(create, 10))
	n.wantError("while the queue is full", err, Unavailable, "waiting until dropped queries have delivered their results to 'small'")
	n.run("CREATE STREAM first AS SELECT * FROM clicks; DROP STREAM first; CREATE STREAM first AS SELECT * FROM clicks")

	n.interrupted(lingerInterval, func(*client) {
		n.await(func(done func(error)) { queue.DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) }) })
	}).run(fmt.Sprintf(create, 10))
	n.selects("SELECT n FROM copied", "2")
}

// Package metadata keeps the tombstones of the topics that relation.Relation.Topic names.
func TestOnlyAWritersTableKeepsTombstones(t *testing.T) {
	const declare = "CREATE TABLE %s (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='SUMS', VALUE_FORMAT='DELIMITED')"
	n := startWithOldSums(t)
	reader := n.user("reader", "", "", "SUMS")
	n.warns(reader.run(fmt.Sprintf(declare, "readers")).Warnings, "have a user who may write to the topic declare a table")
	n.warns(reader.run("DESCRIBE readers EXTENDED").Warnings, "Compaction removes the tombstones")
	equal(t, n.engine.definitions("").relation("READERS").Topic, "")

	equal(t, n.user("writer", "", "SUMS", "SUMS").run(fmt.Sprintf(declare, "writers")).Warnings, "[]")
	equal(t, n.engine.definitions("").relation("WRITERS").Topic, "SUMS")
	equal(t, reader.run("DESCRIBE readers EXTENDED").Warnings, "[]")
}

func TestRoundingAColumnGivesNoWrongNumber(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE STREAM numbers (x DECIMAL(18, 1), d DOUBLE, b BIGINT) WITH (KAFKA_TOPIC='numbers', PARTITIONS=1, VALUE_FORMAT='JSON');
		CREATE STREAM rounded AS SELECT ROUND(x) AS x, ROUND(d) AS d, ROUND(b, 1) AS b FROM numbers`)
	n.produce("numbers", `{"x": 99999999999999998.5, "d": 1e18, "b": 9007199254740993}`, `{"x": 99999999999999999.5, "d": 1e19, "b": 1}`)
	n.run("FLUSH")
	n.selects("SELECT * FROM rounded", "99999999999999999 1000000000000000000 9007199254740993", "null null 1")
	equal(t, answer[Relation](n.client, "DESCRIBE rounded EXTENDED").Writers[0].Status.Counters[exec.ExpressionFailed], "2")
}
