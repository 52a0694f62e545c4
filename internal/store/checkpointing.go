package store

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// NeedsCheckpoint reports whether the log has grown enough since the last checkpoint, or
// whether a checkpoint would free enough space; on a full disk, any amount is enough. It also
// reports true when compaction is waiting, because compaction processes only checkpointed
// records.
func (s *Store) NeedsCheckpoint() bool {
	if s.since.bytes.Load() >= s.o.CheckpointBytes || s.since.entries.Load() >= checkpointEntries ||
		s.since.runs.Load() >= checkpointRuns || s.since.compact.Load() {
		return true
	}
	dead := s.since.dead.Load()
	return dead >= s.sizing.dead || dead > 0 && s.room() == DiskFull
}

// Checkpoint atomically makes the groups' states (cuts) durable, compacts their Raft logs and
// frees files. It blocks on the disk. It is serialized with other calls of Checkpoint,
// Import.Commit and Bootstrap, and concurrent with everything else. An error that does not wrap
// ErrDead (typically a full disk) changes nothing; the caller must retry with the same cuts, or
// with later cuts that include the same pages.
func (s *Store) Checkpoint(cuts []GroupCut) error {
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if err := s.Err(); err != nil {
		return err
	}
	bytes, entries, dead := s.since.bytes.Load(), s.since.entries.Load(), s.since.dead.Load()
	runs := s.since.runs.Load()
	waited := s.since.compact.Swap(false)
	c, err := s.newCut(cuts, nil)
	if osfs.IsFull(err) && s.dropBallast() {
		c, err = s.newCut(cuts, nil)
	}
	if err == nil {
		err = s.commit(c)
	}
	if err != nil {
		s.since.compact.Store(waited)
		return err
	}
	s.since.bytes.Add(-bytes)
	s.since.entries.Add(-entries)
	s.since.runs.Add(-runs)
	s.since.dead.Add(-dead)
	return nil
}

// cut is a checkpoint in progress.
type cut struct {
	checkpoint.Cut
	groups  map[record.ShardID]checkpoint.Group // group records after this checkpoint
	sealed  []wal.FileInfo
	free    []wal.FileNum // WAL files to recycle
	removed []*file       // files to forget
	// cut.restarts is set if the groups' logs restart from a snapshot.
	restarts bool
}

// pending holds the store's own changes for the next checkpoint. They are kept if a checkpoint
// fails.
type pending struct {
	files      map[checkpoint.FileID]checkpoint.File
	partitions map[record.PartitionID]checkpoint.Partition
	forgotten  []record.PartitionID
	stale      []*segment.Index // index versions that the checkpoint makes obsolete
	// pending.unnamed is set while new index files still need a directory sync. The files may
	// have been written by a failed checkpoint.
	unnamed bool
}

func (p *pending) clear() {
	clear(p.files)
	clear(p.partitions)
	p.forgotten, p.stale = nil, nil
}

// newCut builds a checkpoint and writes the run indexes that it needs. If reset is not nil, the
// groups' logs restart, and recovery ignores their frames before that WAL position.
func (s *Store) newCut(cuts []GroupCut, reset *wal.Position) (*cut, error) {
	c := &cut{groups: maps.Clone(s.durable), restarts: reset != nil}
	for i := range cuts {
		gc, err := s.groupCut(&cuts[i], reset)
		if err != nil {
			return nil, err
		}
		c.Groups = append(c.Groups, gc)
		c.groups[gc.ID] = gc.Group
	}
	active := s.wal.Active() // read before Sealed, so that no file is missed
	c.sealed = s.wal.Sealed()
	c.WALFrom = uint64(c.walFrom(active))
	c.NextSegment = s.nextSegment.Load()
	c.End = s.reached()
	s.settlePartitions(c)
	if err := s.writeIndexes(c); err != nil {
		return nil, err
	}
	s.gather(c)
	return c, nil
}

func (s *Store) groupCut(in *GroupCut, reset *wal.Position) (checkpoint.GroupCut, error) {
	l := s.Log(in.Group)
	old := s.durable[in.Group]
	out := checkpoint.GroupCut{Group: checkpoint.Group{
		ID: in.Group, Applied: in.Applied, Term: in.Term, Conf: in.Conf,
		Compacted: max(in.CompactTo, old.Compacted), CompactedTerm: old.CompactedTerm,
		ResetFile: old.ResetFile, ResetOffset: old.ResetOffset,
	}}
	if in.Applied < old.Applied || in.CompactTo > in.Applied {
		return out, fmt.Errorf("store: cut of group %d at %d, compacted to %d, after one at %d", in.Group, in.Applied, in.CompactTo, old.Applied)
	}
	if old.Dropped() && reset == nil {
		return out, fmt.Errorf("store: cut of group %d, which is dropped", in.Group)
	}
	if reset != nil {
		out.Compacted, out.CompactedTerm = in.Applied, in.Term
		out.ResetFile, out.ResetOffset = uint64(reset.File), reset.Offset
	} else if in.CompactTo > old.Compacted {
		t, err := l.Term(in.CompactTo)
		if err != nil {
			return out, fmt.Errorf("store: cut of group %d compacts to %d: %w", in.Group, in.CompactTo, err)
		}
		out.CompactedTerm = t
	}
	for _, p := range in.Pages {
		out.Pages = append(out.Pages, checkpoint.Page(p))
	}
	return out, nil
}

