package sql

import (
	"fmt"
	"testing"
)

const joinPages = "SELECT page, n, v FROM clicks LEFT JOIN %s ON page = id"

// startWithPages returns a node with the stream clicks, the table pages, and the table kept, which is not compacted.
func startWithPages(t *testing.T) *node {
	n := startNode(t, plentyOfMemory)
	n.createTopic("kept")
	n.run(fmt.Sprintf(declareClicks, 1) + "; SET 'polylog.join.table.first' = 'false'")
	for _, name := range []string{"pages", "kept"} {
		n.run(fmt.Sprintf("CREATE TABLE %s (id STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='%[1]s', PARTITIONS=1, VALUE_FORMAT='DELIMITED')", name))
	}
	return n
}

func TestAJoinTakesAPartitionsLastRecordUpToItsTime(t *testing.T) {
	n := startWithPages(t)
	start := n.engine.now() - 1000
	for _, time := range []int64{1, 10, 5, 30} {
		n.put("kept", start+time, fmt.Sprint("a=", time))
	}
	for _, time := range []int64{3, 7, 20, 40} {
		n.put("clicks", start+time, fmt.Sprint("a=", time))
	}
	n.run("CREATE STREAM joined AS " + fmt.Sprintf(joinPages, "kept") + "; FLUSH")
	for _, query := range []string{
		fmt.Sprintf(joinPages, "kept"),
		fmt.Sprintf(joinPages, "(SELECT id, SUM(v) AS v FROM kept GROUP BY id) sums"),
		"SELECT * FROM joined",
	} {
		n.selects(query, `"a" 3 1`, `"a" 7 5`, `"a" 20 5`, `"a" 40 30`)
	}
}

func TestAJoinWithPastRowsOfACompactedTableWarns(t *testing.T) {
	const warning = "The topic of PAGES is compacted"
	n, join := startWithPages(t), fmt.Sprintf(joinPages, "pages")
	n.put("pages", n.engine.now(), "a=1")
	n.put("kept", n.engine.now(), "a=1")
	equal(t, n.query(join).Warnings, "[]")

	n.put("clicks", n.engine.now(), "a=1")
	n.warns(n.query(join).Warnings, warning)
	n.warns(n.query(join+" EMIT CHANGES").Warnings, warning)
	n.warns(n.query(fmt.Sprintf(joinPages, "(SELECT id, SUM(v) AS v FROM pages GROUP BY id) sums")).Warnings, warning)
	n.warns(n.run("CREATE STREAM joined AS "+join).Warnings, warning)
	equal(t, n.run("CREATE OR REPLACE STREAM joined AS "+join).Warnings, "[]")
	equal(t, n.query(fmt.Sprintf(joinPages, "kept")).Warnings, "[]")

	n.run("UNSET 'polylog.join.table.first'")
	equal(t, n.query(join).Warnings, "[]")
	equal(t, n.run("SET 'auto.offset.reset' = 'latest'; CREATE STREAM recent AS "+join).Warnings, "[]")
}

func TestAQueryOverHistoryWarnsThatItIgnoresTheGracePeriod(t *testing.T) {
	const (
		sums = "SELECT SUM(n) FROM clicks WINDOW TUMBLING (SIZE 10 SECONDS%s) GROUP BY page"
		join = "SELECT a.n FROM clicks a JOIN (SELECT * FROM clicks) b WITHIN 1 SECOND GRACE PERIOD 0 SECONDS ON a.page = b.page"
	)
	n, withGrace := startWithPages(t), fmt.Sprintf(sums, ", GRACE PERIOD 0 SECONDS")
	n.put("clicks", 1000, "a=3")
	n.put("clicks", 25_000, "a=1")
	n.put("clicks", 7000, "a=4")
	n.selects(withGrace+" ORDER BY SUM(n)", "1", "7")
	for _, query := range []string{withGrace, join} {
		n.warns(n.query(query).Warnings, "GRACE PERIOD has no effect")
		equal(t, n.query(query+" EMIT CHANGES").Warnings, "[]")
	}
	equal(t, n.query(fmt.Sprintf(sums, "")).Warnings, "[]")
}
