package sql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/sql/exec"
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
				WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 SECOND) GROUP BY page`)
			equal(t, created.Warnings, "[]")
			for _, r := range c.clicks {
				if r.time < 0 {
					r.time = n.engine.now() - r.time
				}
				n.putIn("clicks", r.partition, r.time, r.page, []byte("1"))
				n.run("FLUSH")
			}
			partition := n.topic("COUNTS").Partitions[0]
			for partition.LogStartOffset() == 0 {
				check(t, n.engine.sleep(t.Context(), retryInterval))
			}
			n.selects("SELECT page FROM counts", `"a"`, `"b"`)
		})
	}
}

func TestSinksThatLoseResultsCauseAWarning(t *testing.T) {
	const (
		windows    = "SELECT page, COUNT(*) AS total FROM clicks WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 1 HOUR) GROUP BY page"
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

	for _, c := range []struct{ kind, name, policy, query, fix string }{
		{"TABLE", "DELETING", "delete", windows, forWindows},
		{"TABLE", "MIXED", "compact,delete", windows, forWindows},
		{"TABLE", "COMPACTING", "compact", windows, forWindows},
		{"TABLE", "TOTALS", "delete", "SELECT page, COUNT(*) AS total FROM clicks GROUP BY page", " --config cleanup.policy=compact"},
		{"STREAM", "COPIED", "delete", "SELECT * FROM clicks", " --config retention.ms=-1"},
	} {
		n.await(func(done func(error)) {
			topic := metadata.NewTopic{Name: c.name, Partitions: 1, Replication: -1, Config: []metadata.Config{{Name: "cleanup.policy", Value: c.policy}}}
			n.broker.Metadata.CreateTopics(nil, []metadata.NewTopic{topic}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
		})
		n.warns(n.run(fmt.Sprintf("CREATE %s %s AS %s", c.kind, c.name, c.query)).Warnings, "polylog topic alter "+c.name+c.fix)
		n.warns(n.run("FLUSH; DESCRIBE "+c.name+" EXTENDED").Warnings, "polylog topic alter "+c.name+c.fix)
	}
}

func TestATablesKeysMustStayInTheirPartitions(t *testing.T) {
	for _, window := range []string{"", "WINDOW TUMBLING (SIZE 1 HOUR)"} {
		n := startNode(t, plentyOfMemory)
		n.run(fmt.Sprintf(declareClicks, 2))
		for i := range 12 {
			n.put("clicks", n.engine.now(), fmt.Sprint("k", i, "=1"))
		}
		create := func(factor int) string {
			return fmt.Sprintf("CREATE TABLE sums AS SELECT page, SUM(n * %d) AS total FROM clicks %s GROUP BY page", factor, window)
		}
		n.run(create(1) + "; FLUSH; DROP TABLE sums")
		equal(t, n.run(create(10)).Warnings, "[]")
		n.run("FLUSH; DROP TABLE sums")
		check(t, n.growTopic("SUMS", 3))
		n.refuses(create(100), Invalid, "choose another KAFKA_TOPIC, or first delete the topic")
		check(t, n.engine.deleteLog(nil, n.topic("SUMS")))
		n.run(create(100) + "; FLUSH")
		n.selects("SELECT COUNT(*), SUM(total) FROM sums", "12 1200")
	}
}
