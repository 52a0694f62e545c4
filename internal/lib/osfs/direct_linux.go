//go:build !portable

package osfs

import (
	"fmt"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// OpenDirect opens or creates a file with O_DIRECT and O_DSYNC (open(2)): each WriteAt
// is durable on return, including the metadata needed to read it. Offset, length and
// buffer address must be multiples of 4 KiB, which suits all disks. File systems
// without direct I/O fail either the open or the write.
//
// Other handles may read the file: each write invalidates the cached pages.
func (fs FS) OpenDirect(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|syscall.O_DIRECT|syscall.O_DSYNC, 0o666)
	if err != nil {
		return nil, fmt.Errorf("open for direct writes: %w", err)
	}
	return direct{f}, nil
}

// OpenDirectRead opens a file for reads that bypass the page cache, aligned as for
// OpenDirect.
func (fs FS) OpenDirectRead(name string) (vfs.File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_DIRECT, 0)
	if err != nil {
		return nil, fmt.Errorf("open for direct reads: %w", err)
	}
	return direct{f}, nil
}

// direct is a file whose reads and writes bypass the page cache.
type direct struct{ *os.File }

// keepSize is FALLOC_FL_KEEP_SIZE of fallocate(2).
const keepSize = 1

func (f direct) Preallocate(off, n int64) error {
	return syscall.Fallocate(int(f.Fd()), keepSize, off, n)
}

// Prefetch does nothing: there is no cache to read into.
func (f direct) Prefetch(int64, int64) error { return nil }

func (f direct) SyncData() error { return syscall.Fdatasync(int(f.Fd())) }

// SyncTo does nothing, and returns false to say that it did not sync the file.
func (f direct) SyncTo(int64) (bool, error) { return false, nil }

func (f direct) Stat() (vfs.FileInfo, error) { return stat(f.File) }
