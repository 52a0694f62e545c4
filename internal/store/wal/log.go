package wal

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
)

// Options configure a WAL.
type Options struct {
	// FS may be a DirectFS.
	FS    vfs.FS
	Dir   string // holds only this WAL; created if absent
	LogID uint16 // written to every frame, to detect files of another WAL

	// FileSize is the size of new files in bytes, a multiple of 4 KiB; default
	// DefaultFileSize. Files of another size that exist already keep theirs.
	FileSize int64
	// From is the first file that recovery reads; 0 means the oldest existing file. Earlier
	// files are left alone until they are freed.
	From FileNum
	// End is a position known to have been durable, from Log.End. A WAL that ends earlier is
	// damaged. The zero value disables the check.
	End Position
	// Accept, if set, is called after recovery has read everything and before it
	// modifies anything. Its error fails Open.
	Accept func() error

	// Skip, if set, is called for an entry before Options.End whose header is intact and whose
	// body is damaged. If it returns true, recovery visits the entry with its damaged body and
	// continues.
	Skip func(g record.ShardID, i record.Index, damage *CorruptionError) bool
	// PoolTarget is how many spare files Fill keeps ready (default 2). PoolReserve is how many
	// of those files only batches with Batch.Reserve may use (default 1). Freed files beyond
	// PoolMax (default 8) are deleted. A negative value means 0.
	PoolTarget, PoolReserve, PoolMax int

	// Cache provides the buffers that frames are assembled in, and keeps them afterwards (see
	// Frame.Chunk). The WAL is its only writer and closes it. The default keeps nothing.
	Cache *cache.Cache

	// MakeRoom is called when a mandatory write finds the disk full and the pool has no
	// file left to delete. It may free space or wait, and returns true to retry; the
	// default returns false. Flush, Free and Open call it, possibly concurrently.
	MakeRoom func() bool

	// Salt yields the random salt of each file; default crypto/rand. A
	// simulator injects its own.
	Salt io.Reader
	// Clock times the flushes; default clock.System.
	Clock clock.Clock
	// Logger defaults to discarding.
	Logger *slog.Logger
}

func (o *Options) defaults() error {
	count := func(n *int, def int) {
		if *n == 0 {
			*n = def
		}
		*n = max(*n, 0)
	}
	count(&o.PoolTarget, 2)
	count(&o.PoolReserve, 1)
	count(&o.PoolMax, 8)
	if o.FileSize == 0 {
		o.FileSize = DefaultFileSize
	}
	if o.Cache == nil {
		o.Cache = cache.New(cache.Options{FileSize: o.FileSize})
	}
	if o.MakeRoom == nil {
		o.MakeRoom = func() bool { return false }
	}
	if o.Salt == nil {
		o.Salt = rand.Reader
	}
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if !validSize(o.FileSize) {
		return fmt.Errorf("wal file size %d is not a multiple of %d between %d and %d", o.FileSize, pageSize, MinFileSize, maxFileSize)
	}
	return nil
}

// Log is an open write-ahead log. All methods may be called from any
// goroutine.
type Log struct {
	o          Options
	direct     DirectFS // nil: the files are written through the page cache
	writeQueue WriteQueue
	pool       pool
	files      files

	// mu guards the queue and the fields of this block.
	mu     sync.Mutex
	queue  []*Batch
	left   bool // the last flush left batches unfinished
	active FileNum
	end    Position // the durable end
	room   int64    // bytes left in the active file
	cause  error    // why the WAL has failed or is closed
	ready  chan struct{}
	refill chan struct{} // tells Run's filler that the pool may lack files
	// stirred wakes a flush that waits for writes in flight.
	stirred chan struct{}

	freeMu sync.Mutex // one Free at a time
	steps  atomic.Uint64
	pace   pace

	// flushMu serializes flushes and guards the fields below.
	flushMu  sync.Mutex
	work     []*Batch // batches taken from the queue; l.work[:l.done] are buffered or finished
	done     int
	step     groupCommit
	flying   []*inFlight // oldest first
	landed   []*inFlight // for reuse
	w        writer
	heads    heads
	max      []GroupIndex // largest index per group in the active file
	spares   []spare      // taken from the pool for the current batch
	sequence uint64       // number of the last frame written
	durable  uint64       // number of the last frame synced
	marked   uint64       // the largest durable sequence recorded in a frame
}

