package wal

import (
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// file is an active or sealed WAL file, as opposed to a spare file in the pool.
type file struct {
	info FileInfo
	path string

	h    vfs.File // open for reading, or nil
	d    vfs.File // open for direct reads, or nil; set only while file.h is open
	refs int      // reads under way
	used uint64   // files.reads at the last read
	gone func()   // set once freed; runs after the last read
}

// files holds the WAL's active and sealed files, and a bounded set of read handles.
type files struct {
	fs  vfs.FS
	log uint16

	mu    sync.Mutex
	byNum map[FileNum]*file
	open  int
	reads uint64
}

// acquire returns a file that will not be reused before its release.
func (t *files) acquire(n FileNum) (*file, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.byNum[n]
	if f == nil {
		return nil, fmt.Errorf("%w: %d", ErrNoFile, n)
	}
	if f.h == nil {
		h, err := openChecked(t.fs, f.path, t.log, n)
		if err != nil {
			return nil, err
		}
		f.h = h
		t.open++
		t.evict(f)
	}
	t.reads++
	f.used = t.reads
	f.refs++
	return f, nil
}

func (t *files) release(f *file) {
	t.mu.Lock()
	f.refs--
	gone := f.gone
	if f.refs > 0 {
		gone = nil
	}
	if gone != nil {
		t.shut(f)
	}
	t.mu.Unlock()
	if gone != nil {
		gone()
	}
}

// evict closes the least recently used handle if too many are open.
func (t *files) evict(keep *file) {
	if t.open <= maxHandles {
		return
	}
	var oldest *file
	for _, f := range t.byNum {
		if f != keep && f.h != nil && f.refs == 0 && (oldest == nil || f.used < oldest.used) {
			oldest = f
		}
	}
	if oldest != nil {
		t.shut(oldest)
	}
}

// direct returns an acquired file's handle for direct reads, or nil if unavailable.
func (t *files) direct(f *file, fs DirectFS) vfs.File {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f.d == nil && f.gone == nil { // a freed file has been renamed
		if h, err := fs.OpenDirectRead(f.path); err == nil {
			f.d = h
		}
	}
	return f.d
}

// shut closes a file's read handles; their errors do not matter.
func (t *files) shut(f *file) {
	if f.d != nil {
		_ = f.d.Close()
		f.d = nil
	}
	if f.h != nil {
		_ = f.h.Close()
		f.h = nil
		t.open--
	}
}

func (t *files) add(info FileInfo, path string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byNum[info.Num] = &file{info: info, path: path}
}

func (t *files) seal(info FileInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byNum[info.Num].info = info
}

// retire removes a file from the table and returns it with a reference that the caller must
// release, or nil if the file is unknown. The callback gone runs after the last release.
func (t *files) retire(n FileNum, gone func()) *file {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.byNum[n]
	if f == nil {
		return nil
	}
	delete(t.byNum, n)
	f.refs++
	f.gone = gone
	return f
}

func (t *files) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.byNum)
}

// before returns the FileInfo of the files below n, in order.
func (t *files) before(n FileNum) []FileInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []FileInfo
	for num, f := range t.byNum {
		if num < n {
			all = append(all, f.info)
		}
	}
	slices.SortFunc(all, func(a, b FileInfo) int { return int(a.Num) - int(b.Num) })
	return all
}

func (t *files) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.byNum {
		if f.refs > 0 {
			f.gone = func() {} // the last release closes the file
			continue
		}
		t.shut(f)
	}
	clear(t.byNum)
}

// openChecked opens a file for reading and checks that its header matches its name.
func openChecked(fs vfs.FS, path string, log uint16, n FileNum) (vfs.File, error) {
	h, err := fs.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open wal file %d: %w", n, err)
	}
	if _, err := readFileHeader(h, path, log, n); err != nil {
		_ = h.Close()
		return nil, err
	}
	return h, nil
}

// readFileHeader reads the head of a named file.
func readFileHeader(h io.ReaderAt, path string, log uint16, n FileNum) (fileHeader, error) {
	var b [headerSize]byte
	got, err := h.ReadAt(b[:], 0)
	if err != nil && err != io.EOF {
		return fileHeader{}, fmt.Errorf("read the header of wal file %d: %w", n, err)
	}
	fh, reason := decodeFileHeader(b[:got])
	if reason == "" {
		reason = fh.check(log, n)
	}
	if reason != "" {
		return fh, &CorruptionError{File: n, Path: path, Reason: reason, Hint: hintDamage}
	}
	return fh, nil
}
