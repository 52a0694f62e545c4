package store

import (
	"math"

	"github.com/polylog-mq/polylog/internal/record"
)

// Missing describes offsets of a partition for which the store has no batch.
type Missing struct {
	// Count is a lower bound of their number. All that were counted are below the offset Below.
	Count int64
	Below record.Offset
}

func (m *Missing) add(count int64, below record.Offset) {
	if count > 0 {
		m.Count, m.Below = m.Count+count, below
	}
}

// Missing counts the offsets in [from, next) that are neither deleted nor evicted, and have no batch.
// Reads skip such offsets, so the caller must know that compaction and settling have left no gap in
// the range. It reads no file, and finds nothing in a partition with several priorities.
func (s *Store) Missing(id record.PartitionID, from, next record.Offset) (m Missing) {
	p := s.partitions.get(id)
	if p == nil {
		return m
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.drop.dropped || len(p.chains) > 1 {
		return m
	}
	c := &chain{}
	if len(p.chains) == 1 {
		c = p.chains[0]
	}
	at := max(from, p.readableFrom(c))
	for i := c.find(at); i < len(c.spans) && max(at, c.spans[i].first) < next; i++ {
		x := &c.spans[i]
		first, end := max(at, x.first), min(x.last+1, next)
		m.add(int64(first-at), first)
		m.add(int64(end-first)-x.mostOffsets(), end)
		at = end
	}
	m.add(int64(next-at), next)
	return m
}

// mostOffsets returns an upper bound of the offsets that a span's batches cover. That is less than its
// width if a rewrite or an import has put the runs on both sides of a gap into one span. The caller
// holds the partition's lock.
func (s *span) mostOffsets() int64 {
	width := int64(s.last-s.first) + 1
	if !s.file.isFinal() || width > math.MaxUint32 { // s.records is not set yet, or has overflowed
		return width
	}
	return int64(s.records)
}
