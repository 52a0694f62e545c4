package wal

import (
	"sync/atomic"
	"time"
)

// pace bounds the time of a flush, because a small batch waits for the write in progress and then
// for its own (ADR 15). It turns that time into bytes, by measuring the flushes. Shorter flushes cost
// bandwidth, so the bound holds only while there are small batches.
type pace struct {
	bytes atomic.Int64 // see Log.StepBytes
	timed int64        // the bytes that fit into the time
	// latency is about the shortest recent flush; 0 before the first. It falls at once and rises slowly,
	// so that a stall does not change it.
	latency time.Duration
	until   time.Duration // the monotonic time at which the bound ends
}

func (p *pace) reset() {
	p.timed = stepBytes
	p.bytes.Store(stepBytes)
}

// flushed adapts the bound to a flush of some bytes, which may have included a small batch. The times
// are monotonic.
func (p *pace) flushed(bytes int, small bool, began, ended time.Duration) {
	if ended > began {
		p.measure(bytes, ended-began)
	}
	if small {
		p.until = ended + smallMemory
	}
	if ended < p.until {
		p.bytes.Store(p.timed)
	} else {
		p.bytes.Store(stepBytes)
	}
}

func (p *pace) measure(bytes int, took time.Duration) {
	switch {
	case p.latency == 0 || took < p.latency:
		p.latency = took
	case bytes < smallBytes:
		p.latency += min(took-p.latency, p.latency/paceSpan)
	}
	target := max(stepTime, stepLatencies*p.latency)
	if bytes < smallBytes || took <= target && int64(bytes) < p.timed/4 {
		return // the flush says little about the bandwidth
	}
	fitting := min(int64(bytes)*int64(target)/int64(took), 2*stepBytes)
	p.timed = min(max(p.timed+(fitting-p.timed)/paceSpan, leastStepBytes), stepBytes)
}

// full reports whether a flush that holds some bytes should leave the next batch to the next flush.
func (p *pace) full(holds, next int) bool {
	return holds >= stepBytes || holds >= smallBytes && next >= smallBytes && holds+next/2 > int(p.bytes.Load())
}

// StepBytes returns about how many bytes one flush takes at most, unless a single batch is larger:
// between 256 KiB and 4 MiB.
func (l *Log) StepBytes() int { return int(l.pace.bytes.Load()) }
