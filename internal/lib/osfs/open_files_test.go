package osfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// The tests of this file state what the store relies on. Only on Windows do they test this package's own code.

// folderOnDisk is a folder of the real file system.
type folderOnDisk struct {
	*testing.T
	fs  vfs.FS
	dir string
}

func newFolder(t *testing.T) folderOnDisk { return folderOnDisk{t, New(), t.TempDir()} }

func (d folderOnDisk) path(name string) string { return filepath.Join(d.dir, name) }

func (d folderOnDisk) check(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

// keep leaves a file open until the test ends.
func (d folderOnDisk) keep(f vfs.File, err error) vfs.File {
	d.Helper()
	d.check(err)
	d.Cleanup(func() { f.Close() })
	return f
}

// create returns a file with the given content, which stays open.
func (d folderOnDisk) create(name, content string) vfs.File {
	d.Helper()
	f := d.keep(d.fs.Create(d.path(name), "test"))
	_, err := io.WriteString(f, content)
	d.check(errors.Join(err, f.Sync()))
	return f
}

func (d folderOnDisk) expectContent(f vfs.File, want string) {
	d.Helper()
	if got, err := io.ReadAll(io.NewSectionReader(f, 0, 100)); err != nil || string(got) != want {
		d.Errorf("the file has %q, %v; want %q", got, err, want)
	}
}

func (d folderOnDisk) expectNames(want ...string) {
	d.Helper()
	got, err := d.fs.List(d.dir)
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		d.Errorf("the folder has %q, %v; want %q", got, err, want)
	}
}

func TestOpenFileIsRenamed(t *testing.T) {
	d := newFolder(t)
	writer := d.create("spare", "one")
	reader := d.keep(d.fs.Open(d.path("spare")))
	d.check(d.fs.Rename(d.path("spare"), d.path("active")))
	_, err := writer.WriteAt([]byte(" two"), 3)
	d.check(errors.Join(err, writer.SyncData(), d.keep(d.fs.OpenDir(d.dir)).Sync()))
	d.expectNames("active")
	d.expectContent(reader, "one two")

	recycled := d.keep(d.fs.ReuseForWrite(d.path("active"), d.path("next"), "test"))
	_, err = io.WriteString(recycled, "ONE")
	d.check(err)
	d.expectNames("next")
	d.expectContent(reader, "ONE two")
}

func TestOpenFileIsRemoved(t *testing.T) {
	d := newFolder(t)
	d.create("index", "old")
	reader := d.keep(d.fs.OpenReadWrite(d.path("index"), "test"))
	d.check(d.fs.Remove(d.path("index")))
	d.expectNames()
	if _, err := d.fs.Open(d.path("index")); !errors.Is(err, fs.ErrNotExist) {
		t.Error("opening a removed file:", err)
	}
	if err := d.fs.Remove(d.path("index")); !errors.Is(err, fs.ErrNotExist) {
		t.Error("removing it again:", err)
	}
	d.expectContent(d.create("index", "new"), "new")
	d.expectContent(reader, "old")
}

func TestOpenFileIsCreatedAgain(t *testing.T) {
	d := newFolder(t)
	old := d.create("index", "old and long")
	d.expectContent(d.create("index", "new"), "new")
	d.expectContent(old, "old and long")
	d.expectNames("index")
}

func TestRemoveAll(t *testing.T) {
	d := newFolder(t)
	d.check(d.fs.MkdirAll(d.path("sql/state"), 0o700))
	for _, name := range []string{"kept", "sql/LOCK", "sql/state/table"} {
		d.check(d.create(name, "content").Close())
	}
	for range 2 { // a folder that is missing is no error
		d.check(d.fs.RemoveAll(d.path("sql")))
		d.expectNames("kept")
	}
}

// A folder that serves as a bucket replaces objects while they are being read.
func TestFileIsReplacedUnderReaders(t *testing.T) {
	d := newFolder(t)
	d.check(d.create("object", "old").Close())
	d.check(d.create("temporary", "new").Close())
	reader, err := d.fs.Open(d.path("object"))
	d.check(err)
	renamed := make(chan error)
	go func() { renamed <- d.fs.Rename(d.path("temporary"), d.path("object")) }()
	for range 100 {
		d.expectContent(reader, "old")
	}
	d.check(errors.Join(reader.Close(), <-renamed))
	d.expectContent(d.keep(d.fs.Open(d.path("object"))), "new")
}

// The store tells a folder that is in use from one that cannot be written by the kind of error.
func TestLock(t *testing.T) {
	d := newFolder(t)
	lock, err := d.fs.Lock(d.path("LOCK"))
	d.check(err)
	_, err = d.fs.Lock(d.path("LOCK"))
	if _, ofPath := errors.AsType[*fs.PathError](err); err == nil || ofPath {
		t.Errorf("locking twice: %v", err)
	}
	_, err = d.fs.Lock(d.path("missing/LOCK"))
	if _, ofPath := errors.AsType[*fs.PathError](err); !ofPath || syserr.Is(err, syscall.EAGAIN) {
		t.Errorf("locking in a folder that does not exist: %v", err)
	}
	d.check(lock.Close())
	lock, err = d.fs.Lock(d.path("LOCK"))
	d.check(err)
	d.check(lock.Close())
}
