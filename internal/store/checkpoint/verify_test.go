package checkpoint

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func putPage(t *testing.T, d *DB, n int) {
	t.Helper()
	mustCommit(t, d, &Cut{Groups: []GroupCut{{Group: Group{ID: 1}, Pages: []Page{{fmt.Append(nil, n), fmt.Appendf(nil, "%0500d", n)}}}}})
}

func unpaced(int64) bool { return true }

// Verify finds a flipped bit in each kind of file, and replaces a damaged log without losing
// data.
func TestVerifyFindsAFlippedBit(t *testing.T) {
	for _, pattern := range []string{"*.sst", "MANIFEST-*", "OPTIONS-*", "*.log"} {
		dir := t.TempDir()
		d, err := Open(vfs.Default, dir, quiet, true)
		if err != nil {
			t.Fatal(err)
		}
		putPage(t, d, 1)
		if err := d.db.Flush(); err != nil {
			t.Fatal(err)
		}
		putPage(t, d, 2)
		want := pages(t, d, 1)
		if replaced, err := d.Verify(unpaced); replaced != "" || err != nil {
			t.Fatalf("an intact database: %q, %v", replaced, err)
		}
		paths, _ := filepath.Glob(filepath.Join(dir, pattern))
		path := slices.Max(paths)
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[30] ^= 4
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		replaced, found := d.Verify(unpaced)
		if pattern == "*.log" {
			if err := d.db.Flush(); replaced != path || found != nil || err != nil {
				t.Fatalf("a damaged log: %q, %v, %v", replaced, found, err)
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			d, err = Open(vfs.Default, dir, quiet, false)
			if err != nil || pages(t, d, 1) != want {
				t.Fatalf("pages are lost: %v", err)
			}
		} else if !IsDamage(found) {
			t.Errorf("%s: %v", path, found)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEveryByteOfATableIsVerified: a flipped bit is found, or lies in the footer's padding.
func TestEveryByteOfATableIsVerified(t *testing.T) {
	dir := t.TempDir()
	d, err := Open(vfs.Default, dir, quiet, true)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	putPage(t, d, 1)
	if err := d.db.Flush(); err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	b, err := os.ReadFile(paths[0])
	if err != nil {
		t.Fatal(err)
	}
	const footer = 64
	path := filepath.Join(t.TempDir(), "copy")
	for i := range b {
		flipped := slices.Clone(b)
		flipped[i] ^= 1 << (i % 8)
		if err := os.WriteFile(path, flipped, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := d.verifyTable(path); !IsDamage(err) && (err != nil || i < len(b)-footer) {
			t.Errorf("byte %d of %d: %v", i, len(b), err)
		}
	}
}

// Verify reports no damage while concurrent commits recycle logs and compact tables.
func TestVerifyBesideCommits(t *testing.T) {
	d := mustOpen(t, vfs.NewMem())
	defer d.Close()
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-stop:
				return
			default:
			}
			if replaced, err := d.Verify(unpaced); replaced != "" || err != nil {
				t.Errorf("an intact database: %q, %v", replaced, err)
				return
			}
		}
	}()
	for n := range 10_000 {
		putPage(t, d, n%3000)
	}
	close(stop)
	<-ended
}
