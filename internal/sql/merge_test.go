package sql

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func TestPushQueryMergesChanges(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run("CREATE STREAM s (k STRING, at BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='at')")
	n.produce("s", `{"k":"a","at":1}`, `{"k":"a","at":2}`, `{"k":"b","at":3}`, `{"k":"a","at":1000}`)
	const counts = "SELECT k, COUNT(*) FROM s GROUP BY k EMIT CHANGES LIMIT 2"
	delete(n.Properties, "cache.max.bytes.buffering")
	n.selects(counts, `"a" 1`, `"a" 2`)
	n.run("SET 'cache.max.bytes.buffering'='1'")
	n.selects(counts, `"a" 1`, `"a" 2`)
	n.run("SET 'cache.max.bytes.buffering'='10000000'")
	n.selects(counts, `"b" 1`, `"a" 3`)
	n.selects("SELECT COUNT(*) FROM s EMIT CHANGES LIMIT 1", "4")
	n.selects("SELECT COUNT(*) FROM s WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY k EMIT CHANGES LIMIT 3", "2", "1", "1")
	n.selects("SELECT k FROM s EMIT CHANGES LIMIT 2", `"a"`, `"a"`)
}

func TestMergedChangesAreSentInTime(t *testing.T) {
	var sent []bool
	m := &merger{limit: exec.NoRowLimit(), maxBytes: maxMergeBytes, send: func(row exec.Row) { sent = append(sent, row.Tombstone) }}
	key, idle, busy := []types.Value{{Int: 1}}, local.Status{WakeAt: exec.Never}, local.Status{More: true}
	m.add(exec.Row{Key: key})
	equal(t, m.afterStep(idle, 1000).WakeAt, "1100")
	m.add(exec.Row{Key: key, Tombstone: true})
	m.afterStep(busy, 2999)
	equal(t, sent, "[]")
	m.afterStep(busy, 3000)
	equal(t, []any{sent, m.bytes}, "[[true] 0]")
}
