package segment

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// interleavedFS counts open files, and calls a function where another goroutine could run.
type interleavedFS struct {
	vfs.FS
	afterOpen, beforeRemove func()
	open                    int
}

func (fs *interleavedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	fs.open++
	if fs.afterOpen != nil {
		fs.afterOpen()
	}
	return countedFile{f, fs}, nil
}

func (fs *interleavedFS) Remove(name string) error {
	if fs.beforeRemove != nil {
		fs.beforeRemove()
	}
	return fs.FS.Remove(name)
}

type countedFile struct {
	vfs.File
	fs *interleavedFS
}

func (f countedFile) Close() error {
	f.fs.open--
	return f.File.Close()
}

func TestRemovedFileIsClosed(t *testing.T) {
	for name, interleave := range map[string]func(fs *interleavedFS, read, remove func()){
		"read before the removal": func(_ *interleavedFS, read, remove func()) { read(); remove() },
		"read during the removal": func(fs *interleavedFS, read, remove func()) { fs.beforeRemove = read; remove() },
		"removal during the read": func(fs *interleavedFS, read, remove func()) { fs.afterOpen = remove; read() },
	} {
		t.Run(name, func(t *testing.T) {
			fs := &interleavedFS{FS: vfs.NewMem()}
			put(t, fs.FS, "dat", []byte("x"))
			r := NewReader(fs, 3, 0)
			defer r.Close()
			got := make([]byte, 1)
			read := func() {
				if err := r.ReadData("dat", got, 0); err != nil || string(got) != "x" {
					t.Fatalf("read %q, %v", got, err)
				}
			}
			remove := func() {
				if err := r.RemoveData("dat"); err != nil {
					t.Fatal(err)
				}
			}
			interleave(fs, read, remove)
			if fs.open != 0 {
				t.Errorf("%d handles keep the file's disk space", fs.open)
			}
			if err := r.ReadData("dat", got, 0); !errors.Is(err, ErrGone) {
				t.Errorf("reading the removed file: %v", err)
			}
		})
	}
}
