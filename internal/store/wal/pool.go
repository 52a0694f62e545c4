package wal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// category labels the WAL's writes for the file system's statistics.
const category = vfs.DiskWriteCategory("polylog-wal")

// pool holds preallocated files for the WAL. Their contents are irrelevant; only their disk
// blocks matter. Writing to these files cannot hit a full disk, and on copy-on-write file
// systems deleting them frees space.
type pool struct {
	fs      vfs.FS
	dir     string
	size    int64
	target  int // number of ready files that Fill maintains
	reserve int // ready files that only batches with Reserve may use
	max     int

	mu    sync.Mutex
	ready []spare // fully allocated files, in FIFO order
	short []spare // partly allocated files
	next  uint64  // the next id
	full  bool    // the disk was full at the last attempt

	fillMu sync.Mutex // guards the fields below
	file   spare      // the spare file being filled
	h      vfs.File   // that file's handle, or nil
	noise  []byte     // incompressible filler bytes
	closed bool
}

// spare is a file of the pool.
type spare struct {
	id uint64
	// spare.size is the file's length in bytes once it is ready: pool.size, or more for an
	// oversized file.
	size int64
	// spare.written is how far the file is known to have been written. Writes beyond that
	// offset cost more than overwrites.
	written int64
}

func (p *pool) path(id uint64) string { return p.fs.PathJoin(p.dir, spareName(id)) }

// adopt adds a spare file that was found at startup or freed. It may be complete, short, or too
// large because of an earlier FileSize. A file that the pool cannot use is deleted.
func (p *pool) adopt(s spare) error {
	info, err := p.fs.Stat(p.path(s.id))
	if err != nil {
		return fmt.Errorf("stat a spare wal file: %w", err)
	}
	if p.keep(s, info.Size()) {
		return nil
	}
	if err := p.fs.Remove(p.path(s.id)); err != nil {
		return fmt.Errorf("delete a spare wal file: %w", err)
	}
	return nil
}

func (p *pool) keep(s spare, size int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next = max(p.next, s.id+1)
	switch {
	case size > p.size || len(p.ready)+len(p.short) >= p.max:
		return false
	case size == p.size:
		s.size = size
		p.ready = append(p.ready, s)
		p.full = p.full && len(p.ready) <= p.reserve
	default:
		p.short = append(p.short, s)
	}
	return true
}

// newID returns the id for a new spare file.
func (p *pool) newID() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next++
	return p.next - 1
}

// take returns a file to write to: a ready file if the pool has more than its reserve, or else
// a newly allocated file. It uses a reserve file only if the disk is full and the parameter
// reserve is set. An oversized file is always newly allocated, and is deleted when freed.
func (p *pool) take(size int64, reserve bool) (spare, error) {
	if size > p.size {
		return p.extra(size)
	}
	if s, ok := p.pop(p.reserve); ok {
		return s, nil
	}
	s := p.unfilled()
	err := p.allocate(&s)
	if err == nil {
		return s, nil
	}
	p.putOff(s, err)
	if !osfs.IsFull(err) {
		return spare{}, fmt.Errorf("allocate a wal file: %w", err)
	}
	_ = p.ignoreFull(err)
	if reserve {
		if s, ok := p.pop(0); ok {
			return s, nil
		}
	}
	return spare{}, fmt.Errorf("%w: %w", ErrNoSpace, err)
}

// extra creates an oversized file.
func (p *pool) extra(size int64) (spare, error) {
	s := spare{id: p.newID(), size: size}
	err := p.allocate(&s)
	if err == nil {
		return s, nil
	}
	full := osfs.IsFull(err)
	err = errors.Join(err, p.fs.Remove(p.path(s.id)))
	if full {
		return spare{}, fmt.Errorf("%w: %d bytes for one frame: %w", ErrNoSpace, size, err)
	}
	return spare{}, fmt.Errorf("allocate a wal file of %d bytes: %w", size, err)
}

// pop takes a ready file, unless that would leave fewer than the given number of ready files.
func (p *pool) pop(keep int) (spare, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.ready) <= keep {
		return spare{}, false
	}
	s := p.ready[0]
	p.ready = append(p.ready[:0], p.ready[1:]...)
	return s, true
}

