package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/errors/oserror"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// scrubber is the state of a pass, which verifies every WAL file, level 1 file and run index
// that existed when it began.
type scrubber struct {
	mu    sync.Mutex
	queue []checkpoint.FileID // still to verify
	// Progress within queue[0], once its index is verified.
	f    *file
	data verifier
	off  int64
}

// verifier checks a data file that it is given piece by piece; see wal.Verifier.
type verifier interface {
	Check(b []byte) error
	Size() int64
	Done() bool
}

// Scrub verifies one run index or up to scrubBytes of a data file, and lists the damage that it
// finds. It returns the bytes that it has read, and whether that completed a pass; the next
// call then begins another. Calls are serialized. Run does this in the background.
func (s *Store) Scrub() (bytes int64, passed bool) {
	c := &s.scrubber
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		c.queue = s.toScrub()
	}
	bytes = s.scrubStep(c)
	if len(c.queue) == 0 {
		s.stats.LastScrub.Store(s.o.Clock.Now().UnixMilli())
	}
	return bytes, len(c.queue) == 0
}

// Recheck verifies one file at full speed, and lists the damage that it finds. name is the last element
// of a Damage.Path, usually from before a restart. A file that is not in use is ignored.
func (s *Store) Recheck(name string) {
	if name == stateName {
		s.scrubCheckpoint(func(int64) bool { return true })
		return
	}
	id, ok := s.fileAt(name)
	if !ok || id.Level == 0 && id.Num > uint64(s.wal.Active()) {
		return
	}
	for c := (&scrubber{queue: []checkpoint.FileID{id}}); len(c.queue) > 0; {
		s.scrubStep(c)
	}
}

// scrubStep verifies the next part of c.queue[0], and returns the bytes that it has read.
func (s *Store) scrubStep(c *scrubber) (bytes int64) {
	var err error
	more := false
	switch id := c.queue[0]; {
	case !s.uses(id):
	case s.damaged.reinspect(id): // the damage may have spread, or was a transient I/O error
		s.wakeRewriter()
	case c.data == nil:
		bytes, err = s.scrubIndex(c, id)
		more = err == nil
	default:
		bytes, err = s.scrubData(c)
		more = err == nil && !c.data.Done()
	}
	if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, errGone) {
		s.o.Logger.Warn("the scrubber skips a file", "error", err)
	}
	s.stats.Scrubbed.Add(uint64(bytes))
	if !more {
		c.queue, c.f, c.data, c.off = c.queue[1:], nil, nil, 0
	}
	return bytes
}

// toScrub lists all data files. The starting point of the list depends on the current time, so
// that a node that restarts often does not verify the same files every time.
func (s *Store) toScrub() []checkpoint.FileID {
	var ids []checkpoint.FileID
	for _, w := range s.wal.Sealed() {
		ids = append(ids, checkpoint.FileID{Num: uint64(w.Num)})
	}
	ids = append(ids, checkpoint.FileID{Num: uint64(s.wal.Active())})
	for _, f := range s.files.all() {
		if f.level > 0 {
			ids = append(ids, f.id())
		}
	}
	first := uint64(s.o.Clock.Now().UnixMilli()) % uint64(len(ids))
	return slices.Concat(ids[first:], ids[:first])
}

// scrubIndex verifies the index of a data file, and prepares c for the file itself.
func (s *Store) scrubIndex(c *scrubber, id checkpoint.FileID) (bytes int64, err error) {
	var x *segment.Index
	c.f = s.files.get(id)
	if c.f == nil {
		c.f = &file{level: id.Level, num: id.Num} // a WAL file with log entries, but no records
	}
	current := func() *segment.Index {
		c.f.mu.Lock()
		defer c.f.mu.Unlock()
		return c.f.index
	}
	var end int64
	x = current()
	if x != nil {
		bytes = x.Size
		// A checkpoint may replace and remove an index that is not final.
		end, err = s.reader.VerifyIndex(x)
		if err != nil && current() == x {
			return bytes, s.indexError(c.f, x, err)
		}
	}
	switch {
	case id.Level == 0:
		c.data = s.wal.NewVerifier(wal.FileNum(id.Num), max(end, s.durableLength(wal.FileNum(id.Num))))
	case x == nil:
		return 0, errGone
	default:
		c.data = segment.NewVerifier(c.f.path, x)
	}
	return bytes, nil
}

// durableLength returns where the durable frames of a WAL file end, or 0 for an old file
// that recovery has not read.
func (s *Store) durableLength(n wal.FileNum) int64 {
	if end := s.wal.End(); end.File == n {
		return end.Offset
	}
	sealed := s.wal.Sealed()
	if i, ok := slices.BinarySearchFunc(sealed, n, func(w wal.FileInfo, n wal.FileNum) int { return cmp.Compare(w.Num, n) }); ok {
		return sealed[i].Length
	}
	return 0
}

