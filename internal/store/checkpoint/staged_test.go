package checkpoint

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// mustStage stages alternating keys and values, and finishes the table.
func mustStage(t *testing.T, d *DB, g record.ShardID, pairs ...string) Staged {
	t.Helper()
	s, err := d.Stage(d.options.FS, g)
	for i := 0; i < len(pairs) && err == nil; i += 2 {
		err = s.Add([]byte(pairs[i]), []byte(pairs[i+1]))
	}
	if err != nil || s.Finish() != nil {
		t.Fatal(err, s.Finish())
	}
	return s
}

func TestStagedPagesAreReadBackAndNotVisible(t *testing.T) {
	d := mustOpen(t, vfs.NewMem())
	defer d.Close()
	s := mustStage(t, d, 3, "a", "1", "empty", "")
	var got string
	err := s.Pages(func(k, v []byte) error {
		got += fmt.Sprintf("%s=%s ", k, v)
		return nil
	})
	if err != nil || got != "a=1 empty= " || pages(t, d, 3) != "" {
		t.Fatalf("staged are %q (%v), in the database %q", got, err, pages(t, d, 3))
	}
}

func TestStagedKeysMustAscend(t *testing.T) {
	d := mustOpen(t, vfs.NewMem())
	defer d.Close()
	s, err := d.Stage(d.options.FS, 3)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Remove()
	if s.Add([]byte("b"), nil) != nil || s.Add([]byte("a"), nil) == nil {
		t.Fatal("a key that goes back is taken")
	}
}

// A checkpoint's other changes have the same effect with and without staged pages, even if the
// checkpoint sets and deletes the same key.
func TestIngestedCutEqualsBatch(t *testing.T) {
	load := func(staged bool) *State {
		fs := vfs.NewMem()
		d := mustOpen(t, fs)
		mustCommit(t, d, &Cut{Files: []File{{FileID: FileID{Num: 1}}, {FileID: FileID{Num: 2}}}, Partitions: []Partition{{ID: 7}}})
		c := &Cut{
			Groups: []GroupCut{{Group: Group{ID: 1, Applied: 9}}}, WALFrom: 4,
			Files: []File{{FileID: FileID{Num: 2}, Gen: 2}}, Removed: []FileID{{Num: 2}, {Num: 1}},
			Partitions: []Partition{{ID: 8}, {ID: 5}}, Forgotten: []record.PartitionID{7, 8},
		}
		if staged {
			c.Groups[0].Staged = mustStage(t, d, 1)
		}
		mustCommit(t, d, c)
		mustCommit(t, d, &Cut{WALFrom: 4})
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		d = mustOpen(t, fs)
		defer d.Close()
		s, err := d.Load()
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	if got, want := load(true), load(false); !reflect.DeepEqual(got, want) {
		t.Fatalf("ingested %+v, want %+v", got, want)
	}
}

// Ingest must not wait for a failing flush, which Pebble would retry forever.
func TestIngestDoesNotWaitForAFailingFlush(t *testing.T) {
	var failing atomic.Bool
	d := mustOpen(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			return errorfs.ErrInjected
		}
		return nil
	})))
	defer d.Close()
	mustCommit(t, d, &Cut{})
	failing.Store(true)
	if _, err := d.Commit(&Cut{Groups: []GroupCut{{Staged: mustStage(t, d, 0)}}}); !errors.Is(err, ErrFailed) {
		t.Fatalf("commit: %v", err)
	}
}

// TestCommitDoesNotWaitForAFailingDisk makes Pebble's flushes fail while its WAL works, and
// commits until a commit would have to wait for a flush.
func TestCommitDoesNotWaitForAFailingDisk(t *testing.T) {
	d := mustOpen(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") {
			return syscall.EIO
		}
		return nil
	})))
	defer d.Close()
	var err error
	for n := 0; err == nil && n < 100; n++ {
		_, err = d.Commit(&Cut{Groups: []GroupCut{{Pages: []Page{{[]byte{byte(n)}, make([]byte, memTableBytes/4)}}}}})
	}
	if !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) {
		t.Fatalf("commit: %v", err)
	}
}
