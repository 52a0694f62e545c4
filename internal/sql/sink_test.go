package sql

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const declareClicks = `CREATE STREAM clicks (page STRING KEY, n BIGINT)
	WITH (KAFKA_TOPIC='clicks', PARTITIONS=%d, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1)`

// warns checks that there is one warning, and that it has a text.
func (n *node) warns(warnings []string, text string) {
	n.t.Helper()
	if len(warnings) != 1 || !strings.Contains(warnings[0], text) {
		n.t.Errorf("the warnings are %q, want one with %q", warnings, text)
	}
}

// In each case only the window of the key "old" has expired. It is the sink's first record.
func TestOnlyExpiredWindowsAreDeleted(t *testing.T) {
	t.Parallel()
	const minute = 60_000
	type click struct {
		page      string
		partition int
		// time is in ms since 1970, or if it is negative, that far ahead of the clock.
		time int64
	}
	for name, c := range map[string]struct {
		with       string
		partitions int
		clicks     []click
	}{
		"retention counts from the end": {"", 1, []click{{"old", 0, 1000}, {"a", 0, 4000}, {"b", 0, 5500}}},
		"a partition lags":              {"", 2, []click{{"old", 0, 1000}, {"a", 0, 5000}, {"b", 1, minute}}},
		"ahead of the clock":            {"", 1, []click{{"old", 0, 1000}, {"a", 0, -30 * minute}, {"b", 0, -55 * minute}}},
		"results have other timestamps": {", TIMESTAMP='total'", 1, []click{{"old", 0, 1000}, {"a", 0, 5000}, {"b", 0, 5500}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, plentyOfMemory)
			n.run(fmt.Sprintf("SET 'polylog.idle.ms' = '3600000';"+declareClicks, c.partitions))
			created := n.run("CREATE TABLE counts WITH (PARTITIONS=1" + c.with + `) AS SELECT page, COUNT(*) AS total FROM clicks
				WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY page`)
			equal(t, created.Warnings, "[]")
			for _, r := range c.clicks {
				if r.time < 0 {
					r.time = n.engine.now() - r.time
				}
				n.putIn("clicks", r.partition, r.time, r.page, []byte("1"))
				n.run("FLUSH")
			}
			partition := n.topic("COUNTS").Partitions[0]
			for n.bounds(partition).Start == 0 {
				check(t, n.engine.sleep(t.Context(), retryInterval))
			}
			n.selects("SELECT page FROM counts", `"a"`, `"b"`)
		})
	}
}

func TestRetentionDoesNotShortenTheDefaultGrace(t *testing.T) {
	const create = "CREATE TABLE counts AS SELECT page, COUNT(*) AS total FROM clicks WINDOW TUMBLING (SIZE 1 HOUR, RETENTION %d HOURS) GROUP BY page"
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1))
	n.refuses(fmt.Sprintf(create, 23), Invalid, "plus its GRACE PERIOD, which is 23 HOURS")
	n.run(fmt.Sprintf(create, 24))
}

// PAUSE and RESUME open the tasks again, as a restart or a new leader does.
func TestRestartsDoNotPostponeTheDeletionOfWindows(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1) + `; CREATE TABLE counts AS SELECT page, COUNT(*) AS total FROM clicks
		WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY page`)
	beforeWrite := n.engine.now()
	n.put("clicks", 1000, "old=1")
	n.put("clicks", 5000, "a=1")
	for n.bounds(n.topic("COUNTS").Partitions[0]).Start == 0 {
		n.run("FLUSH; PAUSE ALL")
		check(t, n.engine.sleep(t.Context(), retryInterval))
		n.run("RESUME ALL; FLUSH")
		check(t, n.engine.sleep(t.Context(), retryInterval))
	}
	if n.engine.now()-beforeWrite < 1000 {
		t.Error("consumers had less than the retention period to read the window")
	}
	n.selects("SELECT page FROM counts", `"a"`)
}