// scrubData verifies the next piece of a data file. It reads with direct I/O, which
// checks the disk itself and leaves the page cache to the readers.
func (s *Store) scrubData(c *scrubber) (bytes int64, err error) {
	bytes = wal.PageSize // read the header first: it holds the WAL file's length
	if size := c.data.Size(); size > 0 {
		bytes = min(size-c.off, scrubBytes, s.pieces.size)
	}
	if bytes <= 0 {
		return 0, s.damage(s.pathOf(c.f), c.off, "its index names records beyond its end")
	}
	b := getRead(int(bytes))
	defer putRead(b)
	if c.f.level == 0 {
		_, err = s.wal.ReadDirect(wal.FileNum(c.f.num), *b, c.off)
	} else if !s.readUncached(c.f.path, *b, c.off) {
		err = s.reader.ReadData(c.f.path, *b, c.off)
	}
	if err != nil {
		return bytes, s.readError(c.f, c.off, err)
	}
	c.off += bytes
	if err := c.data.Check(*b); err != nil && !fault.On(fault.BlindScrubber) {
		return bytes, s.explain(err)
	} else if err != nil {
		return bytes, errGone
	}
	if c.data.Done() {
		return bytes, s.checkLength(c.f, c.data.Size())
	}
	return bytes, nil
}

// checkLength checks that a data file still exists under its name with the right length. An
// open handle would not reveal either problem, but the next start would fail.
func (s *Store) checkLength(f *file, size int64) error {
	st, err := s.o.FS.Stat(s.pathOf(f))
	switch {
	case oserror.IsNotExist(err):
		return s.damage(s.pathOf(f), 0, "the file is missing")
	case err != nil:
		return fmt.Errorf("checking the length of a file: %w", err)
	case st.Size() < size || f.level > 0 && st.Size() != size:
		return s.damage(s.pathOf(f), st.Size(), fmt.Sprintf("its length is %d bytes, not %d", st.Size(), size))
	}
	return nil
}

// readUncached reads from a level 1 file with direct I/O, and reports whether that worked.
// The capacity of b is used to round the length up to whole pages.
func (s *Store) readUncached(path string, b []byte, off int64) bool {
	fs, ok := s.o.FS.(wal.DirectFS)
	pages := b[:min((len(b)+wal.PageSize-1)/wal.PageSize*wal.PageSize, cap(b))]
	if !ok || !s.wal.Direct() || !wal.Aligned(pages) || off%wal.PageSize != 0 {
		return false
	}
	f, err := fs.OpenDirectRead(path)
	if err != nil {
		return false
	}
	n, _ := f.ReadAt(pages, off) // an error is expected if the last page is short
	return f.Close() == nil && n >= len(b)
}

// scrubCheckpoint verifies the checkpoint's database, and lists the damage that it finds. It is
// not a step of Scrub, because the set of files depends on Pebble's background work, which
// would make simulations nondeterministic.
func (s *Store) scrubCheckpoint(pace func(bytes int64) bool) {
	replaced, err := s.db.Verify(func(bytes int64) bool {
		s.stats.Scrubbed.Add(uint64(bytes))
		return pace(bytes)
	})
	if replaced != "" {
		s.stats.DamageFound.Add(1)
		s.o.Logger.Error("stored data was damaged, and is rewritten from memory: check this node's disk", "file", replaced)
	}
	err = s.explain(err)
	if err != nil && !errors.Is(err, ErrDamaged) {
		s.o.Logger.Warn("the scrubber skips the checkpoint", "error", err)
	}
}

// runScrubber runs one pass after the other at Options.ScrubRate until ctx is done.
func (s *Store) runScrubber(ctx context.Context) {
	sleep := func(d time.Duration) bool {
		select {
		case <-ctx.Done():
			return false
		case <-s.after(d):
			return true
		}
	}
	pace := func(bytes int64) bool {
		return sleep(time.Duration(float64(max(bytes, wal.PageSize)) / float64(s.o.ScrubRate) * float64(time.Second)))
	}
	for pause := min(s.o.ScrubInterval, scrubDelay); sleep(pause); {
		began := s.o.Clock.Mono()
		s.scrubCheckpoint(pace)
		for passed := false; !passed && ctx.Err() == nil; {
			var bytes int64
			bytes, passed = s.Scrub()
			pace(bytes)
		}
		pause = max(began+s.o.ScrubInterval-s.o.Clock.Mono(), 0)
	}
}