// Batch is the unit of Append. The WAL owns it until Done is called.
type Batch struct {
	Frames []Frame
	// Sync delays Done until the batch is synced. Otherwise Done is called after the write, and
	// a later sync makes the batch durable.
	Sync bool
	// Reserve lets the batch use the pool's reserve files. It is meant for writes that must
	// succeed on a full disk: settles, hard states and writes needed by a checkpoint.
	Reserve bool
	// Done is called once, from Flush, Seal, ClearCache or Close, in the order of Append. pos
	// has one position per frame, is valid only during the call, and is nil on
	// error. Done must call none of those four; it may call Append.
	Done func(pos []Position, err error)

	size int // of the frames, in bytes
}

// Append queues a batch and never blocks. Batches are written, and their Done callbacks called,
// in the order of Append. A crash may tear a batch: a prefix of its frames may survive without
// the rest. The queue is unbounded, so the caller must limit how much it appends.
func (l *Log) Append(b *Batch) {
	b.size = 0
	for i := range b.Frames {
		f := &b.Frames[i]
		if len(f.Body) >= sumAhead && len(f.Splices) == 0 {
			f.sum = checksum(0, f.Body)
		}
		b.size += int(FrameSize(f.size()))
	}
	l.mu.Lock()
	l.queue = append(l.queue, b)
	l.mu.Unlock()
	signal(l.ready)
	signal(l.stirred)
}

// Pending reports whether there are batches for Flush to write or to finish.
func (l *Log) Pending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.left || len(l.queue) > 0
}

// Ready receives a value after batches were queued.
func (l *Log) Ready() <-chan struct{} { return l.ready }

// Run calls Flush and Fill until ctx ends, and returns the WAL's error, if any. After the WAL
// has failed, Run continues, and completes each batch with that error. A new WAL fills its pool
// only once its first file is half used, so that startup is fast and a barely used node stays
// small.
func (l *Log) Run(ctx context.Context) error {
	var filler sync.WaitGroup
	filler.Go(func() { l.RunFill(ctx, func() {}) })
	defer filler.Wait()
	for {
		for ctx.Err() == nil && l.Flush() {
		}
		select {
		case <-ctx.Done():
			return l.Err()
		case <-l.ready:
		}
	}
}

// RunFill calls Fill, but not Flush, until ctx ends. It calls the callback rested whenever Fill
// runs out of work or disk space.
func (l *Log) RunFill(ctx context.Context, rested func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.refill:
		}
		for ctx.Err() == nil && l.Fill() {
		}
		rested()
	}
}

// Fill does one bounded step of preparing files for the pool and reports whether there was
// work. It may run concurrently with Flush. On a full disk it only sets Space.Full, and may be
// called again.
func (l *Log) Fill() bool {
	if l.Err() != nil {
		return false
	}
	more, err := l.pool.fill()
	if err != nil {
		_ = l.die(err)
	}
	return more && err == nil
}

// Active returns the file being written. All earlier ones are sealed: whole,
// durable and immutable.
func (l *Log) Active() FileNum {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active
}

// End returns the position just after the last synced frame.
func (l *Log) End() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// GroupIndex is a group's largest entry index in a file.
type GroupIndex struct {
	Group record.ShardID
	Index record.Index
}

// FileInfo describes a sealed file.
type FileInfo struct {
	Num FileNum
	// Length is the byte offset at which the file's last frame ends. It is 0 for a file before
	// Options.From, which recovery did not read.
	Length int64
	// MaxIndex has the largest index of each group with entries in the file,
	// sorted by group; nil for a file that was not read.
	MaxIndex []GroupIndex
}

// Sealed returns the files before the active one that are not freed, in
// order, those before Options.From included.
func (l *Log) Sealed() []FileInfo { return l.files.before(l.Active()) }

// ReadAt fills p from the active or a sealed file at offset off. It never returns bytes of a
// file that was freed and reused: a file is not reused while a read is in progress, and after
// Free, ReadAt returns ErrNoFile. A file that ends early yields io.EOF or io.ErrUnexpectedEOF.
func (l *Log) ReadAt(n FileNum, p []byte, off int64) (int, error) {
	f, err := l.files.acquire(n)
	if err != nil {
		return 0, err
	}
	defer l.files.release(f)
	got, err := f.h.ReadAt(p, off)
	switch {
	case got == len(p):
		return got, nil
	case errors.Is(err, io.EOF) && got > 0:
		err = io.ErrUnexpectedEOF
	}
	return got, fmt.Errorf("read %d bytes at offset %d of wal file %d: %w", len(p), off, n, err)
}

// Pin returns a handle for reading a file, which is not reused before done is called, even if it is
// freed meanwhile. The caller must not close the handle. Errors: ErrNoFile.
func (l *Log) Pin(n FileNum) (h vfs.File, done func(), err error) {
	f, err := l.files.acquire(n)
	if err != nil {
		return nil, nil, err
	}
	return f.h, func() { l.files.release(f) }, nil
}

