package sql

import (
	"fmt"
	"strings"
	"testing"
)

// The topics of the tables are not compacted, so only their queries can lose past rows.
const declareCountable = `SET 'polylog.idle.ms'='86400000';
	CREATE STREAM orders (k STRING KEY, id BIGINT, placed BIGINT) WITH (KAFKA_TOPIC='orders', PARTITIONS=1, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1);
	CREATE STREAM payments (id BIGINT) WITH (KAFKA_TOPIC='payments', PARTITIONS=1, VALUE_FORMAT='DELIMITED', RETENTION_MS=-1);
	CREATE STREAM kept (n INT) WITH (KAFKA_TOPIC='COUNTS', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1); DROP STREAM kept;
	CREATE STREAM kept (n INT) WITH (KAFKA_TOPIC='BEHIND', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1); DROP STREAM kept;`

func TestLookUpsIntoMergedChangesAreReported(t *testing.T) {
	// HAVING leaves the merging to the sink.
	for name, having := range map[string]string{"by the aggregate": "", "by the sink": " HAVING COUNT(*) > 0"} {
		t.Run(name, func(t *testing.T) {
			n := startNode(t, plentyOfMemory)
			n.run(declareCountable)
			n.sell(0, 300)
			n.run("CREATE TABLE counts" + runningCount + "orders GROUP BY id % 7" + having + "; CREATE TABLE behind AS SELECT * FROM counts; FLUSH")
			for _, table := range []string{"counts", "behind"} {
				stream := "with_" + table
				n.warnsOf(joinWithCount(stream, table), "writes COUNTS has merged changes from 1970-01-01T00:00:00.000Z to 1970-01-01T00:04:59.000Z")
				n.run("FLUSH")
				wrong := drain(n.query("SELECT id FROM " + stream + " WHERE n IS NULL OR n <> id / 7 + 1"))
				q := n.writerOf(stream)
				want := fmt.Sprintf("because %d records of the stream are from a time", len(wrong))
				if table == "counts" && !strings.Contains(q.Warning, want) {
					t.Errorf("the warning is %q, want %q", q.Warning, want)
				}
				n.warns([]string{q.Warning}, "the joined table has merged changes")
				n.run("RESUME " + q.ID)
			}

			// Later records are right, and raise nothing, also in a query that reads only those.
			n.run("SET 'auto.offset.reset'='latest'")
			equal(t, n.run(joinWithCount("later", "counts")).Warnings, "[]")
			n.sell(300, 600)
			n.run("FLUSH")
			for _, stream := range []string{"with_counts", "with_behind", "later"} {
				n.selects("SELECT COUNT(*) FROM "+stream+" WHERE id >= 300 AND n = id / 7 + 1", "300")
				equal(t, n.writerOf(stream).Warning, "")
			}
		})
	}
}

func TestTableThatHasMergedNothingRaisesNoWarning(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareCountable + "CREATE TABLE counts" + runningCount + "orders GROUP BY id % 7")
	for id := int64(0); id < 21; id += 7 { // each commit has one change of a key
		n.sell(id, id+7)
		n.run("FLUSH")
	}
	equal(t, n.run(joinWithCount("joined", "counts")).Warnings, "[]")
	n.sell(21, 300)
	n.run("FLUSH")
	n.selects("SELECT COUNT(*) FROM joined WHERE n = id / 7 + 1", "300")
	equal(t, n.writerOf("joined").Warning, "")
}