// giveUp deletes a ready file at once, even a reserve one.
func (p *pool) giveUp() bool {
	s, ok := p.pop(0)
	if !ok {
		return false
	}
	p.mu.Lock()
	p.full = true
	p.mu.Unlock()
	return DropNow(p.fs, p.path(s.id)) == nil
}

// trim deletes ready files beyond the target.
func (p *pool) trim() error {
	for {
		s, ok := p.pop(p.target)
		if !ok {
			return nil
		}
		if err := DropNow(p.fs, p.path(s.id)); err != nil {
			return fmt.Errorf("delete a spare wal file: %w", err)
		}
	}
}

// unfilled returns a partly allocated spare file, or a spare with a new id if there is none.
func (p *pool) unfilled() spare {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.short); n > 0 {
		s := p.short[n-1]
		p.short = p.short[:n-1]
		s.size = p.size
		return s
	}
	p.next++
	return spare{id: p.next - 1, size: p.size}
}

// allocate allocates all of a file's blocks at once. It avoids writing them if the file system
// supports preallocation.
func (p *pool) allocate(s *spare) error {
	h, err := p.fs.OpenReadWrite(p.path(s.id), category)
	if err != nil {
		return err
	}
	s.written, err = takeBlocks(p.fs, h, s.size)
	if err = errors.Join(err, h.Close()); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.full = false
	return nil
}

// takeBlocks allocates a file's blocks and sets its length, so that later truncation is
// detectable. It returns how many bytes it had to fill.
func takeBlocks(fs vfs.FS, h vfs.File, size int64) (written int64, err error) {
	able, err := reserveBlocks(h, size)
	if err == nil && !able {
		written, err = size, writeNoise(h, size)
	}
	if err == nil {
		err = setLength(fs, h, size)
	}
	return written, err
}

// setLength extends a file that has just been opened to size bytes. It overwrites the last page.
func setLength(fs vfs.FS, h vfs.File, size int64) error {
	if _, inMemory := fs.(*vfs.MemFS); inMemory {
		// MemFS extends a file byte by byte in WriteAt, but in one step in Write.
		if info, err := h.Stat(); err == nil && info.Size() == 0 {
			_, err = h.Write(make([]byte, size))
			return err
		}
	}
	_, err := h.WriteAt(make([]byte, pageSize), size-pageSize)
	return err
}

// reserveBlocks preallocates a file's blocks without writing them. It returns false if the file
// system does not support that.
func reserveBlocks(h vfs.File, size int64) (able bool, err error) {
	for {
		err = h.Preallocate(0, size)
		if !syserr.Is(err, syscall.EINTR) { // EINTR: a signal, e.g. from the Go scheduler
			break
		}
	}
	if syserr.Is(err, syscall.EOPNOTSUPP, syscall.ENOSYS) {
		return false, nil
	}
	return true, err
}

// makeNoise returns incompressible bytes; zeros might occupy no blocks.
func makeNoise(n int64) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}

func writeNoise(h vfs.File, size int64) error {
	noise := makeNoise(min(fillChunk, size))
	for at := int64(0); at < size; at += int64(len(noise)) {
		n := min(int64(len(noise)), size-at)
		if _, err := h.WriteAt(noise[:n], at); err != nil {
			return err
		}
	}
	return nil
}

// fill does one bounded step of preparing a spare file, and reports whether there is more to
// do. A full disk is not an error; any returned error fails the WAL.
func (p *pool) fill() (more bool, err error) {
	p.fillMu.Lock()
	defer p.fillMu.Unlock()
	if p.closed {
		return false, nil
	}
	if p.h == nil {
		did, err := p.beginFill()
		if err != nil || p.h == nil {
			return did && err == nil, p.ignoreFull(err)
		}
	}
	if p.noise == nil {
		p.noise = makeNoise(fillChunk)
	}
	n := min(int64(len(p.noise)), p.size-p.file.written)
	if _, err := p.h.WriteAt(p.noise[:n], p.file.written); err != nil {
		return false, p.ignoreFull(p.abandon(err))
	}
	// Sync after each chunk, so that the WAL's own syncs never wait for a whole file.
	if err := p.h.SyncData(); err != nil {
		return false, p.ignoreFull(p.abandon(err))
	}
	p.file.written += n
	if p.file.written < p.size {
		return true, nil
	}
	err = p.endFill()
	return err == nil, p.ignoreFull(err)
}

