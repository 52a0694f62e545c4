package shard

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/mapped"
)

// filterDeleted removes individually deleted records from the batches that were added to dst
// after the given store.Mark, by a read that began at the given offset. Batches without deleted
// records are unchanged.
func (p *Partition) filterDeleted(dst *Result, holes *topic.Holes, since store.Mark, from record.Offset) error {
	if !holes.Within(from, dst.Next) {
		return nil
	}
	thinning := record.Thinning{Keep: func(r *record.Record) bool { return !holes.Has(r.Offset) }}
	thin := func(batch []byte) ([]byte, error) {
		h, err := record.ParseHeader(batch)
		if err != nil || h.Control() || !holes.Within(h.BaseOffset, h.LastOffset()+1) {
			return nil, err
		}
		thinned, left, changed, err := thinning.Thin(nil, batch)
		switch {
		case err != nil && holes.Skip(h.BaseOffset, 0) <= h.LastOffset():
			return nil, p.Malformed(&h, err)
		case err != nil, changed && left == 0: // all of its records are deleted
			return record.AppendEmpty(nil, batch)
		case !changed:
			return nil, nil
		}
		return thinned, nil
	}
	err := mapped.Guard(func() error { return dst.Replace(since, thin) })
	if err != nil && !errors.Is(err, ErrMalformed) {
		return fmt.Errorf("%w: %w", store.ErrDamaged, err)
	}
	return err
}

// HidesRecords reports whether any record in [from, limit) may be aborted or individually deleted.
func (p *Replica) HidesRecords(from, limit record.Offset) bool {
	return atomicptr.Load(&p.holes).Within(from, limit) || len(p.Aborted(nil, from, limit)) > 0
}

// DeleteEntries deletes single records of a partition for all readers, as a part of the
// entry that is being applied; see topic.Partitions.DeleteEntries.
func (s *Shard) DeleteEntries(now record.LogTime, p *Partition, offsets []record.Offset, highest record.EntryID) {
	s.topics.DeleteEntries(now, p.state, offsets, highest, &s.fx)
}

// SetID sets the last entry id of the log and its topic.Marks; see topic.SetID. Error:
// ErrStale.
func (p *Partition) SetID(client Client, c *topic.SetID, done func(error)) {
	c.Partition = p.id
	p.shard.Member.Proposer().Propose(client, KindTopic, c.AppendTo(nil), func(_ any, err error) { done(err) })
}
