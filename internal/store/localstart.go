package store

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// ErrNotLocal reports an offset that is at or above a partition's log start offset, but below its
// local log start offset. The record is in object storage.
var ErrNotLocal = errors.New("the records are only in object storage")

// SetLocalStart evicts the records of a partition below o, in all priorities. Entry i of group g,
// or an earlier entry, must say that object storage has them, and o must be the start of a batch.
// Reads below o fail with ErrNotLocal at once, with or without a Hold. The first checkpoint that
// covers i makes the offset durable and frees the space. The offset only rises.
func (s *Store) SetLocalStart(g record.ShardID, i record.Index, p record.PartitionID, o record.Offset) {
	part := s.partitions.make(p)
	part.mu.Lock()
	part.group = g
	save := part.localStart.raise(i, o) && !part.unsaved && !part.drop.dropped
	part.unsaved = part.unsaved || save
	part.next = max(part.next, o)
	s.since.dead.Add(part.passed())
	part.mu.Unlock()
	if save {
		s.partitions.toSave(part)
	}
}

// LocalStart returns a partition's local log start offset, or 0 if it has none. It may be below
// the log start offset.
func (s *Store) LocalStart(p record.PartitionID) record.Offset {
	part := s.partitions.get(p)
	if part == nil {
		return 0
	}
	part.mu.RLock()
	defer part.mu.RUnlock()
	return part.localStart.now
}

// LocalBytes estimates the size of the records in [from, limit) that this node can read. It reads
// no file.
func (s *Store) LocalBytes(p record.PartitionID, from, limit record.Offset) int64 {
	part := s.partitions.get(p)
	if part == nil {
		return 0
	}
	part.mu.RLock()
	defer part.mu.RUnlock()
	var bytes float64
	for _, c := range part.chains {
		low := max(from, part.readableFrom(c))
		for i := c.find(low); i < len(c.spans) && c.spans[i].first < limit; i++ {
			bytes += c.spans[i].share(low, limit)
		}
	}
	return int64(bytes)
}

// readableFrom returns the offset below which a chain's records are deleted or evicted. The caller
// holds p.mu.
func (p *partition) readableFrom(c *chain) record.Offset {
	return max(p.logStart.now, c.logStart.now, p.localStart.now)
}

// keptFrom returns the offset below which a chain's records may be removed from the disk. The
// caller holds p.mu.
func (p *partition) keptFrom(c *chain) record.Offset {
	return max(p.logStart.durable, c.logStart.durable, p.localStart.durable)
}

// checkLocal returns ErrNotLocal if a search of [from, limit) would miss evicted records. A search
// calls it when it has finished, because records may be evicted while it runs.
func (p *partition) checkLocal(from, limit record.Offset, held bool) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if max(from, p.lowest(held)) < min(limit, p.localStart.now) && !p.drop.dropped {
		return ErrNotLocal
	}
	return nil
}

// SetLocalStart says that the snapshot lacks a partition's records below o, which are in object
// storage. Commit raises the local log start offset in the checkpoint that installs the snapshot.
// Otherwise a read would go silently from this node's old records to the imported ones.
func (im *Import) SetLocalStart(p record.PartitionID, o record.Offset) {
	if im.localStarts == nil {
		im.localStarts = map[record.PartitionID]record.Offset{}
	}
	im.localStarts[p] = max(im.localStarts[p], o)
}

// saveLocalStarts adds the import's local log start offsets to a checkpoint. It leaves the store
// unchanged, because the checkpoint may fail.
func (im *Import) saveLocalStarts(c *cut) {
	c.Partitions = slices.DeleteFunc(c.Partitions, func(rec checkpoint.Partition) bool {
		_, replaced := im.localStarts[rec.ID]
		return replaced
	})
	for id, o := range im.localStarts {
		p := im.s.partitions.make(id)
		p.mu.RLock()
		rec := p.saved()
		p.mu.RUnlock()
		rec.LocalStart = max(rec.LocalStart, o)
		c.Partitions = append(c.Partitions, rec)
	}
	slices.SortFunc(c.Partitions, func(a, b checkpoint.Partition) int { return cmp.Compare(a.ID, b.ID) })
}

// raiseLocalStarts applies the import's local log start offsets, which are durable by now.
func (im *Import) raiseLocalStarts() {
	for _, id := range slices.Sorted(maps.Keys(im.localStarts)) {
		p, o := im.s.partitions.make(id), im.localStarts[id]
		p.mu.Lock()
		at := &p.localStart
		at.now, at.saved, at.durable = max(at.now, o), max(at.saved, o), max(at.durable, o)
		p.next = max(p.next, o)
		im.s.since.dead.Add(p.passed())
		p.prune(false)
		p.mu.Unlock()
	}
}
