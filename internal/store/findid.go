package store

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// FindID returns the offset of the first record in [from, limit) whose entry id is at least id,
// or limit if all ids are smaller. It is a binary search that may read indexes from disk, but
// no records. Errors: ErrNoPartition, and ErrNotLocal if a part of the range is evicted.
func (s *Store) FindID(p record.PartitionID, from, limit record.Offset, id record.EntryID) (record.Offset, error) {
	return s.searchID(p, from, limit, id, false)
}

func (s *Store) searchID(p record.PartitionID, from, limit record.Offset, id record.EntryID, held bool) (record.Offset, error) {
	part := s.partitions.get(p)
	if part == nil {
		return 0, ErrNoPartition
	}
	for range maxRetries {
		o, err := s.findID(part, from, limit, id, held)
		if err := part.checkLocal(from, limit, held); err != nil {
			return 0, err
		}
		if !errors.Is(err, errGone) {
			return o, err
		}
	}
	return 0, fmt.Errorf("searching partition %d for entry %d-%d: %w too often", p, uint64(id.Time), id.Seq, errGone)
}

func (s *Store) findID(p *partition, from, limit record.Offset, id record.EntryID, held bool) (record.Offset, error) {
	p.mu.RLock()
	dropped := p.drop.dropped
	from, limit = max(from, p.lowest(held)), min(limit, p.next)
	evicted := from < min(limit, p.localStart.now)
	p.mu.RUnlock()
	if dropped {
		return 0, ErrNoPartition
	}
	if evicted {
		return 0, ErrNotLocal
	}
	var it runIter
	defer it.release()
	// Probe the end first: most callers are tailing.
	for at := limit - 1; from < limit; at = from + (limit-from)/2 {
		it.drop()
		it.reset(s, p, 0, at)
		r, err := it.head(1)
		if err != nil {
			return 0, err
		}
		switch {
		case r == nil || r.Base >= limit:
			limit = at
		case r.FirstID.Compare(id) >= 0:
			limit = min(r.Base, at) // no records lie between at and r.Base
		case r.IDOf(r.Last).Compare(id) < 0:
			from = min(max(from, r.Last+1), limit)
		default:
			return min(max(r.Base+record.Offset(id.Seq-r.FirstID.Seq), from), limit), nil
		}
	}
	return from, nil
}
