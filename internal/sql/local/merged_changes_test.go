package local

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// aggregateDocuments runs the rest of a CREATE TABLE O over the records, and returns the last record of each key.
func aggregateDocuments(t *testing.T, tuning Tuning, buffering, query string, records []record.Record) (map[string]string, exec.Counters) {
	s := newTestSandbox(tuning)
	s.Properties["cache.max.bytes.buffering"] = buffering
	id := execute(t, s, createDocuments+"CREATE TABLE o "+query).QueryID
	check(t, s.Produce("s", 0, records...))
	check(t, s.Flush())
	written, err := s.Records("O", 0, 0)
	check(t, err)
	table := map[string]string{}
	for _, r := range written {
		row := fmt.Sprintf("%s at %d", r.Value, r.Timestamp)
		for name, value := range r.Headers.All() {
			row += fmt.Sprintf(" %s=%s", name, value)
		}
		table[string(r.Key)] = row
	}
	counters, err := s.Counters(id)
	check(t, err)
	return table, counters
}

// A few keys are hot, the others collide in the index of held changes, and groups are sometimes too large to be held.
func TestMergedChangesLeadToTheSameTable(t *testing.T) {
	const query = "AS SELECT k, COUNT(*) AS n, COUNT(DISTINCT doc) AS kinds, LEN(LATEST_BY_OFFSET(doc)) AS bytes FROM s GROUP BY k;"
	rng := rand.New(rand.NewPCG(1, 2))
	records := make([]record.Record, 2000)
	for i := range records {
		keys, bytes := []int{3, 400}[rng.IntN(2)], 1+rng.IntN(9)
		if rng.IntN(100) == 0 {
			bytes = 2000
		}
		records[i] = document(fmt.Sprint(rng.IntN(keys)), rng.Int64N(1000), bytes)
		records[i].Headers.Add("row", fmt.Append(nil, i))
	}
	want, _ := aggregateDocuments(t, Tuning{}, "0", query, records)
	for _, tuning := range []Tuning{{}, {BatchRows: 50, StepsPerCommit: 3, CrashOneIn: 4, MemoryBytes: 1, Seed: 1}} {
		if got, _ := aggregateDocuments(t, tuning, "1000", query, records); len(got) < 300 || !maps.Equal(got, want) {
			t.Errorf("%+v:\ngot  %v\nwant %v", tuning, got, want)
		}
	}
}

// The group's second result cannot be computed, and the third replaces it.
func TestMergedChangesAreNotComputed(t *testing.T) {
	const query = "AS SELECT k, 6 / (COUNT(*) - 2) AS n FROM s GROUP BY k;"
	records := []record.Record{document("a", 1, 1), document("a", 2, 1), document("a", 3, 1)}
	for _, c := range []struct {
		buffering, query string
		failures         int64
	}{
		{"1000", query, 0},
		{"0", query, 1},
		{"1000", "WITH (ON_ERROR='fail') " + query, 1},
	} {
		table, counters := aggregateDocuments(t, Tuning{}, c.buffering, c.query, records)
		if failures := counters[exec.ExpressionFailed]; table["a"] != "6 at 3" || failures != c.failures {
			t.Errorf("%+v: the table is %v after %d failures", c, table, failures)
		}
	}
}
