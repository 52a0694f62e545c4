package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// ErrConflict reports that a partition received records during the import, which must
// be restarted.
var ErrConflict = errors.New("the import overlaps with records that came meanwhile")

// Import installs a snapshot of a group: the group's state pages, and those of its records that
// this node lacks. Both are staged in files until Commit. It is not safe for concurrent use.
type Import struct {
	s     *Store
	group record.ShardID
	pages checkpoint.Staged // nil until first used
	out   *output
	runs  []Run // runs written to Import.out
	done  []*finished
	next  map[record.PartitionID]record.Offset
	ended bool
	// unchecked counts the bytes added since the free space was last checked.
	unchecked int
	// localStarts holds the offsets of SetLocalStart.
	localStarts map[record.PartitionID]record.Offset
}

// NewImport begins the installation of a snapshot of group g.
func (s *Store) NewImport(g record.ShardID) *Import {
	return &Import{s: s, group: g, next: map[record.PartitionID]record.Offset{}}
}

// AddPages writes pages of the group's state. Keys must ascend across all calls. The bytes are
// copied. Once Import.Pages has been called, AddPages may be called again only after DropPages.
func (im *Import) AddPages(pages []Page) error {
	err := im.stage()
	for i := 0; i < len(pages) && err == nil; i++ {
		err = im.pages.Add(pages[i].Key, pages[i].Value)
	}
	return err
}

// Pages walks over the pages that were added, in the order of their keys. The slices are
// valid only during the call of yield.
func (im *Import) Pages(yield func(key, value []byte) error) error {
	if err := im.stage(); err != nil {
		return err
	}
	return im.pages.Pages(yield)
}

// DropPages discards the pages that were added. The added records are kept.
func (im *Import) DropPages() {
	if im.pages != nil {
		im.pages.Remove()
		im.pages = nil
	}
}

// stage creates the staging file for pages if there is none.
func (im *Import) stage() (err error) {
	if im.ended {
		return ErrClosed
	}
	if im.pages == nil {
		im.pages, err = im.s.db.Stage(im.s.o.FS, im.group)
	}
	return err
}

// Add writes the records of one run, whose bytes are data[run.Pos:][:run.Len]. The bytes must
// be whole batches; each is verified and copied. A partition's runs must be added in offset
// order. Runs that the store already has are ignored.
func (im *Import) Add(run Run, data []byte) error {
	if im.ended {
		return ErrClosed
	}
	if uint64(run.Pos)+uint64(run.Len) > uint64(len(data)) || run.Len == 0 {
		return fmt.Errorf("importing run %d-%d of partition %d: %w: it has no bytes", run.Base, run.Last, run.Partition, record.ErrTruncated)
	}
	body := data[run.Pos:][:run.Len]
	if err := verifyRun(&run, body); err != nil {
		return fmt.Errorf("importing run %d-%d of partition %d: %w", run.Base, run.Last, run.Partition, err)
	}
	next, ok := im.next[run.Partition]
	if !ok {
		_, next, _ = im.s.Bounds(run.Partition)
	}
	if run.Last < next {
		return nil
	}
	if run.Base < next {
		return fmt.Errorf("importing run %d-%d of partition %d where %d is next: %w", run.Base, run.Last, run.Partition, next, ErrConflict)
	}
	im.next[run.Partition] = run.Last + 1
	if im.out != nil && (len(im.runs) >= importRuns || im.out.data.Size()+int64(len(body)) > importBytes) {
		if err := im.finishFile(); err != nil {
			return err
		}
	}
	if im.out == nil {
		var err error
		if im.out, err = im.s.newOutput(); err != nil {
			return err
		}
	}
	run.Pos = im.out.data.Append(body)
	run.Flags &^= segment.Shared
	im.runs = append(im.runs, run)
	im.unchecked += len(body)
	if im.unchecked >= minStaleBytes {
		im.unchecked = 0
		im.s.LookAtDisk()
	}
	return nil
}

