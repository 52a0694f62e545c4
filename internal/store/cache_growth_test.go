package store

import (
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// The cache grows with the time that producers leave, and hardly at all while they wait for the disk or the processors.
func TestGrowthPace(t *testing.T) {
	const cheap, expensive = 160 * time.Microsecond, 10 * time.Millisecond // for one chunk
	for _, c := range []struct {
		name        string
		work, every time.Duration // duration of a step, and the least interval between steps
		spareCPUs   float64       // that are idle without the growth
		flushBytes  uint64
		want        float64 // share of the time that the growth takes
	}{
		{"huge pages at 200 MB/s, on a busy machine", cheap, 20 * time.Millisecond, 0, 64 << 10, 0.008},
		{"pages that a hypervisor must back, on a busy machine", expensive, expensive, 0, 64 << 10, leastGrowthShare},
		{"the same with most of a processor to spare", expensive, expensive, 0.75, 64 << 10, 0.5},
		{"the same on an idle machine", expensive, expensive, 7, 64 << 10, 1},
		{"the same while producers wait for the disk", expensive, expensive, 7, 1 << 20, leastGrowthShare},
	} {
		var counters loadCounters
		pace, now, worked := growthPace{read: func() loadCounters { return counters }}, time.Hour, time.Duration(0)
		pass := func(d time.Duration, growing float64) {
			now += d
			counters.idleCPU += time.Duration(max(c.spareCPUs-growing, 0) * float64(d))
			counters.appended, counters.flushes = counters.appended+c.flushBytes, counters.flushes+1
		}
		for now < time.Hour+time.Minute {
			if wait := pace.wait(now); wait > 0 {
				pass(wait, 0)
				continue
			}
			pass(c.work, min(c.spareCPUs, 1))
			pace.worked(c.work)
			worked += c.work
			pass(c.every-c.work, 0)
		}
		if got := float64(worked) / float64(time.Minute); math.Abs(got-c.want) > c.want/2 || c.want == 1 && got < 0.95 {
			t.Errorf("%s: the growth takes %.3f of the time, want %.3f", c.name, got, c.want)
		}
	}
}

// A backlog stays in memory for a replay that comes long after the producers have stopped, but not forever.
func TestBacklogOutlastsAPause(t *testing.T) {
	const tail = 256 << 10
	c := clock.NewVirtual(time.Unix(0, 0))
	x := openSimple(t, Options{FS: vfs.NewMem(), Clock: c, TailBytes: tail})
	defer x.s.Close()
	x.s.SetCache(64 * tail)
	x.s.cacheLast(32 * tail)
	for i := range 40 {
		x.put(1, 50<<10, int64(i+1), 1)
	}
	c.Advance(backlogIdleTimeout / 2)
	if cached := x.s.Cached(); cached < 40*50<<10 {
		t.Errorf("%d bytes are in memory after a pause", cached)
	}
	c.Advance(backlogIdleTimeout)
	if cached := x.s.Cached(); cached != 0 {
		t.Errorf("%d bytes stay in memory", cached)
	}
}