func TestOnlyOneQueryWritesATablesTopic(t *testing.T) {
	const (
		table   = "CREATE TABLE %s WITH (KAFKA_TOPIC='out') AS SELECT page, COUNT(*) AS n FROM clicks WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY page"
		refusal = "only one query may write to a table's topic"
	)
	n := startNode(t, plentyOfMemory)
	n.createTopic("out")
	n.run(fmt.Sprintf(declareClicks, 1) + "; CREATE STREAM target (page STRING KEY, n BIGINT) WITH (KAFKA_TOPIC='out', VALUE_FORMAT='DELIMITED')")
	for i, other := range []string{
		fmt.Sprintf(table, "windows"),
		"CREATE TABLE totals WITH (KAFKA_TOPIC='out') AS SELECT page, COUNT(*) AS n FROM clicks GROUP BY page",
		"CREATE STREAM copied WITH (KAFKA_TOPIC='out') AS SELECT * FROM clicks",
		"CREATE STREAM careful WITH (DEAD_LETTER_TOPIC='out') AS SELECT * FROM clicks",
		"INSERT INTO target SELECT * FROM clicks",
	} {
		name := fmt.Sprint("counts", i)
		n.run(fmt.Sprintf(table, name))
		n.run(strings.Replace(fmt.Sprintf(table, name), "CREATE", "CREATE OR REPLACE", 1))
		n.refuses(other, Invalid, refusal)
		n.run("DROP TABLE " + name + ";" + other)
		n.refuses(fmt.Sprintf(table, name), Invalid, refusal)
		n.run("TERMINATE ALL")
	}

	// Each engine stands for a node, and knows nothing of the statement that the other is executing.
	other := New(n.engine.opts)
	t.Cleanup(other.Close)
	for round := range 10 {
		outcomes := make(chan error)
		for i, e := range []*Engine{n.engine, other} {
			go func() {
				_, err := e.NewSession(n.who, "").Run(t.Context(), fmt.Sprintf(table, fmt.Sprint("racing", round, "_", i)))
				outcomes <- err
			}()
		}
		first, second := <-outcomes, <-outcomes
		if (first == nil) == (second == nil) || !strings.Contains(fmt.Sprint(first, second), refusal) {
			t.Fatalf("the statements end with %v and %v, want one success and one refusal", first, second)
		}
		n.run("TERMINATE ALL")
	}
}

func TestSinksThatLoseResultsCauseAWarning(t *testing.T) {
	const (
		windows    = "SELECT page, COUNT(*) AS total FROM clicks WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 HOUR, GRACE PERIOD 1 MINUTE) GROUP BY page"
		forWindows = " --config cleanup.policy=compact,delete --config retention.ms=-1"
	)
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1))
	equal(t, n.run("CREATE STREAM early AS SELECT * FROM clicks").Warnings, "[]")
	equal(t, n.run("DESCRIBE early EXTENDED").Warnings, "[]")
	n.put("clicks", 1000, "a=1")
	n.put("clicks", n.engine.now(), "a=1")
	n.run("FLUSH")
	n.warns(n.run("DESCRIBE early EXTENDED").Warnings, "polylog topic alter EARLY --config retention.ms=-1")
	equal(t, answer[Relation](n.client, "DESCRIBE early EXTENDED").Writers[0].Status.Counters[exec.Expired], "1")
	equal(t, n.run("CREATE STREAM kept WITH (RETENTION_MS=-1) AS SELECT * FROM clicks").Warnings, "[]")
	equal(t, n.run("CREATE TABLE forever WITH (RETENTION_MS=-1) AS "+windows).Warnings, "[]")
	n.warns(n.run("SET 'auto.offset.reset' = 'latest'; CREATE TABLE daily WITH (RETENTION_MS=86400000) AS "+windows).Warnings, "DAILY"+forWindows)
	n.run("SET 'auto.offset.reset' = 'earliest'")

	for _, c := range []struct{ kind, name, policy, query, fix string }{
		{"TABLE", "DELETING", "delete", windows, forWindows},
		{"TABLE", "MIXED", "compact,delete", windows, forWindows},
		{"TABLE", "COMPACTING", "compact", windows, forWindows},
		{"TABLE", "TOTALS", "delete", "SELECT page, COUNT(*) AS total FROM clicks GROUP BY page", " --config cleanup.policy=compact"},
		{"STREAM", "COPIED", "delete", "SELECT * FROM clicks", " --config retention.ms=-1"},
	} {
		n.await(func(done func(error)) {
			topic := metadata.NewTopic{
				Name:        c.name,
				Partitions:  1,
				Replication: -1,
				Config:      []metadata.Config{{Name: "cleanup.policy", Value: c.policy}},
			}
			n.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{topic}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
		})
		n.warns(n.run(fmt.Sprintf("CREATE %s %s AS %s", c.kind, c.name, c.query)).Warnings, "polylog topic alter "+c.name+c.fix)
		n.warns(n.run("FLUSH; DESCRIBE "+c.name+" EXTENDED").Warnings, "polylog topic alter "+c.name+c.fix)
	}
}