// Prefetch advises the kernel to load a range of a file into the page cache
// asynchronously.
func (l *Log) Prefetch(n FileNum, off, bytes int64) {
	if f, err := l.files.acquire(n); err == nil {
		_ = f.h.Prefetch(off, bytes)
		l.files.release(f)
	}
}

// ClearCache empties Options.Cache between two commits; later reads use the files.
func (l *Log) ClearCache() {
	l.lockIdle()
	defer l.flushMu.Unlock()
	l.o.Cache.Clear()
}

// Free returns sealed files to the pool. When Free returns, they are durably removed from the
// WAL. Freeing an unknown file is not an error. The caller must already have stored a value for
// Options.From that is above every freed file.
func (l *Log) Free(nums ...FileNum) error {
	l.freeMu.Lock()
	defer l.freeMu.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	active := l.Active()
	for _, n := range nums {
		if n >= active {
			return fmt.Errorf("free wal file %d: it is not sealed", n)
		}
	}
	for _, n := range nums {
		next := spare{id: l.pool.newID()}
		missing := false
		f := l.files.retire(n, func() {
			if !missing {
				l.recycle(next)
			}
		})
		if f == nil {
			continue
		}
		next.written = roundUp(f.info.Length)
		// Release the file, which allows its reuse, only after the new name is durable.
		defer l.files.release(f)
		err := osfs.Insist(l.o.FS, l.makeRoom).Rename(f.path, l.pool.path(next.id))
		missing = oserror.IsNotExist(err)
		if err != nil && !missing {
			return l.die(fmt.Errorf("rename a freed wal file: %w", err))
		}
	}
	if err := syncDir(l.o.FS, l.o.Dir); err != nil {
		return l.die(err)
	}
	return nil
}

// recycle returns a freed file to the pool after its last read.
func (l *Log) recycle(s spare) {
	if l.Err() != nil {
		return
	}
	if err := l.pool.adopt(s); err != nil {
		_ = l.die(err)
	}
	signal(l.refill)
}

// GiveUp deletes one pooled file, even a reserve one, to free disk space. It reports
// false if there is none.
func (l *Log) GiveUp() bool { return l.pool.giveUp() }

// Trim deletes pooled files beyond Options.PoolTarget, for use on a full disk.
func (l *Log) Trim() error { return l.pool.trim() }

// makeRoom frees disk space for a write that cannot be refused.
func (l *Log) makeRoom() bool { return l.pool.giveUp() || l.o.MakeRoom() }

// Space describes the WAL's preallocated space. Computing it needs no file system call.
type Space struct {
	Active  int64 // bytes left in the file being written
	Pool    int64 // bytes of ready files that any batch may use
	Reserve int64 // bytes of ready files kept for batches with Reserve
	Files   int   // all WAL files: active, sealed and pooled
	Full    bool  // the last attempt to create a file found the disk full
	Needs   int64 // free bytes with which Fill can make Pool positive; 0 if it is
}

// Space reports the room left.
func (l *Log) Space() Space {
	s := l.pool.space()
	s.Files += l.files.count()
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Active = l.room
	return s
}

// Err returns nil while the WAL works, ErrLogDead wrapping the cause after a failure, and
// ErrClosed after Close.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cause
}

// die marks the WAL as failed, keeping the first cause.
func (l *Log) die(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cause == nil {
		l.cause = fmt.Errorf("%w: %w", ErrLogDead, err)
		l.o.Logger.Error("the write-ahead log has failed and acknowledges nothing more", "dir", l.o.Dir, "err", err)
	}
	return l.cause
}

// Close fails the queued batches with ErrClosed and closes the files. It does not sync writes
// that did not ask for it.
func (l *Log) Close() error {
	l.lockIdle()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	if errors.Is(l.cause, ErrClosed) {
		l.mu.Unlock()
		return nil
	}
	l.cause = ErrClosed
	l.mu.Unlock()
	for l.gather() {
		l.flushStep()
	}
	l.noteLeft()
	l.pool.close()
	l.files.close()
	l.o.Cache.Close()
	l.w.chunk.Release()
	if l.w.f == nil { // the WAL failed during a file rotation
		return nil
	}
	if err := l.w.f.Close(); err != nil {
		return fmt.Errorf("close wal file %d: %w", l.w.num, err)
	}
	return nil
}

func (l *Log) path(n FileNum) string { return l.o.FS.PathJoin(l.o.Dir, fileName(n)) }

// signal sends on a channel of capacity one, without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
