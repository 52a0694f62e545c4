package local

import (
	"fmt"
	"testing"
)

// The highest row is deleted, which is the costliest change. The group's state is never read or written whole.
func TestExtremesOfALargeGroup(t *testing.T) {
	const rows, depth = 1 << 12, 12
	s := joinSandbox(t, Tuning{MemoryBytes: 64 << 20}, 1)
	execute(t, s, "CREATE TABLE j AS SELECT ref, MIN(v), MAX(v) FROM lt GROUP BY ref;")
	for i := range rows {
		joinRow{topic: "l", id: fmt.Sprint(i), value: fmt.Sprintf("v%04d", i), ref: "g"}.produce(t, s, 0)
	}
	check(t, s.Flush())
	aggregate := s.queries[0].stages[2][0]
	before := aggregate.changelog.end
	joinRow{topic: "l", id: fmt.Sprint(rows - 1)}.produce(t, s, 0)
	check(t, s.Flush())
	expectLines(t, "the group", sinkTable(t, s), []string{fmt.Sprintf("g,v0000,v%04d", rows-2)})
	if changed := aggregate.changelog.end - before; changed > 5*depth {
		t.Errorf("one deletion has changed %d keys", changed)
	}
	for _, entry := range storedEntries(t, aggregate) {
		if len(entry) > 200 {
			t.Fatalf("an entry has %d bytes", len(entry)/2)
		}
	}
}
