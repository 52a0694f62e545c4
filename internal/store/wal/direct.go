package wal

import (
	"errors"
	"fmt"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/store/cache"
)

// DirectFS is a file system with direct I/O. The WAL uses it if Options.FS implements it and a
// test write succeeds.
type DirectFS interface {
	// OpenDirect opens or creates a file. Each WriteAt is durable on return, including
	// the metadata needed to read it, and visible through other handles. Offset, length
	// and buffer address must be multiples of 4 KiB.
	OpenDirect(name string, category vfs.DiskWriteCategory) (vfs.File, error)
	// OpenDirectRead opens an existing file for reading, with the same alignment rules.
	OpenDirectRead(name string) (vfs.File, error)
}

// PageSize is what direct reads are aligned to, in the file and in memory.
const PageSize = pageSize

// Aligned reports whether p's address and length are page-aligned, as direct I/O requires.
func Aligned(p []byte) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(p)))%pageSize == 0 && len(p)%pageSize == 0
}

// Direct reports whether ReadDirect uses direct I/O.
func (l *Log) Direct() bool { return l.direct != nil }

// ReadDirect is like ReadAt, but uses direct I/O, which is cheaper for large one-time reads. It
// falls back to ReadAt if direct I/O is unavailable, or if p or off is not page-aligned.
func (l *Log) ReadDirect(n FileNum, p []byte, off int64) (int, error) {
	if l.direct == nil || !Aligned(p) || off%pageSize != 0 {
		return l.ReadAt(n, p, off)
	}
	f, err := l.files.acquire(n)
	if err != nil {
		return 0, err
	}
	got := 0
	if h := l.files.direct(f, l.direct); h != nil {
		got, _ = h.ReadAt(p, off)
	}
	l.files.release(f)
	if got == len(p) {
		return got, nil
	}
	return l.ReadAt(n, p, off) // on failure, ReadAt returns the proper error
}

// probeName is the temporary file that tests direct I/O.
const probeName = "direct-probe"

// probe tests whether the directory supports direct I/O.
func (l *Log) probe() {
	fs, ok := l.o.FS.(DirectFS)
	if !ok {
		return
	}
	path := l.o.FS.PathJoin(l.o.Dir, probeName)
	f, err := fs.OpenDirect(path, category)
	if err == nil {
		_, err = osfs.InsistFile(f, l.makeRoom).WriteAt(cache.Aligned(pageSize), 0)
		err = errors.Join(err, f.Close(), l.o.FS.Remove(path))
	}
	if err != nil {
		l.o.Logger.Info("the file system does not support direct I/O; the log goes through the page cache", "dir", l.o.Dir, "reason", err)
		return
	}
	l.direct, l.writeQueue = fs, goroutineQueue{}
	if q, ok := fs.(WriteQueue); ok {
		l.writeQueue = q
	}
}

// openActive opens a file for the writer, with retries on a full disk: on some file
// systems even overwriting needs space.
func (l *Log) openActive(path string) (f vfs.File, err error) {
	if l.direct != nil {
		f, err = l.direct.OpenDirect(path, category)
	} else {
		f, err = l.o.FS.OpenReadWrite(path, category)
	}
	if err != nil {
		return nil, fmt.Errorf("open for writing: %w", err)
	}
	return osfs.InsistFile(f, l.makeRoom), nil
}