// verifyRun checks that body is whole intact batches that make up the run.
func verifyRun(run *Run, body []byte) error {
	base := run.Base
	for len(body) > 0 {
		n, last, err := batchAt(body, base)
		if err != nil {
			return err
		}
		if n > len(body) {
			return record.ErrTruncated
		}
		if _, err := record.Validate(body[:n], record.Checks{}); err != nil {
			return err
		}
		base, body = last+1, body[n:]
	}
	if base != run.Last+1 {
		return fmt.Errorf("%w: its batches end at offset %d", record.ErrCorrupt, base-1)
	}
	return nil
}

func (im *Import) finishFile() error {
	slices.SortFunc(im.runs, func(a, b Run) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Base, b.Base))
	})
	for i := range im.runs {
		im.out.index.Add(&im.runs[i])
	}
	done, err := im.out.finish()
	im.out, im.runs = nil, im.runs[:0]
	if err != nil {
		return err
	}
	im.done = append(im.done, done)
	return nil
}

// Commit atomically makes the imported data and the group's checkpoint (cut) durable: the added
// pages replace the group's pages, and its log restarts after cut.Applied. Until Commit
// returns, the group must not append, read its log or process Raft messages. Commit flushes the
// WAL itself. After ErrConflict, or any error that does not wrap ErrDead, abort the import and
// start over.
func (im *Import) Commit(cut GroupCut) error {
	s := im.s
	if cut.Group != im.group || len(cut.Pages) > 0 {
		return fmt.Errorf("store: a cut of group %d with %d pages for an import of group %d", cut.Group, len(cut.Pages), im.group)
	}
	if err := im.stage(); err != nil {
		return err
	}
	if err := im.pages.Finish(); err != nil {
		return err
	}
	if im.out != nil {
		if err := im.finishFile(); err != nil {
			return err
		}
	}
	if err := syncDir(s.o.FS, s.segmentDir()); err != nil {
		return err
	}
	s.cutting.Lock()
	defer s.cutting.Unlock()
	for _, d := range im.done {
		for i := range d.spans {
			if !s.partitions.make(d.spans[i].Partition).hasRoomFor(d.spans[i].First) {
				return ErrConflict
			}
		}
	}
	if err := im.commit(&cut); err != nil {
		for _, d := range im.done {
			delete(s.pending.files, d.file.id())
		}
		return err
	}
	im.raiseLocalStarts() // first, so that no read finds the new records after a gap
	s.install(im.done, nil, nil)
	im.DropPages()
	im.ended = true
	return nil
}

func (im *Import) commit(cut *GroupCut) error {
	s := im.s
	reset, err := s.markReset(cut.Group)
	if err != nil {
		return err
	}
	for _, d := range im.done {
		s.pending.files[d.file.id()] = d.file.info
	}
	c, err := s.newCut([]GroupCut{*cut}, &reset)
	if err != nil {
		return err
	}
	c.Groups[0].Staged = im.pages
	im.saveLocalStarts(c)
	return s.commit(c)
}

// markReset rewrites a group's hard state and returns its position, at which the
// group's log will restart. It has no effect until a checkpoint records that position.
func (s *Store) markReset(g record.ShardID) (at wal.Position, err error) {
	l := s.Log(g)
	hs := l.HardState()
	var finished atomic.Bool
	s.wal.Append(&wal.Batch{
		Frames: []wal.Frame{{
			Kind: wal.KindHardState, Group: g, Index: l.FirstIndex(),
			Body: hs.appendTo(make([]byte, 0, hardStateSize)),
		}},
		Sync: true, Reserve: true,
		Done: func(pos []wal.Position, werr error) {
			err = werr
			if err == nil {
				at = pos[0]
			}
			finished.Store(true)
		},
	})
	// Another goroutine may flush the batch. This loop does not busy-wait, because Flush blocks
	// while another flush is running.
	for !finished.Load() {
		s.wal.Flush()
	}
	if err != nil {
		return at, s.die(fmt.Errorf("writing the log: %w", err))
	}
	return at, nil
}

// Abort removes the added pages and records. It does nothing after Commit.
func (im *Import) Abort() {
	if im.ended {
		return
	}
	im.ended = true
	im.DropPages()
	if im.out != nil {
		im.out.abort()
	}
	for _, d := range im.done {
		d.discard(im.s)
	}
}
