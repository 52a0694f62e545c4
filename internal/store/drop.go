package store

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
)

// Groups returns the groups of the durable checkpoint in ascending order, including the dropped ones.
func (s *Store) Groups() []record.ShardID {
	s.durableMu.RLock()
	defer s.durableMu.RUnlock()
	return slices.Sorted(maps.Keys(s.durable))
}

// Dropped reports whether DropGroup has removed a group, and ReviveGroup has not started it again.
func (s *Store) Dropped(g record.ShardID) bool {
	s.durableMu.RLock()
	defer s.durableMu.RUnlock()
	rec := s.durable[g]
	return rec.Dropped()
}

// DropGroup removes a group's pages, log and hard state, and the records and log start offsets of
// its partitions, in one checkpoint. Only conf remains, which Applied returns with index 0. owns
// reports whether a partition is the group's. Reads of those partitions then fail with
// ErrNoPartition.
//
// The group must have no append in flight, and must not use the store again before ReviveGroup.
// DropGroup blocks on the disk. An error that does not wrap ErrDead changes nothing.
func (s *Store) DropGroup(g record.ShardID, conf []byte, owns func(record.PartitionID) bool) error {
	if err := s.dropGroup(g, conf, s.partitions.ownedBy(g, owns)); err != nil {
		return fmt.Errorf("dropping group %d: %w", g, err)
	}
	// The files become free only now. If this checkpoint fails, the next one frees them.
	_ = s.Checkpoint(nil)
	return s.Err()
}

func (s *Store) dropGroup(g record.ShardID, conf []byte, parts map[record.PartitionID]*partition) error {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if err := s.Err(); err != nil {
		return err
	}
	// A rewrite in progress would install its copies of the records afterwards.
	if s.job != nil {
		s.job.abort()
	}
	s.job, s.cleaning = nil, nil
	c, err := s.newCut(nil, nil)
	if osfs.IsFull(err) && s.dropBallast() {
		c, err = s.newCut(nil, nil)
	}
	if err != nil {
		return err
	}
	rec := checkpoint.Group{ID: g, Conf: conf, ResetFile: checkpoint.DroppedFile}
	c.Groups, c.groups[g] = []checkpoint.GroupCut{{Group: rec}}, rec
	c.forget(parts)
	moved, err := s.moveAway(c, parts)
	if err == nil {
		err = s.commit(c)
	}
	if err != nil {
		return err
	}
	for f, list := range moved {
		f.mu.Lock()
		f.info.Moved = list
		f.mu.Unlock()
	}
	s.Log(g).clear()
	s.since.dead.Add(s.partitions.remove(parts))
	return nil
}

// forget makes the checkpoint delete the records of the given partitions' log start offsets.
func (c *cut) forget(parts map[record.PartitionID]*partition) {
	c.Partitions = slices.DeleteFunc(c.Partitions, func(rec checkpoint.Partition) bool { return parts[rec.ID] != nil })
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		if fault.On(fault.TombstoneOnReturn) {
			c.Partitions = append(c.Partitions, checkpoint.Partition{ID: id, Dropped: true})
			continue
		}
		c.Forgotten = append(c.Forgotten, id)
	}
}

// moveAway makes the checkpoint invalidate every indexed run of the given partitions, and returns
// the changed lists by file. It consults the indexes rather than the partitions: an index also lists
// runs below the log start offset, which would come back to life once that offset is forgotten.
func (s *Store) moveAway(c *cut, parts map[record.PartitionID]*partition) (map[*file][]checkpoint.Moved, error) {
	moved := map[*file][]checkpoint.Moved{}
	for _, f := range s.files.all() {
		if f.index == nil || slices.Contains(c.removed, f) {
			continue
		}
		all, err := s.indexedRanges(f, parts)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 {
			continue
		}
		info := f.info
		others := slices.DeleteFunc(slices.Clone(info.Moved), func(m checkpoint.Moved) bool {
			return parts[m.Partition] != nil
		})
		info.Moved = append(others, all...)
		moved[f] = info.Moved
		c.Files = append(slices.DeleteFunc(c.Files, func(o checkpoint.File) bool { return o.FileID == info.FileID }), info)
	}
	return moved, nil
}

// indexedRanges returns ranges that cover all runs of the given partitions in a file's index. If the
// index is damaged, it assumes that every partition is there. The drop cannot wait for the repair,
// because the group's log and records may be what keeps the file in use.
func (s *Store) indexedRanges(f *file, parts map[record.PartitionID]*partition) (all []checkpoint.Moved, _ error) {
	_, spans, err := s.reader.Open(f.index.Path, f.index.Digest)
	if err != nil {
		err = s.indexError(f, f.index, err)
		if !errors.Is(err, ErrDamaged) {
			return nil, err
		}
		for _, id := range slices.Sorted(maps.Keys(parts)) {
			all = append(all, checkpoint.Moved{Partition: id, Priority: AllPriorities, Below: math.MaxInt64})
		}
		return all, nil
	}
	for i := range spans {
		if parts[spans[i].Partition] != nil {
			all = append(all, checkpoint.Moved{Partition: spans[i].Partition, Priority: spans[i].Priority, Below: math.MaxInt64})
		}
	}
	return slices.Compact(all), nil
}

// ownedBy returns the partitions that a group owns or has changed.
func (t *partitionTable) ownedBy(g record.ShardID, owns func(record.PartitionID) bool) map[record.PartitionID]*partition {
	t.mu.RLock()
	parts := maps.Clone(t.byID)
	for id := range t.deleted {
		parts[id] = t.find(id)
	}
	t.mu.RUnlock()
	maps.DeleteFunc(parts, func(id record.PartitionID, p *partition) bool {
		p.mu.RLock()
		defer p.mu.RUnlock()
		return p.group != g && !owns(id)
	})
	return parts
}

// remove forgets partitions and returns the bytes that they had. Readers that still have one of
// them find it dropped.
func (t *partitionTable) remove(parts map[record.PartitionID]*partition) (bytes int64) {
	for _, p := range parts {
		p.mu.Lock()
		p.drop = drop{dropped: true, durable: true}
		bytes += p.passed()
		p.prune(true)
		p.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range parts {
		if !fault.On(fault.TombstoneOnReturn) {
			delete(t.byID, id)
		}
		delete(t.deleted, id)
		delete(t.compacted, id)
		delete(t.settling, id)
	}
	t.unsaved = slices.DeleteFunc(t.unsaved, func(p *partition) bool { return parts[p.id] == p })
	return bytes
}

// clear makes the log that of a group which was never opened.
func (l *Log) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries, l.compacted, l.compactedTerm, l.hard, l.runFile = nil, 0, 0, HardState{}, nil
}

// ReviveGroup writes the first checkpoint of a new replica, of a group that is dropped or unknown. It
// blocks on the disk, and flushes the WAL itself. An error that does not wrap ErrDead changes nothing.
func (s *Store) ReviveGroup(first GroupCut) error {
	s.cutting.Lock()
	defer s.cutting.Unlock()
	err := s.Err()
	if err == nil && s.Dropped(first.Group) {
		// The active file may hold runs of the old replica. Their mark would also hide the new one's.
		err = s.wal.Seal(s.wal.Active())
	}
	if err != nil {
		return fmt.Errorf("reviving group %d: %w", first.Group, err)
	}
	reset, err := s.markReset(first.Group)
	if err != nil {
		return err
	}
	c, err := s.newCut([]GroupCut{first}, &reset)
	if err != nil {
		return err
	}
	return s.commit(c)
}
