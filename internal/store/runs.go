package store

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// AddRuns makes an applied entry's records readable. A group must call it in log order, with
// increasing offsets per partition. Runs that share a body must be adjacent in the slice. Runs
// that are already present, as during replay, are ignored. The slice is not retained.
func (s *Store) AddRuns(g record.ShardID, i record.Index, runs []Run) {
	if len(runs) == 0 {
		return
	}
	s.since.runs.Add(int64(len(runs)))
	l := s.Log(g)
	e := l.entry(i)
	if e == nil || e.at.File == 0 {
		panic(fmt.Sprintf("store: runs for entry %d of group %d, which is not in the durable log", i, g))
	}
	if l.runFile == nil || l.runFile.num != uint64(e.at.File) {
		l.runFile = s.files.wal(e.at.File)
	}
	var bytes uint64
	for n := range runs {
		r := memRun{Run: runs[n], e: e}
		if uint64(r.Pos)+uint64(r.Len) > uint64(e.size) || r.Len == 0 {
			panic(fmt.Sprintf("store: run %d-%d of partition %d lies outside of its entry", r.Base, r.Last, r.Partition))
		}
		if shared(runs, n) {
			r.Flags |= segment.Shared
		}
		r.Pos += uint32(e.at.Offset)
		s.partitions.make(r.Partition).add(l.runFile, &r)
		bytes += uint64(r.Len)
	}
	s.stats.RecordBytes.Add(bytes)
}

// shared reports whether a run adjacent to runs[n] points to the same body.
func shared(runs []Run, n int) bool {
	near := runs[max(n-1, 0):min(n+2, len(runs))]
	same := 0
	for i := range near {
		if near[i].Pos == runs[n].Pos {
			same++
		}
	}
	return same > 1
}

// SetLogStart discards the records of one priority of a partition below o, as of entry i of
// group g. Log start offsets only rise. They become durable with the next checkpoint that
// covers i.
func (s *Store) SetLogStart(g record.ShardID, i record.Index, p record.PartitionID, level uint8, o record.Offset) {
	part := s.partitions.make(p)
	part.mu.Lock()
	f := &part.logStart
	if level != AllPriorities {
		f = &part.makeChain(level).logStart
	}
	part.group = g
	raised := f.raise(i, o) && !part.unsaved && !part.drop.dropped
	part.unsaved = part.unsaved || raised
	// If the log start offset is beyond the last stored record, the partition's end moves up to
	// it.
	part.next = max(part.next, part.logStart.now)
	s.since.dead.Add(part.passed())
	part.mu.Unlock()
	if raised {
		s.partitions.toSave(part)
	}
}

// LogStart returns the highest offset that SetLogStart has set for all priorities of a partition, or 0.
func (s *Store) LogStart(p record.PartitionID) record.Offset {
	part := s.partitions.get(p)
	if part == nil {
		return 0
	}
	part.mu.RLock()
	defer part.mu.RUnlock()
	return part.logStart.now
}

// DropPartition deletes a partition, as of entry i of group g. Its id is never reused.
func (s *Store) DropPartition(g record.ShardID, i record.Index, p record.PartitionID) {
	part := s.partitions.make(p)
	part.mu.Lock()
	save := false
	if !part.drop.dropped {
		part.drop = drop{dropped: true, at: i}
		part.group = g
		save = !part.unsaved
		part.unsaved = true
		s.since.dead.Add(part.passed())
	}
	part.mu.Unlock()
	s.partitions.compact(part, false)
	s.partitions.settle(part, false)
	if save {
		s.partitions.toSave(part)
	}
}

// Partitions returns the partitions that the store knows and has not dropped, in no order.
func (s *Store) Partitions() []record.PartitionID {
	s.partitions.mu.RLock()
	ids := slices.Collect(maps.Keys(s.partitions.byID))
	s.partitions.mu.RUnlock()
	return slices.DeleteFunc(ids, func(p record.PartitionID) bool {
		_, _, err := s.Bounds(p)
		return err != nil
	})
}

// Bounds returns the offset of the first record that can be read and the one
// after the last. Errors: ErrNoPartition.
func (s *Store) Bounds(p record.PartitionID) (first, next record.Offset, err error) {
	part := s.partitions.get(p)
	if part == nil {
		return 0, 0, ErrNoPartition
	}
	part.mu.RLock()
	defer part.mu.RUnlock()
	if part.drop.dropped {
		return 0, 0, ErrNoPartition
	}
	return part.start(), part.next, nil
}