// The changes are let through, as if they had passed the guard just before the queries were created.
func TestPartitionsThatChangeAsAQueryStartsMoveNoKey(t *testing.T) {
	const query = " AS SELECT page, SUM(n) AS total FROM clicks GROUP BY page"
	n := startNode(t, plentyOfMemory)
	n.broker.Metadata.GuardPartitions(func(*shard.Topic, bool) error { return nil })
	n.run(fmt.Sprintf(declareClicks, 2) + "; CREATE TABLE sums" + query)
	check(t, n.growTopic("SUMS", 3))
	for i := range 12 {
		n.put("clicks", n.engine.now(), fmt.Sprint("k", i, "=1"))
	}
	n.run("FLUSH")
	equal(t, n.bounds(n.topic("SUMS").Partitions[2]).High, "0")
	n.selects("SELECT COUNT(*) FROM sums", "12")

	scale := func(shards int) {
		stream := n.topic("SHARDED")
		command := &topic.Reshard{UUID: stream.UUID, Next: stream.Lineage().Next(), Steps: stream.Lineage().Scale(shards)}
		n.await(func(done func(error)) {
			n.broker.Metadata.Reshard(nil, command, func(_ *shard.Topic, err error) { done(err) })
		})
	}
	n.createTopic("SHARDED")
	scale(2)
	n.run("CREATE TABLE sharded" + query + "; FLUSH")
	scale(3)
	n.put("clicks", n.engine.now(), "k0=1")
	n.refuses("FLUSH", Invalid, "changed while the query was created")
}

// The source's setting stands in for a clock that was a year ahead when it dated a record. The
// results for a queue always pass through an outbox.
func TestResultsMayBeAheadOfTheClock(t *testing.T) {
	const year = 365 * 24 * 3_600_000
	n := startNode(t, plentyOfMemory)
	n.await(func(done func(error)) {
		config := []metadata.Config{{Name: "message.timestamp.after.max.ms", Value: fmt.Sprint(2 * year)}}
		source := metadata.NewTopic{Name: "clicks", Partitions: 1, Replication: -1, Config: config}
		n.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{source}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	n.await(func(done func(error)) {
		spec := &broker.QueueSpec{Name: "work", Durable: true, Settings: queues.DefaultQueueSettings()}
		n.broker.DeclareQueue(nil, spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	})
	n.run("CREATE STREAM clicks (page STRING KEY, n BIGINT) WITH (KAFKA_TOPIC='clicks', VALUE_FORMAT='DELIMITED')")
	n.run(createSums + "; CREATE STREAM copied WITH (KAFKA_TOPIC='work') AS SELECT * FROM clicks")
	now := n.engine.now()
	n.put("clicks", now+year, "a=1")
	n.put("clicks", now, "a=2")
	n.run("FLUSH")
	n.selects("SELECT total FROM sums", "3")
	n.selects("SELECT n, ROWTIME FROM copied", fmt.Sprint(1, now+year), fmt.Sprint(2, now))

	err := publish(t.Context(), n.broker, n.topic("work"), []record.Record{{Timestamp: now + year, Value: []byte("3")}})
	if !errors.Is(err, broker.ErrInvalidTimestamp) {
		t.Errorf("a client's write ends with %v, want %v", err, broker.ErrInvalidTimestamp)
	}
}
