//go:build !portable

package osfs

import (
	"os"
	"sync"
	"syscall"
	"time"
)

// Remove removes a file. A large one is unlinked at once and its blocks are freed
// gradually: with discard enabled, freeing 64 MiB at once stalls all writes to the disk
// for 10 to 40 ms.
//
// It is a plain unlink if the file has another name or handle, too many files are
// queued, or the disk is nearly full.
func (fs FS) Remove(name string) error {
	f := fs.reaper.claim(name)
	if err := fs.FS.Remove(name); err != nil || f == nil {
		if f != nil {
			_ = f.Close()
		}
		return err
	}
	fs.reaper.add(f)
	return nil
}

const (
	// freedStep is how many bytes of a file are freed per step, and freedPause is the time
	// between steps.
	freedStep  = 1 << 20
	freedPause = time.Millisecond
	// maxQueuedFiles is the most files that may wait to be freed.
	maxQueuedFiles = 64
	// scarce sets the threshold for a nearly full disk: if less than the fraction 1/scarce is
	// free, files are freed at once.
	scarce = 16
)

// reaper frees the blocks of files that are removed.
type reaper struct {
	mu     sync.Mutex
	queued []*os.File
	busy   bool // the goroutine is running
}

// claim opens a file that is worth freeing gradually. It returns nil for other files.
func (r *reaper) claim(name string) *os.File {
	if r == nil {
		return nil
	}
	i, err := os.Lstat(name)
	if err != nil || !i.Mode().IsRegular() || i.Size() <= 2*freedStep {
		return nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return nil // the removal will report any real error
	}
	return f
}

// add queues an unlinked file to be freed.
func (r *reaper) add(f *os.File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queued) >= maxQueuedFiles || !unshared(f) {
		_ = f.Close() // frees the file unless it has other references
		return
	}
	r.queued = append(r.queued, f)
	if !r.busy {
		r.busy = true
		go r.run()
	}
}

func (r *reaper) run() {
	for {
		r.mu.Lock()
		if len(r.queued) == 0 {
			r.queued, r.busy = nil, false
			r.mu.Unlock()
			return
		}
		f := r.queued[0]
		r.queued = r.queued[1:]
		r.mu.Unlock()
		shrink(f)
		_ = f.Close()
	}
}

// shrink truncates a file step by step until only the last piece is left.
func shrink(f *os.File) {
	i, err := f.Stat()
	if err != nil {
		return
	}
	for size := i.Size() - freedStep; size > 0 && !short(f); size -= freedStep {
		if err := f.Truncate(size); err != nil {
			return
		}
		time.Sleep(freedPause)
	}
}

// short reports whether the file's disk is nearly full.
func short(f *os.File) bool {
	var s syscall.Statfs_t
	err := syscall.Fstatfs(int(f.Fd()), &s)
	return err != nil || s.Bavail < s.Blocks/scarce
}

// unshared reports whether f is the last reference to its file: it has no links, so it
// cannot be reopened, and a write lease is granted (fcntl(2), F_SETLEASE), so it is not
// open elsewhere.
func unshared(f *os.File) bool {
	i, err := f.Stat()
	if err != nil {
		return false
	}
	if s, ok := i.Sys().(*syscall.Stat_t); !ok || s.Nlink != 0 {
		return false
	}
	_, _, e := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_SETLEASE, syscall.F_WRLCK)
	return e == 0
}
