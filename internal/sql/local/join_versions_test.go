package local

import (
	"fmt"
	"math/rand/v2"
	"testing"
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
			if waiting, want = append(waiting, row), append(want, row.value+","+table[row.id]); len(waiting) < 25 {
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
