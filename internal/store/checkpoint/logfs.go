package checkpoint

import (
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// logFS fails the database when a file of Pebble's write-ahead log cannot be created or
// written, and hides the error from Pebble. Pebble panics if it sees such an error while it
// switches to a new log, and its deferred unlock turns the panic into a crash of the process.
type logFS struct {
	vfs.FS
	log *logger
	// written remembers the checksums of the files that are not tables, for Verify.
	written *writtenFiles
}

// check returns err while the database is opening. Later, an error blocks the calling goroutine
// permanently, because neither returning nor exiting the goroutine is safe.
func (l *logger) check(err error) error {
	if err == nil || l.opening.Load() {
		return err
	}
	l.fail(fmt.Errorf("%w: %w", ErrFailed, err))
	l.once.Do(func() { close(l.exited) })
	select {}
}

func (fs logFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	return fs.watch(name, f, err)
}

func (fs logFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, category)
	return fs.watch(name, f, err)
}

// Rename tracks the renaming of the options file, which is written under a temporary name.
func (fs logFS) Rename(old, name string) error {
	err := fs.FS.Rename(old, name)
	if err == nil {
		fs.written.renamed(old, name)
	}
	return err
}

// OpenDir intercepts errors on the directory too, because Pebble syncs the directory after
// creating a new log.
func (fs logFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return logFile{f, fs.log}, nil
}

func (fs logFS) watch(name string, f vfs.File, err error) (vfs.File, error) {
	if err == nil {
		f = fs.written.track(name, f)
	}
	switch {
	case !strings.HasSuffix(name, ".log"):
		return f, err
	case err != nil:
		return nil, fs.log.check(err)
	}
	return logFile{f, fs.log}, nil
}

// Unwrap lets Pebble find the file system beneath.
func (fs logFS) Unwrap() vfs.FS { return fs.FS }

type logFile struct {
	vfs.File
	log *logger
}

func (f logFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.log.check(err)
}

func (f logFile) Sync() error     { return f.log.check(f.File.Sync()) }
func (f logFile) SyncData() error { return f.log.check(f.File.SyncData()) }
