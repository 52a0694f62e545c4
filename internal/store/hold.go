package store

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Hold keeps a partition's records readable after the log start offset has passed them; see
// Result.Held. It does not protect them from compaction or from DropPartition, and does not
// survive a restart. Its methods are safe for concurrent use.
type Hold struct {
	store *Store
	id    record.PartitionID
	part  *partition // nil if the store had no such partition
	from  record.Offset
}

// Hold keeps the records from an offset on, as far as they still exist. Their files, and those of
// all later records, cannot be freed until the caller calls Release.
func (s *Store) Hold(p record.PartitionID, from record.Offset) *Hold {
	h := &Hold{store: s, id: p, part: s.partitions.get(p), from: from}
	if h.part != nil {
		h.part.mu.Lock()
		h.part.holds = append(h.part.holds, h)
		h.part.mu.Unlock()
	}
	return h
}

// Release ends the hold. It may be called more than once.
func (h *Hold) Release() {
	p := h.part
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.holds, h); i >= 0 {
		p.holds = slices.Delete(p.holds, i, i+1)
	}
	if p.logStart.durable < p.logStart.saved { // another checkpoint can free what was held
		h.store.since.dead.Add(p.passed())
	}
}

// FindID is like Store.FindID, but also searches the held records.
func (h *Hold) FindID(from, limit record.Offset, id record.EntryID) (record.Offset, error) {
	return h.store.searchID(h.id, from, limit, id, true)
}

// heldFrom returns the lowest offset that a hold keeps, or the largest offset if there is no
// hold. The caller holds p.mu.
func (p *partition) heldFrom() record.Offset {
	low := record.Offset(math.MaxInt64)
	for _, h := range p.holds {
		low = min(low, h.from)
	}
	return low
}

// lowest returns the lowest offset that a reader with or without a hold may read. The caller
// holds p.mu.
func (p *partition) lowest(held bool) record.Offset {
	if held {
		return p.logStart.durable
	}
	return p.logStart.now
}
