package osfs

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/windows"
)

// file is a vfs.File. Each kind of sync is FlushFileBuffers, which writes the file's data and
// metadata, and then flushes the disk's cache.
type file struct{ *os.File }

func (f file) Stat() (vfs.FileInfo, error) { return stat(f.File) }
func (f file) SyncData() error             { return f.Sync() }
func (file) Prefetch(int64, int64) error   { return nil }

// Preallocate does nothing, as in Pebble. FS.OpenReadWrite tells the callers that depend on it.
func (file) Preallocate(int64, int64) error { return nil }

// SyncTo syncs the whole file, and returns true to say so.
func (f file) SyncTo(int64) (bool, error) {
	err := f.Sync()
	return err == nil, err
}

// folder is an open folder. Pebble's own does not sync on Windows.
type folder struct{ file }

// Sync makes the folder's entries durable. It needs a handle with write access, which the folder's
// own lacks, because a folder may also be opened by a user who can only read it.
func (d folder) Sync() error {
	writable, err := openShared(d.Name(), windows.GENERIC_WRITE, windows.OPEN_EXISTING, orFolder)
	if err != nil {
		return err
	}
	err = writable.Sync()
	if errors.Is(err, windows.ERROR_INVALID_FUNCTION) || errors.Is(err, errors.ErrUnsupported) {
		err = nil // a network share cannot sync a folder
	}
	return errors.Join(err, writable.Close())
}

func (d folder) SyncData() error { return d.Sync() }
