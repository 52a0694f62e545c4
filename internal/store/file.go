package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/errors/oserror"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// file is a data file that runs point into: a WAL file (level 0) or a level 1
// file.
type file struct {
	level uint8
	num   uint64
	path  string // set for level 1 files only
	// cached is the file's key in the cache; zero for a level 1 file of unknown age.
	cached cache.File

	spans atomic.Int64 // number of spans in this file
	live  atomic.Int64 // approximate bytes of live bodies
	runs  atomic.Int64 // runs ever added, live or not
	// file.settled is how many of the live bytes belong to settled queue records, as last
	// computed by Store.survey.
	settled atomic.Int64
	dirty   atomic.Bool // the file has runs that are in no durable index yet

	// Bitmaps with one bit per lookBytes block of a WAL file. file.seen marks the blocks that
	// were read once, and file.again those read twice.
	seen, again [maxLooked / 64]atomic.Uint64

	// file.shared is a bitmap of a level 1 file's pieces that have been in the read cache; see
	// type pieces.
	shared [maxShared / 64]atomic.Uint64
	// file.final is the file's run index. It is nil until the index holds all runs that the
	// file will ever have.
	final atomicptr.Pointer[segment.Index]

	mu     sync.Mutex
	chains []chainKey // chains with in-memory runs in this file
	// The file's record in the current or next checkpoint.
	info    checkpoint.File
	index   *segment.Index
	damaged bool // if set, only the job from newEvacuation may rewrite the file
}

// chainKey identifies one priority of a partition.
type chainKey struct {
	p     *partition
	level uint8
}

func (k chainKey) compare(o chainKey) int {
	return cmp.Or(cmp.Compare(k.p.id, o.p.id), cmp.Compare(k.level, o.level))
}

func (f *file) id() checkpoint.FileID { return checkpoint.FileID{Level: f.level, Num: f.num} }

func (f *file) compare(o *file) int {
	return cmp.Or(cmp.Compare(f.level, o.level), cmp.Compare(f.num, o.num))
}

// attach records that chain k has a span in this file whose runs are in memory.
func (f *file) attach(k chainKey) {
	f.spans.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.chains = append(f.chains, k)
}

// attached returns the chains with in-memory runs in this file, in index order.
func (f *file) attached() []chainKey {
	f.mu.Lock()
	ks := slices.Clone(f.chains)
	f.mu.Unlock()
	slices.SortFunc(ks, chainKey.compare)
	return slices.Compact(ks)
}

func (f *file) isFinal() bool { return atomicptr.Load(&f.final) != nil }

// fileTable holds all files that runs point into.
type fileTable struct {
	mu   sync.RWMutex
	byID map[checkpoint.FileID]*file
}

func (t *fileTable) get(id checkpoint.FileID) *file {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id]
}

// next returns the WAL file after f, or nil.
func (t *fileTable) next(f *file) *file { return t.get(checkpoint.FileID{Num: f.num + 1}) }

// wal returns the file object of a WAL file, and creates the object if it is missing.
func (t *fileTable) wal(n wal.FileNum) *file {
	id := checkpoint.FileID{Num: uint64(n)}
	if f := t.get(id); f != nil {
		return f
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.byID[id]; f != nil {
		return f
	}
	f := &file{num: uint64(n), cached: cache.File{WAL: uint64(n)}, info: checkpoint.File{FileID: id}}
	t.byID[id] = f
	return f
}

func (t *fileTable) add(f *file) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byID[f.id()] = f
}

func (t *fileTable) remove(id checkpoint.FileID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
}

// all returns the files in the order of level and number.
func (t *fileTable) all() []*file {
	t.mu.RLock()
	fs := make([]*file, 0, len(t.byID))
	for _, f := range t.byID {
		fs = append(fs, f)
	}
	t.mu.RUnlock()
	slices.SortFunc(fs, (*file).compare)
	return fs
}

// readFile fills b from a data file. It returns errGone if the file has been replaced and the
// run must be looked up again, and a *DamageError if the file is too short.
func (s *Store) readFile(f *file, b []byte, off int64) error {
	var err error
	if f.level == 0 {
		_, err = s.wal.ReadAt(wal.FileNum(f.num), b, off)
	} else {
		err = s.reader.ReadData(f.path, b, off)
	}
	return s.readError(f, off, err)
}

// prefetch asks the kernel to load part of a data file into the page cache. The kernel's large
// reads take a quarter of the CPU time that individual page cache misses would take.
func (s *Store) prefetch(f *file, off, bytes int64) {
	if f.level == 0 {
		s.wal.Prefetch(wal.FileNum(f.num), off, bytes)
	} else {
		s.reader.PrefetchData(f.path, off, bytes)
	}
}

