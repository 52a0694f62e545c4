package local

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// The state of running queries outlives an upgrade, so these bytes must never change. They are
// described in docs/format/sql-state.md.
func TestStoredAggregations(t *testing.T) {
	const groups = "SELECT k, COUNT(*) AS n, SUM(DISTINCT v) AS total FROM s "
	for _, q := range [][2]string{
		{"groups", "TABLE o AS " + groups + "GROUP BY k"},
		{"windows", "TABLE o AS " + groups + "WINDOW TUMBLING (SIZE 10 MILLISECONDS, GRACE PERIOD 64 MILLISECONDS) GROUP BY k"},
		{"final-windows", "TABLE o AS " + groups + "WINDOW TUMBLING (SIZE 10 MILLISECONDS) GROUP BY k EMIT FINAL"},
		{"sessions", "TABLE o AS " + groups + "WINDOW SESSION (20 MILLISECONDS) GROUP BY k"},
		{"top-n", "TABLE o AS SELECT k, v FROM s QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) = 1"},
		{"first-rows", "STREAM o AS SELECT k, v FROM s QUALIFY ROW_NUMBER() OVER (PARTITION BY k) <= 5"},
	} {
		s := newTestSandbox(Tuning{MemoryBytes: 1 << 20})
		execute(t, s, "CREATE STREAM s (k STRING KEY, v INT) WITH (kafka_topic='s', value_format='DELIMITED', partitions=1); CREATE "+q[1]+";")
		check(t, s.Produce("s", 0,
			record.Record{Key: []byte("a"), Value: []byte("3"), Timestamp: 5}, record.Record{Key: []byte("a"), Value: []byte("4"), Timestamp: 17}))
		check(t, s.Flush())
		var lines []string
		for w := range s.queries[0].workers {
			if w.changelog != nil {
				check(t, w.changelog.copy.Scan(nil, nil, func(key, value []byte) bool {
					lines = append(lines, fmt.Sprintf("%x=%x", key, value))
					return true
				}))
			}
		}
		script.Section(t, "testdata/aggregations.golden", q[0], strings.Join(lines, "\n")+"\n")
	}
}