// reached returns the durable end of the log.
func (s *Store) reached() checkpoint.End {
	at := s.wal.End()
	return checkpoint.End{File: uint64(at.File), Offset: at.Offset}
}

// holdsLog reports whether a sealed file has an entry that a Raft log still needs after this
// checkpoint.
func (c *cut) holdsLog(f *wal.FileInfo) bool {
	for _, m := range f.MaxIndex {
		if g := c.groups[m.Group]; m.Index > g.Compacted && uint64(f.Num) >= g.ResetFile {
			return true
		}
	}
	return false
}

// walFrom returns the first file that recovery must read.
func (c *cut) walFrom(active wal.FileNum) wal.FileNum {
	for i := range c.sealed {
		if c.holdsLog(&c.sealed[i]) && !fault.On(fault.CheckpointAhead) {
			return c.sealed[i].Num
		}
	}
	return active
}

// applied reports whether everything in a sealed file is applied or
// superseded.
func (c *cut) applied(f *wal.FileInfo) bool {
	for _, m := range f.MaxIndex {
		if g := c.groups[m.Group]; m.Index > g.Applied && uint64(f.Num) >= g.ResetFile {
			return false
		}
	}
	return true
}

// writeIndexes writes the index of every WAL file that has runs not yet durably
// indexed. It starts with the newest file, so that each partition's indexed runs form a
// prefix even though apply keeps adding runs.
func (s *Store) writeIndexes(c *cut) error {
	for _, f := range slices.Backward(s.files.all()) {
		if f.level > 0 || f.isFinal() {
			continue
		}
		i, sealed := slices.BinarySearchFunc(c.sealed, wal.FileNum(f.num), func(w wal.FileInfo, n wal.FileNum) int {
			return cmp.Compare(w.Num, n)
		})
		final := sealed && c.applied(&c.sealed[i])
		// Clear the flag first: runs added from now on set it again.
		dirty := f.dirty.Swap(false)
		if f.spans.Load() == 0 || !dirty && !final {
			continue
		}
		if err := s.writeIndex(f, final); err != nil {
			f.dirty.Store(true)
			return fmt.Errorf("preparing a checkpoint: %w", err)
		}
		s.pending.unnamed = true
	}
	if !s.pending.unnamed {
		return nil
	}
	if err := syncDir(s.o.FS, s.segmentDir()); err != nil {
		return err
	}
	s.pending.unnamed = false
	return nil
}

// writeIndex writes the next version of a file's run index.
func (s *Store) writeIndex(f *file, final bool) error {
	info := f.info
	info.Gen++
	path := s.indexPath(info.FileID, info.Gen)
	w, err := segment.CreateIndex(s.o.FS, path, f.level, f.num)
	if err != nil {
		return err
	}
	for _, k := range f.attached() {
		for _, span := range k.p.runsIn(k.level, f) {
			w.Cut()
			for _, runs := range span {
				for i := range runs {
					w.Add(&runs[i].Run)
				}
			}
		}
	}
	done, err := w.Finish(0, 0)
	if err != nil {
		_ = s.o.FS.Remove(path)
		return err
	}
	s.stats.IndexWritten.Add(uint64(done.Size))
	x, _, err := s.reader.Open(path, done.Digest)
	if err != nil {
		return fmt.Errorf("reading back a run index: %w", err)
	}
	info.Digest, info.Final = done.Digest, final
	f.mu.Lock()
	if f.index != nil {
		s.pending.stale = append(s.pending.stale, f.index)
	}
	f.info, f.index = info, x
	f.mu.Unlock()
	s.pending.files[info.FileID] = info
	if final {
		for i := range done.Spans {
			s.partitions.get(done.Spans[i].Partition).indexed(f, &done.Spans[i])
		}
		atomicptr.Store(&f.final, x)
	}
	return nil
}

// runsIn returns the partition's in-memory runs of one priority that lie in file f. The result
// has one element per span: a snapshot of the span's runList.
func (p *partition) runsIn(level uint8, f *file) (found [][][]memRun) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	c := p.chain(level)
	for i := range c.spans {
		if s := &c.spans[i]; s.file == f && s.mem != nil {
			found = append(found, s.mem.snapshot())
		}
	}
	return found
}

// indexed updates a span with its block number and record count from the file's final index.
func (p *partition) indexed(f *file, s *segment.Span) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.chain(s.Priority)
	for i := range c.spans {
		if c.spans[i].file == f && c.spans[i].first == s.First {
			c.spans[i].block, c.spans[i].records = s.Block, uint32(s.Records)
		}
	}
}

