package store

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// Only newly created directories are synced: existing ancestors may not support it (autofs,
// squashfs).
func TestFoldersAboveAreLeftAlone(t *testing.T) {
	disk := crashfs.New()
	if err := disk.MkdirAll("mnt/old", dirMode); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"mnt", "mnt/old"} { // make the existing folders durable
		if err := syncDir(disk, dir); err != nil {
			t.Fatal(err)
		}
	}
	if err := syncDir(disk, "."); err != nil {
		t.Fatal(err)
	}
	broken := "mnt"
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync && strings.Trim(op.Path, "/.") == broken {
			return syscall.EINVAL
		}
		return nil
	}))
	o := Options{FS: fs, Dir: "mnt/old/new/data", WALFileSize: 1 << 20}
	for range 2 {
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := disk.Crash(nil).Stat("mnt/old/new/data/FORMAT"); err != nil {
		t.Error("the folders that were made are gone after a crash:", err)
	}
	broken = "mnt/old"
	o.Dir = "mnt/old/other"
	if _, err := Open(o); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a folder whose name cannot be made durable: %v", err)
	}
}

// A database upgraded by a newer Pebble is not reported as damaged.
func TestNewerCheckpointDatabase(t *testing.T) {
	fs := vfs.NewMem()
	o := Options{FS: fs, Dir: "data", WALFileSize: 1 << 20}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := fs.List("data/checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, "marker.format-version.") {
			if err := fs.Rename("data/checkpoint/"+name, "data/checkpoint/marker.format-version.000099.099"); err != nil {
				t.Fatal(err)
			}
		}
	}
	var newer *NewerFormatError
	if _, err := Open(o); !errors.As(err, &newer) || newer.Found != 99 || errors.Is(err, ErrDamaged) {
		t.Errorf("opened: %v", err)
	}
	if err := Check(fs, "data"); !errors.Is(err, ErrNewerFormat) {
		t.Errorf("a check of it: %v", err)
	}
}
