package stats

import (
	"testing"
)

func TestSizeClasses(t *testing.T) {
	var all Set
	for _, size := range []int{0, 100, 101, 1_000, 10_001, 100_000_001} {
		all.Receive(size)
	}
	var c Counts
	c.Add(&all)
	if want := [9]int64{2, 2, 0, 1, 0, 0, 0, 0, 1}; c.Sizes != want || c.Received != 6 {
		t.Errorf("%d messages by size: %v, want 6: %v", c.Received, c.Sizes, want)
	}
}
