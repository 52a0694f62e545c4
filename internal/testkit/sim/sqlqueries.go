package sim

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// sqlQuery is a persistent query whose result does not depend on how its partitions interleave, with
// a direct computation of that result. Its sources are named a and b, and have the columns k (the
// key), g and n, where n is unique.
type sqlQuery struct {
	name string
	// sources and sink are "STREAM" or "TABLE".
	sources    []string
	sink, text string
	// backfill is as in jobPlan.
	backfill int
	// key chooses the key of a record. Without it, one of 30 keys is drawn.
	key func(rng *rand.Rand) int
	// want returns the sink's records as "key=value", in any order. With final, they are only the
	// last record of each key that is not deleted.
	want  func(a, b []sqlRow) []string
	final bool
}

// sqlRow is a record of a source. Its g is "" if it is a tombstone.
type sqlRow struct {
	partition int
	time      int64
	k, g      string
	n         int64
}

// Event time advances by rowInterval with each record, and windows last windowSize, in ms.
const (
	rowInterval = 100
	windowSize  = 5000
)

func sqlQueries() []sqlQuery {
	stream, tables := []string{"STREAM"}, []string{"TABLE", "TABLE"}
	return []sqlQuery{{
		name: "repartition", sources: stream, sink: "STREAM", want: wantRepartitioned,
		text: "SELECT g, n * 2 AS twice FROM a WHERE n % 5 <> 0 PARTITION BY g",
	}, groupedCount(), {
		name: "windows", sources: stream, sink: "TABLE", want: wantWindows,
		text: "SELECT g, COUNT(*) AS total, SUM(n) AS summed FROM a WINDOW TUMBLING (SIZE 5 SECONDS) GROUP BY g EMIT FINAL",
	}, {
		name: "stream-join", sources: []string{"STREAM", "STREAM"}, sink: "STREAM", want: wantPairs,
		text: "SELECT a.k, a.n, b.n FROM a JOIN b WITHIN 5 SECONDS GRACE PERIOD 90 SECONDS ON a.k = b.k",
	}, {
		name: "table-join", sources: tables, sink: "TABLE", final: true, want: wantJoined(func(r sqlRow) string { return r.k }),
		text: "SELECT a.k, a.n, b.n FROM a JOIN b ON a.k = b.k",
	}, {
		name: "foreign-key-join", sources: tables, sink: "TABLE", final: true, want: wantJoined(func(r sqlRow) string { return r.g }),
		text: "SELECT a.k, a.n, b.n FROM a JOIN b ON a.g = b.k",
	}, skewedJoin()}
}

func groupedCount() sqlQuery {
	return sqlQuery{
		name: "count", sources: []string{"STREAM"}, sink: "TABLE", text: "SELECT k, COUNT(*) AS total FROM a GROUP BY k",
		key: func(rng *rand.Rand) int { return rng.IntN(150) },
		want: func(a, _ []sqlRow) (want []string) {
			counts := map[string]int{}
			for _, r := range a {
				counts[r.k]++
				want = append(want, fmt.Sprintf("%s=%d", r.k, counts[r.k]))
			}
			return want
		},
	}
}

func skewedJoin() sqlQuery {
	return sqlQuery{
		name: "skewed-join", sources: []string{"STREAM", "TABLE"}, sink: "STREAM", backfill: 12_000, want: wantLookups,
		text: "SELECT a.k, a.n, b.n FROM a LEFT JOIN b ON a.k = b.k",
		key:  func(rng *rand.Rand) int { return max(rng.IntN(100)-80, 0) },
	}
}

// input implements jobPlan.input. A table's keys move between partitions if only the final rows count.
func (q sqlQuery) input(rng *rand.Rand, source, partition, partitions, n int) record.Record {
	key := rng.IntN(30)
	if q.key != nil {
		key = q.key(rng)
	}
	r := record.Record{Timestamp: int64(n) * rowInterval, Value: fmt.Appendf(nil, "%d,%d", rng.IntN(8), n)}
	if q.sources[source] == "TABLE" {
		if !q.final {
			key += partition - key%partitions
		}
		if rng.IntN(8) == 0 {
			r.Value = nil
		}
	}
	if q.name == "windows" && rng.IntN(10) == 0 { // some of these are late
		r.Timestamp = max(r.Timestamp-rng.Int64N(2*windowSize), 0)
	}
	r.Key = fmt.Append(nil, key)
	return r
}

