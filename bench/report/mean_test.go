package report

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/bench/load"
)

func TestMiddle(t *testing.T) {
	if odd, even := middle([]float64{9, 1, 2}), middle([]float64{3, 1}); odd != 2 || even != 2 {
		t.Errorf("the medians are %v and %v, want 2", odd, even)
	}
}

// TestGeometricMeans checks that a peer has a mean only if it has figures on every line.
func TestGeometricMeans(t *testing.T) {
	r := Report{Mean: &Mean{Lines: []string{"a", "b"}}}
	add := func(line, column string, cpu float64) {
		r.Add(line, NoLimit, column, Sample{CPUSeconds: cpu, Result: load.Result{Records: 1, Seconds: 1}})
	}
	add("a", "ours", 1)
	add("a", "peer", 2)
	add("a", "failed", 9)
	add("b", "ours", 1)
	add("b", "peer", 8)
	var b strings.Builder
	r.meanTable(&b)
	for _, want := range []string{"| × peer | 4.00 | 1.00 | - |", "| × failed | - | - | - |"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, b.String())
		}
	}
}
