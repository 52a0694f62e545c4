package shard

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file connects a shard to its index of tiered objects (ADR 49). Package broker/tiers
// uploads, evicts and deletes.

// Tiered returns the partition's objects in offset order. They are contiguous, and the first one
// holds the log start offset. The slice is immutable. An object leaves the list only after
// LogStartOffset has passed it, or when the partition is deleted.
func (p *Replica) Tiered() []tier.Object {
	if objects := atomicptr.Load(&p.tiered); objects != nil {
		return *objects
	}
	return nil
}

// TieredEnd returns the offset after the last tiered record, or 0 if no record is tiered.
func (p *Replica) TieredEnd() record.Offset { return tier.End(p.Tiered()) }

// TieredBytes returns the size of the partition's objects.
func (p *Replica) TieredBytes() (bytes int64) {
	objects := p.Tiered()
	for i := range objects {
		bytes += int64(objects[i].Size)
	}
	return bytes
}

// LocalBytes estimates the size of the records on this node's own disk. It reads no file.
func (p *Replica) LocalBytes() int64 {
	start := p.LocalStart()
	if start <= p.LogStartOffset() {
		return p.Size()
	}
	return p.shard.node.Store.LocalBytes(p.id, start, p.HighWatermark())
}

// LocalStart returns the first offset that this node has on its own disk; it is at least
// LogStartOffset. After a snapshot it can exceed TieredEnd until this node has applied more of
// the log. The offsets between the two exist, and a reader must try again.
func (p *Replica) LocalStart() record.Offset {
	return max(p.LogStartOffset(), p.shard.node.Store.LocalStart(p.id))
}

// TierIndex returns the shard's index of objects, for reading. Only the shard's loop may use it.
func (s *Shard) TierIndex() *tier.Index { return s.tiers }

// Partitions returns the shard's partitions, ordered by id. Only the shard's loop may call it.
func (s *Shard) Partitions() []*Partition {
	all := make([]*Partition, 0, len(s.parts))
	for _, id := range slices.Sorted(maps.Keys(s.parts)) {
		all = append(all, s.parts[id])
	}
	return all
}

// Evict removes this node's copy of a partition's records below an offset, which must be the end
// of one of its objects. It never evicts records that are not tiered. Only the shard's loop may
// call it, between entries.
func (s *Shard) Evict(p *Partition, below record.Offset) {
	if !fault.On(fault.EvictBeforeAdd) {
		below = min(below, tier.End(s.tiers.Objects(p.id)))
	}
	s.node.Store.SetLocalStart(s.id, s.Group().Applied(), p.id, below)
}

func (s *Shard) applyTier(e *replica.Entry, payload []byte) error {
	local := s.locals.Command()
	cmd, err := tier.DecodeCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBody, err)
	}
	err = s.tiers.Apply(tier.Entry{Index: e.Index, Now: e.Now}, cmd, s.tierLog)
	if local != nil {
		local.Err = err
	}
	if add, ok := cmd.(*tier.Add); ok {
		s.tiersChanged = append(s.tiersChanged, add.Object.Partition)
	}
	return nil
}

// tierLog implements tier.Logs.
func (s *Shard) tierLog(id record.PartitionID) (tier.Log, bool) {
	st := s.topics.Lookup(id)
	if st == nil {
		return tier.Log{}, false
	}
	return tier.Log{
		Start: st.LogStart(), LastStable: st.LastStable(),
		Compact: st.Settings().Compact, CompactedBelow: st.Compaction().Below,
	}, true
}

// trimTiers releases a partition's objects that end below an offset.
func (s *Shard) trimTiers(e *replica.Entry, id record.PartitionID, below record.Offset) {
	if s.tiers.Trim(tier.Entry{Index: e.Index, Now: e.Now}, id, below) {
		s.tiersChanged = append(s.tiersChanged, id)
	}
}

// publishTiers shows readers the objects that an entry has added or released. The entry's log
// start offsets are published already.
func (s *Shard) publishTiers(e *replica.Entry) {
	for _, id := range s.tiersChanged {
		p := s.parts[id]
		if p == nil {
			continue
		}
		end := p.LastReplica().TieredEnd()
		s.publishObjects(p)
		if (end == 0) != (p.LastReplica().TieredEnd() == 0) {
			s.compact(e.Index, p.state) // tombstones are kept while the partition has objects
		}
		if end < s.node.Store.LocalStart(id) {
			p.waiters.wakeAll() // readers may be waiting for this object; see LocalStart
		}
	}
	s.tiersChanged = s.tiersChanged[:0]
}

func (s *Shard) publishObjects(p *Partition) {
	if objects := s.tiers.Objects(p.id); len(objects) > 0 {
		published := objects // a copy, so that only this path allocates
		atomicptr.Store(&p.tiered, &published)
	} else {
		atomicptr.Store(&p.tiered, nil)
	}
}

// AddedObjects collects the names of the tiered objects that a checkpoint has, or that the log
// after it adds, without applying either. It is not safe for concurrent use.
type AddedObjects map[uint64]bool

// NotePage looks at a page of a shard's checkpoint.
func (a AddedObjects) NotePage(key, value []byte) error {
	if len(key) == 0 || PageKind(key[0]) != KindTier {
		return nil
	}
	x := tier.NewIndex()
	err := x.RestorePage(key[1:], value)
	for _, p := range x.Partitions() {
		for _, o := range x.Objects(p) {
			a[o.Name] = true
		}
	}
	return err
}

// NoteEntry looks at an entry of a shard's log.
func (a AddedObjects) NoteEntry(e *store.Entry) error {
	body, err := replica.EntryBody(e)
	if len(body) == 0 {
		return err
	}
	cmds, err := OpenBody(body)
	for err == nil && cmds.More() {
		var kind Kind
		var payload []byte
		kind, payload, err = cmds.Next()
		if kind == KindTier {
			var cmd tier.Command
			cmd, err = tier.DecodeCommand(payload)
			if add, ok := cmd.(*tier.Add); ok {
				a[add.Object.Name] = true
			}
		}
	}
	return err
}
