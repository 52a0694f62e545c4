package report

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/bench/load"
)

// TestGoals has one line for each kind of outcome. A goal is out of reach only if Polylog and
// the bare server both miss it.
func TestGoals(t *testing.T) {
	r := Report{Bare: "bare"}
	for _, line := range []struct {
		name             string
		ours, peer, bare float64 // records a second; 0: not run
	}{
		{"reached", 400, 100, 300}, {"missed", 399, 100, 400}, {"beyond", 260, 100, 399}, {"alone", 260, 100, 0},
	} {
		r.Aim(line.name, AtLeast(Speed, "peer", 4))
		for column, speed := range map[string]float64{"ours": line.ours, "peer": line.peer, "bare": line.bare} {
			if speed > 0 {
				r.Add(line.name, NoLimit, column, Sample{Result: load.Result{Records: int64(speed), Seconds: 1}})
			}
		}
		r.Lines[len(r.Lines)-1].Columns = []string{"ours", "peer", "bare"}
	}
	r.Machine.DirectWriteMBs, r.Machine.LoopbackCopyGBs = 100, 10
	for i, name := range []string{"at the disk's speed", "below it"} {
		r.Aim(name, AtLeast(Speed, "peer", 4))
		for column, bytes := range map[string]int64{"ours": 86e6 - int64(i)*2e6, "peer": 50e6} {
			r.Add(name, DiskWrite, column, Sample{Result: load.Result{Records: bytes / 1000, Bytes: bytes, Seconds: 1}})
		}
		r.Lines[len(r.Lines)-1].Columns = []string{"ours", "peer"}
	}
	var b strings.Builder
	r.goalTable(&b)
	for _, want := range []string{
		"2 of 6 reached, 1 more are beyond",
		"| at the disk's speed | speed, × peer | ≥ 4 | 1.72 | yes: 86 % of the disk's synced speed |",
		"| below it | speed, × peer | ≥ 4 | 1.68 | **no** |",
		"| reached | speed, × peer | ≥ 4 | 4.00 | yes |",
		"| missed | speed, × peer | ≥ 4 | 3.99 | **no**: the bare server has 4.00 |",
		"| beyond | speed, × peer | ≥ 4 | 2.60 | out of reach: the bare server has 3.99 |",
		"| alone | speed, × peer | ≥ 4 | 2.60 | **no** |",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, b.String())
		}
	}
}

func TestMiddle(t *testing.T) {
	if odd, even := middle([]float64{9, 1, 2}), middle([]float64{3, 1}); odd != 2 || even != 2 {
		t.Errorf("the medians are %v and %v, want 2", odd, even)
	}
}

// TestMeansAndOwnGoals checks goals on geometric means, on another line, and on a latency itself.
func TestMeansAndOwnGoals(t *testing.T) {
	r := Report{Mean: &Mean{Lines: []string{"a", "b"}, Goals: []Goal{AtLeast(Efficiency, "peer", 3), AtLeast(Efficiency, "failed", 3)}}}
	add := func(line, column string, cpu float64, p99 int64) {
		r.Add(line, NoLimit, column, Sample{CPUSeconds: cpu, Result: load.Result{Records: 1, Seconds: 1, Latency: load.Latency{P99: p99}}})
	}
	add("a", "ours", 1, 2000)
	add("a", "peer", 2, 0)
	add("a", "failed", 9, 0)
	add("b", "ours", 1, 6000)
	add("b", "peer", 8, 0)
	r.Aim("a", Goal{Figure: P99, AtMost: 5})
	r.Aim("b", Goal{Figure: P99, OverLine: "a", AtMost: 2})
	var b strings.Builder
	r.goalTable(&b)
	for _, want := range []string{
		"2 of 3 reached",
		"| a | p99 | ≤ 5 ms | 2.00 ms | yes |",
		"| b | p99, × a | ≤ 2 | 3.00 | **no** |",
		"| geometric mean | records per CPU second, × peer | ≥ 3 | 4.00 | yes |",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, b.String())
		}
	}
}
