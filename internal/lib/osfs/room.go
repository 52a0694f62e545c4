package osfs

import (
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// IsFull reports whether an error says that there is no room: the disk is full, or
// a quota is used up.
func IsFull(err error) bool {
	return syserr.Is(err, syscall.ENOSPC, syscall.EDQUOT)
}

// Insist wraps fs so that operations that fail for lack of space are retried while
// makeRoom returns true. makeRoom may free space or wait; it is called concurrently on
// the writers' goroutines.
//
// Only a failed write detects every kind of full disk: statfs ignores quotas, and
// copy-on-write file systems (btrfs, ZFS) need space even to overwrite. Syncs are not
// retried, because the dirty data may already be lost.
func Insist(fs vfs.FS, makeRoom func() bool) vfs.FS { return insistent{fs, makeRoom} }

// InsistFile is Insist for an open file.
func InsistFile(f vfs.File, makeRoom func() bool) vfs.File { return insistentFile{f, makeRoom} }

type insistent struct {
	vfs.FS
	makeRoom func() bool
}

// Unwrap lets Pebble find the file system beneath.
func (fs insistent) Unwrap() vfs.FS { return fs.FS }

// try calls do until it succeeds, it fails for a reason other than a full disk, or makeRoom
// returns false.
func (fs insistent) try(do func() error) error {
	err := do()
	for IsFull(err) && fs.makeRoom() {
		err = do()
	}
	return err
}

func (fs insistent) open(do func() (vfs.File, error)) (f vfs.File, err error) {
	err = fs.try(func() error {
		f, err = do()
		return err
	})
	if err != nil {
		return nil, err
	}
	return insistentFile{f, fs.makeRoom}, nil
}

// Create implements vfs.FS.
func (fs insistent) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(func() (vfs.File, error) { return fs.FS.Create(name, c) })
}

// OpenReadWrite implements vfs.FS.
func (fs insistent) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.open(func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, c, opts...) })
}

// ReuseForWrite implements vfs.FS.
func (fs insistent) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(func() (vfs.File, error) { return fs.FS.ReuseForWrite(from, to, c) })
}

// Link implements vfs.FS.
func (fs insistent) Link(from, to string) error {
	return fs.try(func() error { return fs.FS.Link(from, to) })
}

// Rename implements vfs.FS.
func (fs insistent) Rename(from, to string) error {
	return fs.try(func() error { return fs.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (fs insistent) MkdirAll(dir string, perm os.FileMode) error {
	return fs.try(func() error { return fs.FS.MkdirAll(dir, perm) })
}

type insistentFile struct {
	vfs.File
	makeRoom func() bool
}

// Write implements vfs.File.
func (f insistentFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	for IsFull(err) && f.makeRoom() {
		var more int
		more, err = f.File.Write(p[n:])
		n += more
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f insistentFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	for IsFull(err) && f.makeRoom() {
		n, err = f.File.WriteAt(p, off) // retry the whole buffer: direct writes must be whole pages
	}
	return n, err
}
