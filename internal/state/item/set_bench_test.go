package item

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"testing"
)

// fill adds members with random scores to a new set, in commands of the given size.
func fill(tb testing.TB, members, perCommand int) {
	s, random := New(), rand.New(rand.NewPCG(1, 2))
	c := adding(0, make([]Member, perCommand)...)
	c.Key = setKey
	for i := range members {
		c.Operations[0].Members[i%perCommand] = Member{strconv.Itoa(i), random.Float64()}
		if (i+1)%perCommand > 0 {
			continue
		}
		if _, err := s.ApplySet(1, &c); err != nil {
			tb.Fatal(err)
		}
	}
}

// BenchmarkFillSet shows how the cost of a member grows with the size of its set.
func BenchmarkFillSet(b *testing.B) {
	for _, perCommand := range []int{1, 1000} {
		for _, members := range []int{2_000, 20_000, 200_000} {
			b.Run(fmt.Sprintf("%d/by %d", members, perCommand), func(b *testing.B) {
				for b.Loop() {
					fill(b, members, perCommand)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*members), "ns/member")
			})
		}
	}
}

// Each change copies one path of each tree, so the allocated bytes count the work. With a cost of n log n, ten times
// the members take 13 times the bytes.
func TestFillingASetTakesNLogN(t *testing.T) {
	allocated := func(members int) float64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		fill(t, members, 1)
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	if growth := allocated(30_000) / allocated(3_000); growth > 13 {
		t.Errorf("ten times the members take %.1f times the work", growth)
	}
}
