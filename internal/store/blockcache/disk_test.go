package blockcache

import (
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func files(t *testing.T, fs vfs.FS) []string {
	t.Helper()
	names, err := fs.List("cache")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	return names
}

func TestEvictsLeastRecentlyUsed(t *testing.T) {
	fs := vfs.NewMem()
	d := New(fs, "cache", 10)
	d.Put(Key{"a", 0}, []byte("zero"))
	d.Put(Key{"a", 1}, []byte("one"))
	d.Get(Key{"a", 0}, newBuffer)
	d.Put(Key{"b", 0}, []byte("other"))
	if d.Put(Key{"c", 0}, make([]byte, 11)) {
		t.Error("a block above the limit was cached")
	}
	for key, want := range map[Key]string{{"a", 0}: "zero", {"a", 1}: "", {"b", 0}: "other", {"c", 0}: ""} {
		if got := d.Get(key, newBuffer); string(got) != want {
			t.Errorf("%v: %q, want %q", key, got, want)
		}
	}
	d.Put(Key{"b", 0}, []byte("again"))
	if got := files(t, fs); len(got) != 2 || d.Size() != 9 {
		t.Errorf("%d bytes in the files %q", d.Size(), got)
	}
}

func TestDeletesOnlyItsOwnOldFiles(t *testing.T) {
	fs := vfs.NewMem()
	old := New(fs, "cache", 10)
	old.Put(Key{"a", 0}, []byte("x"))
	old.Put(Key{"a", 1}, []byte("y"))
	if _, err := fs.Create("cache/notes.txt", category); err != nil {
		t.Fatal(err)
	}
	New(fs, "cache", 10).Put(Key{"b", 0}, []byte("z"))
	if got := files(t, fs); !slices.Equal(got, []string{"1.block", "notes.txt"}) {
		t.Errorf("the folder has %q", got)
	}
	if got := old.Get(Key{"a", 1}, newBuffer); got != nil || old.Has(Key{"a", 1}) {
		t.Errorf("a block whose file is gone: %q", got)
	}
}

// fullFS cannot create files once full is set.
type fullFS struct {
	vfs.FS
	full bool
}

func (f *fullFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if f.full {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name, c)
}

func TestFullDiskFreesSpace(t *testing.T) {
	fs := &fullFS{FS: vfs.NewMem()}
	d := New(fs, "cache", 100)
	for i := range 4 {
		d.Put(Key{"a", i}, []byte("x"))
	}
	fs.full = true
	if d.Put(Key{"b", 0}, []byte("x")) || d.Size() != 2 || len(files(t, fs)) != 2 {
		t.Errorf("%d bytes in the files %q", d.Size(), files(t, fs))
	}
}

func TestSetLimitFreesSpace(t *testing.T) {
	fs := vfs.NewMem()
	d := New(fs, "cache", 100)
	for i := range 4 {
		d.Put(Key{"a", i}, []byte("x"))
	}
	d.SetLimit(1)
	if d.Put(Key{"b", 0}, []byte("xx")) || !d.Has(Key{"a", 3}) || len(files(t, fs)) != 1 {
		t.Errorf("%d bytes in the files %q", d.Size(), files(t, fs))
	}
	New(fs, "cache", 100).SetLimit(100)
	if len(files(t, fs)) != 0 {
		t.Errorf("after a restart the folder has %q", files(t, fs))
	}
}

func newBuffer(capacity int) []byte { return make([]byte, 0, capacity) }