// beginFill opens the next file to fill, if the pool is below its target, and reports whether
// it did any work. If the file system can preallocate blocks without writing them, no further
// filling is needed.
func (p *pool) beginFill() (bool, error) {
	p.mu.Lock()
	if len(p.ready) >= p.target {
		p.mu.Unlock()
		p.noise = nil // free it while idle
		return false, nil
	}
	p.mu.Unlock()
	p.file = p.unfilled()
	h, err := p.fs.OpenReadWrite(p.path(p.file.id), category)
	if err != nil {
		return false, fmt.Errorf("open a wal file to fill: %w", err)
	}
	info, err := h.Stat()
	if err != nil {
		return false, errors.Join(err, h.Close())
	}
	p.h, p.file.written = h, min(info.Size(), p.size)&^(pageSize-1)
	if !p.roomFor(p.size - p.file.written) {
		return false, p.abandon(syscall.ENOSPC)
	}
	able, err := reserveBlocks(h, p.size)
	if err != nil {
		return false, p.abandon(err)
	}
	if !able {
		return true, nil
	}
	// Set the full length, which shows that all blocks are allocated, even after a restart.
	if p.file.written < p.size {
		if err := setLength(p.fs, h, p.size); err != nil {
			return false, p.abandon(err)
		}
	}
	return true, p.endFill()
}

// roomFor reports whether n bytes can be allocated with headroom to spare: taking the
// last free bytes would block the checkpoint that frees space. The headroom is
// proportional, so completing a recycled file needs little.
func (p *pool) roomFor(n int64) bool {
	u, err := p.fs.GetDiskUsage(p.dir)
	return n == 0 || err != nil || u.TotalBytes == 0 || u.AvailBytes >= uint64(n+n/fillHeadroom)
}

// endFill syncs the filled file and its directory, and adds the file to the ready list.
func (p *pool) endFill() error {
	err := errors.Join(p.h.Sync(), p.h.Close())
	p.h = nil
	if err == nil {
		err = syncDir(p.fs, p.dir)
	}
	if err != nil {
		p.putOff(p.file, err)
		return fmt.Errorf("sync a filled wal file: %w", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready, p.full = append(p.ready, p.file), false
	return nil
}

// abandon closes the file being filled after an error.
func (p *pool) abandon(err error) error {
	_ = p.h.Close()
	p.h = nil
	p.putOff(p.file, err)
	return fmt.Errorf("fill a wal file: %w", err)
}

// putOff keeps a partly filled file for the next attempt, or deletes it if the disk is
// full.
func (p *pool) putOff(s spare, cause error) {
	if osfs.IsFull(cause) && DropNow(p.fs, p.path(s.id)) == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.short = append(p.short, s)
}

// ignoreFull records a disk-full error and suppresses it; other errors pass through.
func (p *pool) ignoreFull(err error) error {
	if !osfs.IsFull(err) {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.full = true
	return nil
}

func (p *pool) close() {
	p.fillMu.Lock()
	defer p.fillMu.Unlock()
	p.closed = true
	if p.h != nil {
		_ = p.h.Close()
		p.h = nil
	}
}

// syncDir makes the names in a directory durable.
func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s to sync: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

func (p *pool) space() Space {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := min(len(p.ready), p.reserve)
	var needs int64
	if missing := p.reserve + 1 - len(p.ready); missing > 0 {
		needs = int64(missing)*p.size + p.size/fillHeadroom
	}
	return Space{
		Needs:   needs,
		Pool:    int64(len(p.ready)-held) * p.size,
		Reserve: int64(held) * p.size,
		Files:   len(p.ready) + len(p.short),
		Full:    p.full,
	}
}
