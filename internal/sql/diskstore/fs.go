package diskstore

import (
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// failingFS hides the errors of writes from Pebble, and fails the database instead. After a
// failure it changes and opens no file, so the folder can be given to a new database while the old
// one is still closing.
type failingFS struct {
	vfs.FS
	health *health
	mu     sync.RWMutex // read-locked during each change to the folder, and during Open
}

// change runs a change to the folder unless the database has failed, and reports whether it worked.
func (fs *failingFS) change(fn func() error) bool {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	if fs.health.err() != nil {
		return false
	}
	err := fn()
	_ = fs.health.check(err)
	return err == nil
}

// detach waits for the changes that began before the database failed.
func (fs *failingFS) detach() {
	fs.mu.Lock()
	defer fs.mu.Unlock()
}

// Open fails once the database has failed. The next database numbers its files from 1 again, and
// Pebble's background work panics if it finds another database's table under the name of its own.
func (fs *failingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	if err := fs.health.err(); err != nil {
		return nil, err
	}
	return fs.FS.Open(name, options...)
}

// writable opens a file, or returns one that discards what is written if that fails.
func (fs *failingFS) writable(open func() (vfs.File, error)) (f vfs.File, err error) {
	if !fs.change(func() error { f, err = open(); return err }) {
		if f, err = vfs.NewMem().Create("discarded", vfs.WriteCategoryUnspecified); err != nil {
			return nil, err
		}
	}
	return failingFile{f, fs.health}, nil
}

func (fs *failingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.writable(func() (vfs.File, error) { return fs.FS.Create(name, category) })
}

func (fs *failingFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.writable(func() (vfs.File, error) { return fs.FS.ReuseForWrite(old, name, category) })
}

func (fs *failingFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return failingFile{f, fs.health}, nil
}

func (fs *failingFS) Remove(name string) error {
	fs.change(func() error {
		if err := fs.FS.Remove(name); !oserror.IsNotExist(err) {
			return err
		}
		return nil
	})
	return nil
}

func (fs *failingFS) Rename(old, name string) error {
	fs.change(func() error { return fs.FS.Rename(old, name) })
	return nil
}

func (fs *failingFS) MkdirAll(dir string, perm os.FileMode) error {
	fs.change(func() error { return fs.FS.MkdirAll(dir, perm) })
	return nil
}

// Lock locks nothing: the data folder is locked, and a failed database may never release a lock.
func (*failingFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Unwrap lets Pebble find the file system beneath.
func (fs *failingFS) Unwrap() vfs.FS { return fs.FS }

type failingFile struct {
	vfs.File
	health *health
}

func (f failingFile) try(fn func() error) error {
	if f.health.err() == nil {
		_ = f.health.check(fn())
	}
	return nil
}

func (f failingFile) Write(p []byte) (int, error) {
	return len(p), f.try(func() error { _, err := f.File.Write(p); return err })
}

func (f failingFile) SyncTo(length int64) (full bool, err error) {
	err = f.try(func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

func (f failingFile) Sync() error     { return f.try(f.File.Sync) }
func (f failingFile) SyncData() error { return f.try(f.File.SyncData) }

// Preallocate does nothing, because it is only a hint.
func (failingFile) Preallocate(_, _ int64) error { return nil }

func (f failingFile) Close() error {
	_ = f.health.check(f.File.Close())
	return nil
}
