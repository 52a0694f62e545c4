package local

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// The join has read each batch of the table's changes before the stream's rows of the same period
// arrive. The periods add up to many hours, so old versions must be forgotten.
func TestStreamBehindItsTableMatchesAModel(t *testing.T) {
	for seed, tuning := range joinTunings(1) {
		random, s := rand.New(rand.NewPCG(uint64(seed), 5)), joinSandbox(t, tuning, 3)
		execute(t, s, "CREATE STREAM j AS SELECT ls.id, ls.v, rt.v FROM ls LEFT JOIN rt ON ls.id = rt.id;")
		table := map[string]string{}
		for _, id := range []string{"k0", "k1", "k2"} {
			table[id] = "first"
			joinRow{topic: "r", id: id, value: "first"}.produce(t, s, AnyPartition)
		}
		var want, got []string
		var waiting []joinRow
		for i := range int64(400) {
			change := joinRow{topic: "r", id: fmt.Sprint("k", random.IntN(3)), time: i * 120_000}
			if random.IntN(4) > 0 {
				change.value = fmt.Sprint("r", i)
			}
			change.produce(t, s, AnyPartition)
			table[change.id] = change.value
			row := joinRow{topic: "l", id: fmt.Sprint("k", random.IntN(3)), value: fmt.Sprint("l", i), time: change.time + random.Int64N(2)}
			waiting, want = append(waiting, row), append(want, row.value+","+table[row.id])
			if len(waiting) < 25 {
				continue
			}
			check(t, s.Flush())
			for _, row := range waiting {
				row.produce(t, s, random.IntN(3))
			}
			check(t, s.Flush())
			waiting = nil
		}
		for _, r := range sinkRecords(t, s) {
			got = append(got, string(r.Value))
		}
		expectLines(t, tuning, got, want)
		for _, w := range s.queries[0].stages[2] {
			if n := len(storedEntries(t, w)); n > 100 {
				t.Errorf("%+v: a task still has %d entries", tuning, n)
			}
		}
	}
}

// Each partition of the table gets its records at other moments, so the join reads them in any order.
// The reference has read them all at once, in the order of their timestamps.
func TestJoinIgnoresTheOrderOfATablesPartitions(t *testing.T) {
	for _, table := range []string{"rt", "(SELECT id, UCASE(v) AS v FROM rt WHERE v NOT LIKE '%3')"} {
		for seed := range uint64(24) {
			random, tuning := rand.New(rand.NewPCG(seed, 6)), joinTunings(seed)[seed%4]
			var partitions [3][]joinRow
			for i := range int64(30) {
				change := joinRow{topic: "r", id: fmt.Sprint("k", random.IntN(3)), time: 10 + i/2*2}
				if random.IntN(4) > 0 {
					change.value = fmt.Sprint("r", i)
				}
				p := random.IntN(len(partitions))
				partitions[p] = append(partitions[p], change)
			}
			expectLines(t, fmt.Sprint(table, tuning), joinAfterTable(t, tuning, table, partitions, random),
				joinAfterTable(t, Tuning{}, table, partitions, nil))
		}
	}
}

// joinAfterTable writes a table's partitions, and then joins a row for each key and time. With random
// it interleaves the partitions, and flushes after each record.
func joinAfterTable(t *testing.T, tuning Tuning, table string, partitions [3][]joinRow, random *rand.Rand) (results []string) {
	s := joinSandbox(t, tuning, len(partitions)+1)
	id := execute(t, s, "CREATE STREAM j AS SELECT ls.id, ls.v, r.v FROM ls LEFT JOIN "+table+" r ON ls.id = r.id;").QueryID
	for p := 0; len(partitions[0])+len(partitions[1])+len(partitions[2]) > 0; p = (p + 1) % len(partitions) {
		if len(partitions[p]) == 0 || random != nil && random.IntN(1+3*p) > 0 {
			continue
		}
		partitions[p][0].produce(t, s, p)
		partitions[p] = partitions[p][1:]
		if random != nil {
			check(t, s.Flush())
		}
	}
	check(t, s.Flush())
	for time := range int64(42) {
		for _, key := range []string{"k0", "k1", "k2"} {
			joinRow{topic: "l", id: key, value: fmt.Sprint(key, "@", time), time: time}.produce(t, s, 0)
		}
	}
	check(t, s.Flush())
	counters, err := s.Counters(id)
	check(t, err)
	if counters[exec.Late] != 0 {
		t.Errorf("%d records were dropped as late", counters[exec.Late])
	}
	for _, r := range sinkRecords(t, s) {
		results = append(results, string(r.Value))
	}
	return results
}

// Keys move between partitions, and timestamps go back and forth in each. A stream's row must get the
// row that the table's rule gives for the records up to its time.
func TestJoinWithTimestampsInAnyOrderMatchesAModel(t *testing.T) {
	for seed := range uint64(40) {
		random, tuning := rand.New(rand.NewPCG(seed, 7)), joinTunings(seed)[seed%4]
		var partitions [3][]joinRow
		for i := range 30 {
			change := joinRow{topic: "r", id: fmt.Sprint("k", random.IntN(3)), time: random.Int64N(40)}
			if random.IntN(4) > 0 {
				change.value = fmt.Sprint("r", i)
			}
			p := random.IntN(len(partitions))
			partitions[p] = append(partitions[p], change)
		}
		results := joinAfterTable(t, tuning, "rt", partitions, random)
		for time := range int64(42) {
			for key, row := range rowsUpTo(partitions, time) {
				if want := fmt.Sprint(key, "@", time, ",", row.value); !slices.Contains(results, want) {
					t.Fatalf("%+v: the result %s is missing", tuning, want)
				}
			}
		}
	}
}

// rowsUpTo returns each key's row or tombstone among the records that are not later than a time.
func rowsUpTo(partitions [3][]joinRow, time int64) map[string]joinRow {
	rows := map[string]joinRow{}
	for _, records := range partitions {
		last := map[string]joinRow{}
		for _, r := range records {
			if r.time <= time {
				last[r.id] = r
			}
		}
		for key, r := range last {
			if r.time >= rows[key].time {
				rows[key] = r
			}
		}
	}
	return rows
}
