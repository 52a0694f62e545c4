package sql

import (
	"fmt"
	"slices"
	"testing"
)

const (
	everyChange  = "SET 'cache.max.bytes.buffering'='0';"
	runningCount = " AS SELECT id % 7 AS c, COUNT(*) AS n FROM "
)

// joinWithCount returns a statement that gives each order the count that a table had for its group then.
func joinWithCount(stream, table string) string {
	return fmt.Sprintf("CREATE STREAM %s WITH (RETENTION_MS=-1) AS SELECT t.c AS c, id, n FROM orders o LEFT JOIN %s t ON o.id %% 7 = t.c;", stream, table)
}

func TestJoinWithAnotherQuerysAggregate(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	// The table's topic is not compacted, so it keeps all past rows.
	n.run("CREATE STREAM kept (n INT) WITH (KAFKA_TOPIC='COUNTS', PARTITIONS=3, VALUE_FORMAT='JSON', RETENTION_MS=-1); DROP STREAM kept")
	n.run(declareShop + everyChange + "CREATE TABLE counts" + runningCount + "orders GROUP BY id % 7")
	equal(t, n.run(joinWithCount("joined", "counts")).Warnings, "[]")
	writer := n.writerOf("counts").ID
	n.run("PAUSE " + writer)
	n.sell(0, 1000)
	n.run("RESUME " + writer + "; FLUSH")
	n.selects("SELECT COUNT(*) FROM joined WHERE n = id / 7 + 1", "1000")
	equal(t, n.writerOf("counts").Warning, "")

	// Rows that are out of order in their source cannot be sorted in. That matters only while a join reads the table.
	n.run("CREATE TABLE unread" + runningCount + "orders GROUP BY id % 7; FLUSH")
	n.sell(0, 1)
	n.run("FLUSH")
	n.warns([]string{n.writerOf("counts").Warning}, "came after later rows of their key")
	equal(t, n.writerOf("unread").Warning, "")
	n.run("RESUME " + writer)
	equal(t, n.writerOf("counts").Warning, "")
}

func TestWarningsOfRowsOutOfTimeOrder(t *testing.T) {
	const unordered = "join a subquery with that query's SELECT"
	n := startNode(t, plentyOfMemory)
	n.run(declareShop + everyChange + repartition +
		"CREATE STREAM copied WITH (RETENTION_MS=-1) AS SELECT * FROM r; CREATE TABLE mixed" + runningCount + "copied GROUP BY id % 7")
	n.warnsOf(joinWithCount("a", "mixed"), unordered)
	n.warnsOf("CREATE TABLE latest AS SELECT id, LATEST_BY_OFFSET(placed) AS v FROM r GROUP BY id", "offsets are not in time order")

	n.run("SET 'polylog.semantics'='legacy'; CREATE TABLE stored" + runningCount + "orders GROUP BY id % 7; UNSET 'polylog.semantics'")
	n.warnsOf(joinWithCount("b", "stored"), unordered)

	// The advice is sufficient.
	n.sell(0, 1000)
	n.run(joinWithCount("c", "(SELECT id % 7 AS c, COUNT(*) AS n FROM copied GROUP BY id % 7)") + "FLUSH")
	n.selects("SELECT COUNT(*) FROM c WHERE n = id / 7 + 1", "1000")
	equal(t, n.writerOf("c").Warning, "")

	// One old row that comes after its successors were joined makes their counts too low.
	n.sell(0, 1)
	n.run("FLUSH")
	n.warns([]string{n.writerOf("c").Warning}, "rows of its subquery came after later rows of the stream")
}

func TestOffsetAggregatesAcrossPartitions(t *testing.T) {
	const ends = "SELECT id % 2 AS odd, EARLIEST_BY_OFFSET(id) AS a, LATEST_BY_OFFSET(id) AS z FROM orders GROUP BY id % 2"
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE STREAM orders (k STRING KEY, id BIGINT, placed BIGINT) WITH (KAFKA_TOPIC='orders', PARTITIONS=8, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1);
		CREATE STREAM payments (id BIGINT) WITH (KAFKA_TOPIC='payments', PARTITIONS=1, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1)`)
	n.sell(0, 1000)
	n.run("CREATE TABLE ends AS " + ends + `; CREATE TABLE sums AS SELECT id % 2 AS odd, COUNT(*) AS n FROM orders GROUP BY id % 2; FLUSH`)
	for _, query := range []string{ends, "SELECT * FROM ends"} {
		equal(t, slices.Sorted(slices.Values(drain(n.query(query)))), "[0 0 998 1 1 999]")
	}
	equal(t, n.writerOf("sums").Plan.Stages[1].InTimeOrder, "false") // it keeps its speed
}

func TestOffsetAggregatesOfKeysThatHaveMoved(t *testing.T) {
	const ends = "SELECT k, EARLIEST_BY_OFFSET(v) AS a, LATEST_BY_OFFSET(v) AS z FROM s GROUP BY k"
	n := startNode(t, plentyOfMemory)
	n.run("CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', PARTITIONS=2, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1)")
	for round, partitions := range []int32{3, 5, 8} {
		check(t, n.growTopic("s", partitions))
		var records []string
		for key := range 60 {
			records = append(records, fmt.Sprint(key, "=", round))
		}
		n.put("s", int64(1000*(round+1)), records...)
	}
	n.run("CREATE TABLE ends AS " + ends + "; FLUSH")
	for _, from := range []string{"ends", "(" + ends + ")"} {
		n.selects("SELECT COUNT(*) FROM "+from+" WHERE a = 0 AND z = 2", "60")
	}
}

func TestStreamThatIsCreatedAgainWarnsOfRepeats(t *testing.T) {
	const create = "CREATE STREAM r AS SELECT * FROM orders PARTITION BY id"
	n := startNode(t, plentyOfMemory)
	n.run(declareShop)
	n.put("orders", n.engine.now(), "a=1,0", "b=2,0")
	equal(t, n.run(create).Warnings, "[]")
	n.run("FLUSH")
	equal(t, n.run("CREATE OR REPLACE"+create[len("CREATE"):]).Warnings, "[]")
	n.refuses("CREATE OR REPLACE STREAM r AS SELECT * FROM payments PARTITION BY id", Invalid, "DELETE TOPIC")
	n.run("DROP STREAM r")
	n.warnsOf(create, "drop the stream with DELETE TOPIC")
	n.run("DROP STREAM r; SET 'auto.offset.reset'='latest'")
	equal(t, n.run(create).Warnings, "[]")
	n.run("DROP STREAM r DELETE TOPIC; SET 'auto.offset.reset'='earliest'")
	equal(t, n.run(create).Warnings, "[]")
	n.run("FLUSH")
	n.selects("SELECT COUNT(*) FROM r", "2")
}
