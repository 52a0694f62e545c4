package mapped

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
)

const (
	// BlockSize is the unit of loading, in bytes: one huge page.
	BlockSize = 2 << 20
	// leastMarked is the size of the smallest batch that Marks remembers, in bytes.
	leastMarked = 1 << 10
)

// ErrFault reports that a mapped page could not be read when it was touched.
var ErrFault = errors.New("a mapped file could not be read")

// File is a read-only mapping. Its methods are safe for concurrent use, except Close.
type File struct {
	fd     int
	bytes  []byte
	blocks []block
	marks  atomicptr.Pointer[Marks]

	mu      sync.Mutex
	changed int64 // the file's change time at the last check, in ns
}

// block is BlockSize bytes of a file.
type block struct {
	mu     sync.Mutex // held while the block is checked or read
	loaded bool       // it has been loaded at least once, so marks may depend on its pages
}

// Open maps the first size bytes of an open file, which must stay open until Close. It reads nothing.
// The error is errors.ErrUnsupported if no file can be mapped on this system.
func Open(fd uintptr, size int64) (*File, error) {
	b, err := mapFile(int(fd), size)
	if err != nil {
		return nil, err
	}
	f := &File{fd: int(fd), bytes: b, blocks: make([]block, (size+BlockSize-1)/BlockSize)}
	f.forget()
	return f, nil
}

// Bytes returns the whole mapping, which is valid until Close. Only loaded blocks may be used.
func (f *File) Bytes() []byte { return f.bytes }

// Load makes the blocks from first to last resident, and returns the marks that are valid for them.
// evicted reports that a block had been loaded before, and had to be loaded again.
func (f *File) Load(first, last int) (m *Marks, evicted bool, err error) {
	if err := f.checkUnchanged(); err != nil {
		return nil, false, err
	}
	for i := first; i <= last; i++ {
		again, err := f.load(i)
		if err != nil {
			return nil, false, fmt.Errorf("reading block %d of a mapped file: %w", i, err)
		}
		evicted = evicted || again
	}
	return atomicptr.Load(&f.marks), evicted, nil
}

func (f *File) checkUnchanged() error {
	changed, err := changeTime(f.fd)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if changed != f.changed {
		f.changed = changed
		f.forget()
	}
	return nil
}

func (f *File) load(i int) (again bool, err error) {
	b, pages := &f.blocks[i], f.bytes[i*BlockSize:min((i+1)*BlockSize, len(f.bytes))]
	b.mu.Lock()
	defer b.mu.Unlock()
	again = b.loaded
	if again {
		if present(pages) {
			return false, nil
		}
		f.forget() // before the pages return, since other readers may then use them
	}
	b.loaded = true
	return again, populate(pages)
}

// forget replaces the marks. A reader that still verifies the old pages marks them in the old value.
func (f *File) forget() {
	atomicptr.Store(&f.marks, &Marks{make([]atomic.Uint64, len(f.bytes)/leastMarked/64+1)})
}

// Close unmaps the file.
func (f *File) Close() { unmap(f.bytes) }

// Marks is a set of verified batches, by position in the file. It ignores small batches, which are
// cheap to verify again, so that one bit per KiB is enough. It is safe for concurrent use.
type Marks struct{ bits []atomic.Uint64 }

// Has reports whether the batch of n bytes at pos has been verified.
func (m *Marks) Has(pos int64, n int) bool {
	return n >= leastMarked && m.bits[pos/leastMarked/64].Load()&(1<<(pos/leastMarked%64)) != 0
}

// Add records that the batch of n bytes at pos has been verified.
func (m *Marks) Add(pos int64, n int) {
	if n >= leastMarked {
		m.bits[pos/leastMarked/64].Or(1 << (pos / leastMarked % 64))
	}
}

// Guard calls fn and returns its error, or ErrFault if it touched a page that cannot be read.
func Guard(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch p := recover(); p.(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = ErrFault
		default:
			panic(p)
		}
	}()
	return fn()
}
