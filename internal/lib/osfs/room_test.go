package osfs

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// TestInsist runs every operation that can run out of space, on a disk that stays full until
// makeRoom has been called twice.
func TestInsist(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		var missing, asked int
		full := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if missing > 0 && op.Kind != errorfs.OpRemove {
				return cause
			}
			return nil
		})
		makeRoom := func() bool {
			asked++
			missing--
			return true
		}
		fs := Insist(errorfs.Wrap(vfs.NewMem(), full), makeRoom)
		var f vfs.File
		open := func(next vfs.File, err error) error {
			f = next
			return err
		}
		for _, c := range []struct {
			name string
			do   func() error
		}{
			{"mkdir", func() error { return fs.MkdirAll("d", 0o755) }},
			{"create", func() error { return open(fs.Create("d/a", "test")) }},
			{"write", func() error { _, err := io.WriteString(f, "one "); return err }},
			{"write on", func() error { _, err := io.WriteString(f, "two"); return err }},
			{"rename", func() error { return fs.Rename("d/a", "d/b") }},
			{"link", func() error { return fs.Link("d/b", "d/c") }},
			{"open", func() error { return open(fs.OpenReadWrite("d/b", "test")) }},
			{"write in place", func() error { _, err := f.WriteAt([]byte("2"), 4); return err }},
			{"reuse", func() error { return open(fs.ReuseForWrite("d/c", "d/d", "test")) }},
		} {
			missing, asked = 2, 0
			if err := c.do(); err != nil || asked != 2 {
				t.Fatalf("%s: %v, asked %d times for room", c.name, err, asked)
			}
		}
		got, err := fs.Open("d/b")
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(got); err != nil || string(text) != "one 2wo" {
			t.Errorf("the file has %q, %v", text, err)
		}
	}
}

// An operation is not retried if it fails for another reason than a full disk, or if no space
// can be freed.
func TestInsistEnds(t *testing.T) {
	var cause error
	asked := 0
	fs := Insist(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error { return cause })), func() bool {
		asked++
		return asked < 3
	})
	f, err := fs.Create("a", "test")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		cause error
		asked int
	}{{syscall.EIO, 0}, {syscall.ENOSPC, 3}} {
		cause, asked = c.cause, 0
		if _, err := f.Write([]byte("x")); !errors.Is(err, c.cause) || asked != c.asked {
			t.Errorf("%v: %v, asked %d times for room, want %d", c.cause, err, asked, c.asked)
		}
	}
}
