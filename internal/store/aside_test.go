package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestSetAsideIsResumed: wherever SetAside is interrupted, a second call leaves an empty store,
// with all the data in the subdirectory.
func TestSetAsideIsResumed(t *testing.T) {
	for failAt, interrupted := 0, true; interrupted; failAt++ {
		fs := vfs.NewMem()
		x := openSimple(t, Options{FS: fs, WALFileSize: 32 << 10})
		x.put(3, 1000, 0, 1)
		x.checkpoint()
		if _, err := Lock(x.s.o); !errors.Is(err, ErrLocked) {
			t.Fatalf("locking an open store: %v", err)
		}
		if err := x.s.Close(); err != nil {
			t.Fatal(err)
		}
		l, err := Lock(Options{FS: fs, Dir: "data"})
		if err != nil {
			t.Fatal(err)
		}
		operations := 0
		l.o.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(errorfs.Op) error {
			operations++
			if operations > failAt {
				return errorfs.ErrInjected
			}
			return nil
		}))
		interrupted = l.SetAside("aside", newestFormat) != nil
		l.o.FS = fs
		if err := errors.Join(l.SetAside("aside", newestFormat), l.Close()); err != nil {
			t.Fatal(err)
		}
		for dir, want := range map[string]int{"data": 0, "data/aside": 1} {
			s, err := Open(Options{FS: fs, Dir: dir, WALFileSize: x.s.o.WALFileSize})
			if err != nil {
				t.Fatalf("interrupted at operation %d: %v", failAt, err)
			}
			if got := len(s.Partitions()); got != want {
				t.Errorf("interrupted at operation %d: %s has %d partitions", failAt, dir, got)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