// settlePartitions adds log start offsets and partition drops to a checkpoint, if the
// checkpoint covers the entries that set them.
func (s *Store) settlePartitions(c *cut) {
	for _, p := range s.partitions.takeUnsaved() {
		rec, more := p.settle(func(g record.ShardID) record.Index { return c.groups[g].Applied })
		if rec.Dropped || len(rec.LogStarts) > 0 || rec.Cleaned > 0 || rec.LocalStart > 0 {
			s.pending.partitions[p.id] = rec
		}
		if rec.Dropped {
			s.partitions.markDeleted(p)
		}
		if more {
			s.partitions.toSave(p)
			if p.compactionWaits() {
				s.since.compact.Store(true)
			}
		}
	}
}

// gather adds the pending file and partition records to the checkpoint, and lists the files to
// free.
func (s *Store) gather(c *cut) {
	for _, f := range s.files.all() {
		// Remove a file without live spans from the checkpoint once it can get no more runs. A
		// WAL file may still stay on disk for the Raft log.
		if f.spans.Load() == 0 && (f.isFinal() || f.num < c.WALFrom) {
			c.removed = append(c.removed, f)
			c.Removed = append(c.Removed, f.id())
		}
	}
	for id, f := range s.pending.files {
		if !slices.Contains(c.Removed, id) {
			c.Files = append(c.Files, f)
		}
	}
	slices.SortFunc(c.Files, func(a, b checkpoint.File) int {
		return cmp.Or(cmp.Compare(a.Level, b.Level), cmp.Compare(a.Num, b.Num))
	})
	for _, p := range s.pending.partitions {
		c.Partitions = append(c.Partitions, p)
	}
	slices.SortFunc(c.Partitions, func(a, b checkpoint.Partition) int { return cmp.Compare(a.ID, b.ID) })
	c.Forgotten = s.pending.forgotten
	for i := range c.sealed {
		n := c.sealed[i].Num
		f := s.files.get(checkpoint.FileID{Num: uint64(n)})
		if uint64(n) < c.WALFrom && (f == nil || f.spans.Load() == 0 || fault.On(fault.RecycleEarly)) {
			c.free = append(c.free, n)
		}
	}
}

// commit makes a checkpoint durable, then compacts the Raft logs and frees files.
func (s *Store) commit(c *cut) error {
	if err := s.roomFor(&c.Cut); err != nil {
		return err
	}
	n, err := s.db.Commit(&c.Cut)
	if err != nil {
		return s.die(s.explain(err))
	}
	s.stats.CheckpointWritten.Add(uint64(n))
	s.stats.Checkpoints.Add(1)
	s.durableMu.Lock()
	s.durable = c.groups
	s.durableMu.Unlock()
	s.walFrom.Store(c.WALFrom)
	for i := range c.Groups {
		if g := &c.Groups[i]; c.restarts {
			s.Log(g.ID).restart(&g.Group)
		} else {
			s.Log(g.ID).compact(g.Compacted, g.CompactedTerm)
		}
	}
	for _, x := range s.pending.stale {
		_ = s.reader.Remove(x)
	}
	s.pending.clear()
	s.surveyed.Store(false)
	for _, f := range c.removed {
		s.discard(f)
	}
	s.shedRuns()
	if err := s.wal.Free(c.free...); err != nil {
		return s.die(fmt.Errorf("freeing wal files: %w", err))
	}
	s.stats.FilesFreed.Add(uint64(len(c.free)))
	s.forgetDamage()
	s.weigh()
	s.wakeRewriter() // files may have become ready for a rewrite
	return nil
}

// discard forgets a file that the checkpoint no longer lists, and removes its index and
// any level 1 data. Failed removals are left to the next start.
func (s *Store) discard(f *file) {
	s.files.remove(f.id())
	s.pieces.forget(f)
	s.mappings.forget(f)
	f.mu.Lock()
	x := f.index
	f.mu.Unlock()
	if x != nil {
		_ = s.reader.Remove(x)
	}
	s.cache.Drop(f.cached)
	if f.level > 0 {
		_ = s.reader.RemoveData(f.path)
		s.stats.FilesFreed.Add(1)
	}
}

// oldestInMemory returns the oldest WAL file whose runs and records are kept in memory.
// Older runs are looked up in the indexes even if their records are cached, because for
// small batches the runs take as much memory as the records.
func (s *Store) oldestInMemory() wal.FileNum {
	if s.wal == nil { // not open yet
		return 0
	}
	if oldest, ok := s.cache.Tail(); ok && s.room() != DiskFull { // a full disk must be able to rewrite its newest files
		return wal.FileNum(oldest)
	}
	return s.wal.Active()
}

// shedRuns frees the in-memory runs of each WAL file whose index is final and whose records are
// older than Store.oldestInMemory.
func (s *Store) shedRuns() {
	oldest := s.oldestInMemory()
	for _, f := range s.files.all() {
		if f.level > 0 || f.num >= uint64(oldest) || !f.isFinal() {
			continue
		}
		for _, k := range f.attached() {
			k.p.shed(k.level, f)
		}
		f.mu.Lock()
		f.chains = nil
		f.mu.Unlock()
	}
}

func (p *partition) shed(level uint8, f *file) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.chain(level)
	for i := range c.spans {
		if c.spans[i].file == f {
			c.spans[i].mem = nil
		}
	}
}
