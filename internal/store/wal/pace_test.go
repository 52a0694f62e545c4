package wal

import (
	"testing"
	"time"
)

func TestStepFollowsTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		latency     time.Duration
		perSecond   int64
		least, most int64
	}{
		"a local SSD":                   {100 * time.Microsecond, 1200e6, stepBytes, stepBytes},
		"a cloud disk":                  {time.Millisecond, 125e6, 2200e3, 2500e3},
		"a disk with a high latency":    {10 * time.Millisecond, 125e6, stepBytes, stepBytes},
		"a disk with a small bandwidth": {time.Millisecond, 10e6, leastStepBytes, leastStepBytes},
	} {
		var p pace
		p.reset(false)
		flush := func(bytes int64) {
			p.flushed(int(bytes), true, 0, c.latency+time.Duration(bytes*int64(time.Second)/c.perSecond))
		}
		flush(100)
		for i := range 100 {
			flush(p.bytes.Load())
			if i == 50 {
				p.flushed(100, true, 0, time.Second) // a stall changes nothing for long
				p.flushed(1<<20, true, 0, time.Second)
			}
		}
		if got := p.bytes.Load(); got < c.least || got > c.most {
			t.Errorf("%s: steps of %d bytes, want %d to %d", name, got, c.least, c.most)
		}
		p.flushed(1<<20, false, 2*smallMemory, 2*smallMemory+stepTime)
		if p.bytes.Load() != stepBytes {
			t.Errorf("%s: steps stay short without small batches", name)
		}
	}
}

// Overlapping commits finish in groups, and each waits for the others, so their own durations mislead.
func TestOverlappingCommitsAreMeasuredTogether(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond, least, most int64
		slow                   bool
	}{
		"a cloud disk":            {125e6, 850e3, 900e3, true},
		"a disk that became fast": {1200e6, stepBytes, stepBytes, false},
	} {
		var p pace
		p.reset(true)
		p.speed = 50e6
		p.flushed(100, true, 0, time.Millisecond)
		each := time.Duration(1 << 20 * int64(time.Second) / c.perSecond)
		for i := range 4000 {
			ended := time.Duration(i/2*2+2) * each
			p.overlapped(1<<20, true, max(0, ended-3*each), ended)
		}
		if got := p.bytes.Load(); got < c.least || got > c.most || p.slow() != c.slow {
			t.Errorf("%s: steps of %d bytes, want %d to %d; slow is %t", name, got, c.least, c.most, p.slow())
		}
	}
}

func TestAStallDoesNotMakeADiskSlow(t *testing.T) {
	var p pace
	p.reset(true)
	for range 3 {
		p.flushed(stepBytes, true, 0, time.Second)
	}
	if p.slow() {
		t.Errorf("%d bytes per second", p.speed)
	}
}

func TestAFlushLeavesOnlyLargeBatches(t *testing.T) {
	var p pace
	p.bytes.Store(1 << 20)
	for _, c := range []struct {
		holds, next int
		full        bool
	}{
		{0, 100 << 20, false},
		{100, 2 << 20, false},
		{900 << 10, 900 << 10, true},
		{2 << 20, 100, false},
		{500 << 10, 500 << 10, false},
		{stepBytes, 100, true},
	} {
		if got := p.full(c.holds, c.next); got != c.full {
			t.Errorf("%d bytes, then %d: full is %t", c.holds, c.next, got)
		}
	}
}