// readError translates a file read error, which may be nil.
func (s *Store) readError(f *file, off int64, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, wal.ErrNoFile) || errors.Is(err, segment.ErrGone) && !s.uses(f.id()):
		return errGone
	case errors.Is(err, segment.ErrGone) || oserror.IsNotExist(err):
		return s.damage(s.pathOf(f), 0, "the file is missing")
	case syserr.Is(err, syscall.EIO):
		return s.damage(s.pathOf(f), off, err.Error())
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return s.damage(s.pathOf(f), off, "the file ends too early")
	}
	return s.explain(fmt.Errorf("reading records: %w", err))
}

// indexError translates an error of reading x, the current index of f.
func (s *Store) indexError(f *file, x *segment.Index, err error) error {
	switch {
	case errors.Is(err, segment.ErrGone) && s.files.get(f.id()) == f:
		return s.damage(x.Path, 0, "the file is missing")
	case syserr.Is(err, syscall.EIO):
		return s.damage(x.Path, 0, err.Error())
	}
	return s.explain(err)
}

// looked reports whether at least half of the n bytes at off in a WAL file were already
// read twice.
func (f *file) looked(off, n int64) bool {
	first, end := looks(off, n)
	seen := int64(0)
	for i := first; i < end; i++ {
		seen += int64(f.again[i/64].Load() >> (i % 64) & 1)
	}
	return 2*seen >= end-first
}

// look records a read of n bytes at off.
func (f *file) look(off, n int64) {
	first, end := looks(off, n)
	for i := first; i < end; i++ {
		if bit := uint64(1) << (i % 64); f.seen[i/64].Or(bit)&bit != 0 {
			f.again[i/64].Or(bit)
		}
	}
}

// looks maps a byte range to the bits [first, end) of file.seen. It selects the blocks that the
// range covers fully, so that adjacent ranges share no block. If there is no such block, it
// selects the block in the middle of the range.
func looks(off, n int64) (first, end int64) {
	first, end = (off+lookBytes-1)/lookBytes, (off+n)/lookBytes
	if first >= end {
		first = (off + n/2) / lookBytes
		end = first + 1
	}
	return min(first, maxLooked), min(end, maxLooked)
}

// hasLongRuns reports whether f is a WAL file whose average run has at least the given size.
func (f *file) hasLongRuns(least int64) bool {
	runs := f.runs.Load()
	return f.level == 0 && runs > 0 && f.live.Load()/runs >= least
}

// pieced reports whether piece n has been in the read cache before, or is too far into the file
// to be tracked (n >= maxShared).
func (f *file) pieced(n int64) bool {
	return n >= maxShared || f.shared[n/64].Load()&(1<<(n%64)) != 0
}

func (f *file) setPieced(n int64) { f.shared[n/64].Or(1 << (n % 64)) }

// readPiece reads size bytes of a data file into pooled memory, and returns the file offset at
// which the buffer starts. It may read a few more bytes on both sides, for alignment.
//
// The first two reads of a large WAL range use direct I/O: filling the page cache is slower,
// and a single lagging reader would only evict useful pages. Later reads use the page cache, so
// any number of readers cause at most three disk reads.
func (s *Store) readPiece(f *file, off, size int64) (b *[]byte, at int64, err error) {
	if f.level > 0 || size < directBytes || !s.wal.Direct() || f.looked(off, size) {
		b = getRead(int(size))
		return b, off, s.readFile(f, *b, off)
	}
	f.look(off, size)
	const page = wal.PageSize
	at = off &^ (page - 1)
	b = getRead(int((off+size+page-1)&^(page-1) - at))
	_, err = s.wal.ReadDirect(wal.FileNum(f.num), *b, at)
	return b, at, s.readError(f, off, err)
}

// pathOf names a data file in messages.
func (s *Store) pathOf(f *file) string {
	if f.level > 0 {
		return f.path
	}
	return wal.FilePath(s.o.FS, s.walDir(), wal.FileNum(f.num))
}

// explain converts damage errors of the segment, checkpoint and wal packages to the
// store's.
func (s *Store) explain(err error) error {
	var d *segment.DamageError
	var c *wal.CorruptionError
	switch {
	case checkpoint.IsDamage(err):
		return s.damage(s.stateDir(), 0, err.Error())
	case errors.Is(err, segment.ErrGone):
		return errGone
	case errors.As(err, &d):
		return s.damage(d.Path, d.Offset, d.Reason)
	case errors.As(err, &c):
		return s.damage(c.Path, c.Offset, c.Reason)
	}
	return err
}

// errGone reports that a run's file was replaced since it was looked up.
var errGone = errors.New("the file was replaced")
