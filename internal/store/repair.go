package store

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// Repair replaces a damaged range with an intact copy of its records. The copy is staged in new
// level 1 files until Commit. It is not safe for concurrent use.
type Repair struct {
	s     *Store
	p     *partition
	bad   DamagedRange
	files *Import
	// The repair replaces the spans in [r.from, r.next). The field r.epoch is the partition's
	// compaction epoch at the time when that range was chosen.
	from, next record.Offset
	epoch      uint64
	// localStart is the partition's local log start offset when Finish was called. The copy may
	// lack the records below it.
	localStart record.Offset
}

// NewRepair starts the repair of a range. It returns nil if the range no longer exists, or if
// it can still grow because it lies in the active WAL file (see RetireDamaged).
func (s *Store) NewRepair(bad DamagedRange) *Repair {
	if bad.file.level == 0 && wal.FileNum(bad.file.num) >= s.wal.Active() {
		return nil
	}
	x, ok := s.spanOf(bad)
	if !ok {
		return nil
	}
	r := &Repair{s: s, p: s.partitions.get(bad.Partition), bad: bad}
	r.begin(x.first, x.last+1)
	return r
}

func (r *Repair) begin(from, next record.Offset) {
	r.from, r.next, r.epoch = from, next, r.s.CompactionEpoch(r.p.id)
	r.files = &Import{s: r.s, next: map[record.PartitionID]record.Offset{r.p.id: from}}
}

// Range returns the offsets [from, next) whose records are to be added.
func (r *Repair) Range() (from, next record.Offset) { return r.from, r.next }

// Widen discards the records added so far, and extends the range to all offsets that compaction
// may have touched. A compacted partition needs this before it takes records from another
// member: members compact independently, so a mix of two copies could hold a key's old value
// without the tombstone that deleted it.
func (r *Repair) Widen() {
	r.files.Abort()
	r.p.mu.RLock()
	next := r.p.next
	spans := r.p.chain(r.bad.Priority).spans
	for i := len(spans) - 1; i >= 0 && spans[i].file.level == 0 && spans[i].file != r.bad.file; i-- {
		next = spans[i].first
	}
	r.p.mu.RUnlock()
	r.begin(0, next)
}

// CompactionEpoch returns 0 for a partition that is not compacted. Otherwise the result changes
// whenever tombstones or commit markers may have been removed, so reads within one epoch are
// consistent with each other. It may wait for a checkpoint.
func (s *Store) CompactionEpoch(id record.PartitionID) uint64 {
	p := s.partitions.get(id)
	if p == nil {
		return 0
	}
	s.cutting.Lock() // a compaction changes spans and epoch under this lock
	defer s.cutting.Unlock()
	return s.compactionEpoch(p)
}

func (s *Store) compactionEpoch(p *partition) uint64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.compaction.now == nil && p.compaction.cleaned == 0 {
		return 0
	}
	return 1<<63 | (s.opened + p.compaction.purges)
}

// Add is Import.Add for a run within the range. Runs of other priorities are ignored.
func (r *Repair) Add(run Run, data []byte) error {
	if run.Priority != r.bad.Priority {
		return nil
	}
	if run.Partition != r.p.id || run.Last >= r.next {
		return fmt.Errorf("repairing partition %d below offset %d: run %s: %w", r.p.id, r.next, run.String(), ErrConflict)
	}
	return r.files.Add(run, data)
}

// Finish syncs the added records and frees the write buffers. Add must not be called
// afterwards.
func (r *Repair) Finish() error {
	r.localStart = r.s.LocalStart(r.p.id)
	if r.files.out != nil {
		if err := r.files.finishFile(); err != nil {
			return err
		}
	}
	return syncDir(r.s.o.FS, r.s.segmentDir())
}

// NeedsCheckpoint reports whether Commit must wait for a checkpoint, because the copy leaves out
// records whose eviction is not durable yet. No replay repeats an eviction, so a crash would leave
// a gap.
func (r *Repair) NeedsCheckpoint() bool {
	r.p.mu.RLock()
	defer r.p.mu.RUnlock()
	return r.p.localStart.saved < r.localStart
}

// Commit makes readers use the added records; the next checkpoint makes that durable. Finish
// must have been called. The copy may lack records that the source member had deleted,
// compacted or settled, so the group's durable checkpoint must cover every entry that the
// source had applied. ErrConflict means that the range has changed during the repair: abort,
// and start over.
func (r *Repair) Commit() error {
	s := r.s
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	s.cutting.Lock()
	defer s.cutting.Unlock()
	x, ok := s.spanOf(r.bad)
	if !ok || x.first < r.from || x.last >= r.next || r.straddled() || s.compactionEpoch(r.p) != r.epoch || r.NeedsCheckpoint() {
		return ErrConflict
	}
	// Abort any rewrite or compaction in progress, which would later reinstall the spans that
	// it has copied and undo the repair.
	if s.job != nil {
		s.job.abort()
	}
	s.job, s.cleaning = nil, nil
	for _, d := range r.files.done {
		s.pending.files[d.file.id()] = d.file.info
	}
	s.exchange(chainKey{r.p, r.bad.Priority}, r.from, r.next, r.files.done)
	r.files.ended = true
	s.compactAgain(r.p)
	s.weigh()
	s.wakeRewriter()
	return nil
}

// straddled reports whether a span lies on both sides of the range's start or end, as after
// a compaction or a rewrite. Replacing that span would drop its records outside the range.
func (r *Repair) straddled() bool {
	r.p.mu.RLock()
	defer r.p.mu.RUnlock()
	c := r.p.chain(r.bad.Priority)
	crosses := func(edge record.Offset) bool {
		i := c.find(edge)
		return i < len(c.spans) && c.spans[i].first < edge
	}
	return crosses(r.from) || crosses(r.next)
}

// compactAgain schedules a repaired partition for compaction from its start, since the source
// of the copy may have compacted less; s.cutting is held.
func (s *Store) compactAgain(p *partition) {
	p.mu.Lock()
	c := &p.compaction
	c.purges++
	// Restart at offset 1, because a checkpoint does not record the value 0. That is
	// equivalent: the record at offset 0 cannot supersede any other.
	c.cleaned, c.broken = min(c.cleaned, 1), false
	save := c.cleaned > 0 && !p.unsaved && !p.drop.dropped
	p.unsaved = p.unsaved || save
	p.mu.Unlock()
	if save {
		s.partitions.toSave(p)
	}
}

// Abort removes the added records. It does nothing after Commit.
func (r *Repair) Abort() { r.files.Abort() }