// verify implements jobPlan.verify.
func (q sqlQuery) verify(topics []topicRecords) error {
	var sources [2][]sqlRow
	for i, t := range topics[:len(q.sources)] {
		for partition, records := range t {
			for _, r := range records {
				row := sqlRow{partition: partition, time: r.Timestamp, k: string(r.Key)}
				_, _ = fmt.Sscan(strings.Replace(string(r.Value), ",", " ", 1), &row.g, &row.n) // a tombstone has neither
				sources[i] = append(sources[i], row)
			}
		}
	}
	got, want := q.results(topics[len(q.sources)]), q.want(sources[0], sources[1])
	slices.Sort(got)
	slices.Sort(want)
	for i := range max(len(got), len(want)) {
		switch {
		case i == len(want) || i < len(got) && got[i] < want[i]:
			return fmt.Errorf("the sink has a surplus row %s (%d rows, want %d)", got[i], len(got), len(want))
		case i == len(got) || got[i] > want[i]:
			return fmt.Errorf("the sink lacks the row %s (%d rows, want %d)", want[i], len(got), len(want))
		}
	}
	return nil
}

// results returns the sink's records in the form of sqlQuery.want.
func (q sqlQuery) results(sink topicRecords) (rows []string) {
	last := map[string]string{}
	for _, r := range slices.Concat(sink...) {
		key := string(r.Key)
		if n := len(key) - 8; n > 0 { // only a window makes a key this long
			key = fmt.Sprintf("%s@%d", key[:n], binary.BigEndian.Uint64(r.Key[n:]))
		}
		rows = append(rows, key+"="+string(r.Value))
		if last[key] = rows[len(rows)-1]; r.Value == nil {
			delete(last, key)
		}
	}
	if q.final {
		return slices.Collect(maps.Values(last))
	}
	return rows
}

func wantRepartitioned(a, _ []sqlRow) (want []string) {
	for _, r := range a {
		if r.n%5 != 0 {
			want = append(want, fmt.Sprintf("%s=%d", r.g, 2*r.n))
		}
	}
	return want
}

// wantWindows leaves out the rows that are late in their partition, and the windows that some
// partition has not passed.
func wantWindows(a, _ []sqlRow) (want []string) {
	type window struct {
		g     string
		start int64
	}
	var streamTimes [3]int64
	counts, sums := map[window]int{}, map[window]int64{}
	for _, r := range a {
		streamTimes[r.partition] = max(streamTimes[r.partition], r.time)
		if w := (window{r.g, r.time - r.time%windowSize}); w.start+windowSize > streamTimes[r.partition] {
			counts[w], sums[w] = counts[w]+1, sums[w]+r.n
		}
	}
	for w, count := range counts {
		if w.start+windowSize <= slices.Min(streamTimes[:]) {
			want = append(want, fmt.Sprintf("%s@%d=%d,%d", w.g, w.start, count, sums[w]))
		}
	}
	return want
}

func wantPairs(a, b []sqlRow) (want []string) {
	for _, left := range a {
		for _, right := range b {
			if left.k == right.k && max(left.time-right.time, right.time-left.time) <= windowSize {
				want = append(want, fmt.Sprintf("%s=%d,%d", left.k, left.n, right.n))
			}
		}
	}
	return want
}

// wantJoined joins the last rows of two tables, the left one's by the given column.
func wantJoined(on func(sqlRow) string) func(a, b []sqlRow) []string {
	current := func(changes []sqlRow) map[string]sqlRow {
		// A key's row is its last record in the partition that has its highest timestamp. The changes are
		// sorted by partition and offset, so the higher partition wins a tie.
		rows := map[string]sqlRow{}
		for _, r := range changes {
			if old, found := rows[r.k]; !found || r.time >= old.time || r.partition == old.partition {
				r.time = max(r.time, old.time)
				rows[r.k] = r
			}
		}
		maps.DeleteFunc(rows, func(_ string, r sqlRow) bool { return r.g == "" })
		return rows
	}
	return func(a, b []sqlRow) (want []string) {
		others := current(b)
		for _, left := range current(a) {
			if right, ok := others[on(left)]; ok {
				want = append(want, fmt.Sprintf("%s=%d,%d", left.k, left.n, right.n))
			}
		}
		return want
	}
}

// wantLookups joins each row of a stream with the table as of the row's timestamp.
func wantLookups(a, b []sqlRow) (want []string) {
	byTime := func(x, y sqlRow) int { return cmp.Compare(x.time, y.time) }
	slices.SortFunc(a, byTime)
	slices.SortFunc(b, byTime)
	table := map[string]string{}
	for _, r := range a {
		for ; len(b) > 0 && b[0].time <= r.time; b = b[1:] {
			if table[b[0].k] = fmt.Sprint(b[0].n); b[0].g == "" {
				delete(table, b[0].k)
			}
		}
		want = append(want, fmt.Sprintf("%s=%d,%s", r.k, r.n, table[r.k]))
	}
	return want
}
