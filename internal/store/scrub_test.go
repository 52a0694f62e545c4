package store

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// cachedReadFS fails the test if a level 1 file is read through the page cache while its field
// refuse points to true.
type cachedReadFS struct {
	crashfs.Direct
	t      *testing.T
	refuse *bool
}

func (fs cachedReadFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.Direct.Open(name, opts...)
	if err == nil && strings.HasSuffix(name, ".seg") {
		f = cachedReadFile{f, fs}
	}
	return f, err
}

type cachedReadFile struct {
	vfs.File
	fs cachedReadFS
}

func (f cachedReadFile) ReadAt(p []byte, off int64) (int, error) {
	if *f.fs.refuse {
		f.fs.t.Errorf("%d bytes at offset %d are read through the page cache", len(p), off)
	}
	return f.File.ReadAt(p, off)
}

// The scrubber bypasses the page cache, and still finds a flipped bit in a level 1 file.
func TestScrubberBypassesThePageCache(t *testing.T) {
	mem, refuse := vfs.NewMem(), false
	x := mixedStore(t, smallFiles(cachedReadFS{crashfs.Direct{FS: mem}, t, &refuse}))
	defer x.s.Close()
	refuse = true
	scrubAll(x.s)
	if len(x.s.Damage()) > 0 {
		t.Fatalf("an intact store: %+v", x.s.Damage())
	}
	refuse = false
	for _, f := range x.s.files.all() {
		if f.level > 0 {
			flipAt(t, mem, f.path, func(n int) int { return n - 1 })
			break
		}
	}
	scrubAll(x.s)
	if len(x.s.Damage()) != 1 {
		t.Errorf("the scrubber has found %+v", x.s.Damage())
	}
}
