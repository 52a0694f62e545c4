package topic

import (
	"cmp"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Compaction keeps the last record of each key. As with retention, Tick decides which offset
// range may be compacted, from the log and log time alone, so all replicas agree. Each
// replica's store then rewrites its own files (docs/adr/0011-log-compaction.md).

// Compaction says how far a partition may be compacted. Both offsets only grow.
type Compaction struct {
	// Below is the dirty point: records at or above it are not compacted. It is never above the
	// last stable offset or inside the active segment, and records younger than
	// min.compaction.lag.ms lie above it.
	Below record.Offset
	// Overdue is the offset below which records are older than max.compaction.lag.ms. They must
	// be compacted however few they are. Overdue <= Below.
	Overdue record.Offset
	// At is the log time at which the two offsets were last changed.
	At record.LogTime
}

// Compaction returns the latest compaction bounds, even if the topic is no longer compacted.
func (p *Partition) Compaction() Compaction { return p.compaction }

// compactable returns how far p may be compacted at the given log time, and the time at which
// that bound will next advance without an append. That time is the constant never if only an
// append can advance the bound.
func (p *Partition) compactable(now record.LogTime) (c Compaction, next record.LogTime) {
	c, next = p.compaction, never
	set := p.topic.settings
	if !set.Compact {
		return c, never
	}
	stable := p.LastStable()
	for i := p.segmentAfter(c.Below); i < len(p.sealed) && c.Below < stable; i++ {
		g := &p.sealed[i]
		if at := later(g.stamp, set.MinCompactionLagMs); at > now {
			next = at
			break
		}
		c.Below = min(p.endOf(i), stable)
	}
	for i := p.segmentAfter(c.Overdue); i < len(p.sealed) && p.sealed[i].base < c.Below; i++ {
		if at := later(p.sealed[i].first, set.MaxCompactionLagMs); at >= now {
			next = min(next, at)
			break
		}
		c.Overdue = min(p.endOf(i), c.Below)
	}
	return c, next
}

// segmentAfter returns the first sealed segment that ends above o.
func (p *Partition) segmentAfter(o record.Offset) int {
	i, _ := slices.BinarySearchFunc(p.sealed, o, func(g segment, o record.Offset) int { return cmp.Compare(g.base, o) })
	// Segment i begins at or above o; the one before may reach beyond it.
	if i > 0 && p.endOf(i-1) > o {
		i--
	}
	return i
}

// later adds two non-negative times. It returns the constant never if the sum would overflow.
func later(at, ms int64) record.LogTime {
	if ms > math.MaxInt64-at {
		return never
	}
	return record.LogTime(at + ms)
}

// compact updates p's compaction bounds for the current log time.
func (s *Partitions) compact(now record.LogTime, p *Partition, fx *Effects) {
	c, _ := p.compactable(now)
	if c == p.compaction {
		return
	}
	c.At = now
	p.compaction = c
	fx.Compactions = append(fx.Compactions, p)
}
