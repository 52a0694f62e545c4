package wal

import (
	"sync/atomic"
	"time"
)

// pace bounds the time of a commit, because a small batch waits for the writes in progress and then
// for its own (ADR 15). It turns that time into bytes, by measuring the disk. Shorter commits cost
// bandwidth, so the bound holds only while there are small batches.
type pace struct {
	bytes   atomic.Int64 // see Log.StepBytes
	overlap bool         // commits can overlap, so short ones cost less
	speed   int64        // bytes per second, at most fastDisk
	// latency is about the shortest recent commit; 0 before the first. It falls at once and rises slowly,
	// so that a stall does not change it.
	latency time.Duration
	until   time.Duration // the monotonic time at which the bound ends

	// The bytes of overlapping commits and the time that the disk was busy with them, since they were
	// last measured; and when the latest one finished.
	busyBytes      int
	busy, finished time.Duration
}

func (p *pace) reset(overlap bool) {
	p.overlap, p.speed = overlap, fastDisk
	p.bytes.Store(stepBytes)
}

// slow reports whether the disk needs so long for a full commit that small batches suffer.
func (p *pace) slow() bool { return p.speed < slowDisk }

// flushed adapts the bound to a commit that was written alone. It may have included a small batch. The
// times are monotonic.
func (p *pace) flushed(bytes int, small bool, began, ended time.Duration) {
	if took := ended - began; took > 0 {
		switch {
		case p.latency == 0 || took < p.latency:
			p.latency = took
		case bytes < smallBytes:
			p.latency += min(took-p.latency, p.latency/paceSpan)
		}
		// A commit that is both quick and far from full says little about the bandwidth.
		if bytes >= smallBytes && (took > p.stepTime() || int64(bytes) >= p.bound()/4) {
			p.measure(bytes, took)
		}
	}
	p.adapt(small, ended)
}

// overlapped is like flushed, for a commit that was written beside others. They often finish together,
// so they are measured over a longer time.
func (p *pace) overlapped(bytes int, small bool, began, ended time.Duration) {
	p.busyBytes, p.busy, p.finished = p.busyBytes+bytes, p.busy+ended-max(began, p.finished), ended
	if p.busy >= 2*stepTime {
		p.measure(p.busyBytes, p.busy)
		p.busyBytes, p.busy = 0, 0
	}
	p.adapt(small, ended)
}

func (p *pace) measure(bytes int, took time.Duration) {
	p.speed += (min(int64(float64(bytes)/took.Seconds()), fastDisk) - p.speed) / paceSpan
}

func (p *pace) adapt(small bool, now time.Duration) {
	if small {
		p.until = now + smallMemory
	}
	if now < p.until {
		p.bytes.Store(p.bound())
	} else {
		p.bytes.Store(stepBytes)
	}
}

// stepTime returns how long a commit should take while there are small batches.
func (p *pace) stepTime() time.Duration {
	if p.overlap && p.slow() {
		return max(overlapTime, overlapLatencies*p.latency)
	}
	return max(stepTime, stepLatencies*p.latency)
}

// bound returns the bytes that fit into that time.
func (p *pace) bound() int64 {
	return min(max(int64(float64(p.speed)*p.stepTime().Seconds()), leastStepBytes), stepBytes)
}

// full reports whether a commit that holds some bytes should leave the next batch to the next commit.
func (p *pace) full(holds, next int) bool {
	return holds >= stepBytes || holds >= smallBytes && next >= smallBytes && holds+next/2 > int(p.bytes.Load())
}

// StepBytes returns about how many bytes one commit takes at most, unless a single batch is larger:
// between 256 KiB and 4 MiB.
func (l *Log) StepBytes() int { return int(l.pace.bytes.Load()) }
