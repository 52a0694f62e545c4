package store

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// heldAndTrimmed writes 100 records, holds the last 80, and trims and checkpoints all of them.
func heldAndTrimmed(t *testing.T, o Options) (*simple, *Hold) {
	t.Helper()
	x := openSimple(t, o)
	for i := range int64(100) {
		x.put(1, 5000, i, 1)
	}
	h := x.s.Hold(1, 20)
	x.s.SetLogStart(0, x.last, 1, AllPriorities, x.next[1])
	for more := true; more; {
		x.checkpoint()
		var err error
		if more, err = x.s.Rewrite(1 << 20); err != nil {
			t.Fatal(err)
		}
	}
	return x, h
}

func TestHeldRecordsOutliveATrim(t *testing.T) {
	x, h := heldAndTrimmed(t, Options{FS: vfs.NewMem(), WALFileSize: 32 << 10, TailBytes: 1})
	defer x.s.Close()
	if err := x.s.Read(new(Result), 1, 20, 100, 1<<20, true); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("a read without the hold: %v", err)
	}
	r := Result{Held: true}
	if err := x.s.Read(&r, 1, 20, 100, 1<<20, true); err != nil || r.Size < 80*5000 {
		t.Errorf("read %d bytes: %v", r.Size, err)
	}
	r.Release()
	if o, err := h.FindID(20, 100, record.EntryID{Time: 50}); o != 50 || err != nil {
		t.Errorf("found offset %d: %v", o, err)
	}
	freed := x.s.Stats().FilesFreed.Load()
	h.Release()
	x.checkpoint()
	if err := x.s.Read(&r, 1, 20, 100, 1<<20, true); !errors.Is(err, ErrOffsetOutOfRange) || x.s.Stats().FilesFreed.Load() == freed {
		t.Errorf("after the release, a read returns %v, or no file was freed", err)
	}
}

func TestAHoldEndsWithARestart(t *testing.T) {
	o := Options{FS: vfs.NewMem(), WALFileSize: 32 << 10, TailBytes: 1}
	x, _ := heldAndTrimmed(t, o)
	x.s.Close()
	x = openSimple(t, o)
	defer x.s.Close()
	if first, next, err := x.s.Bounds(1); first != 100 || next != 100 || err != nil {
		t.Errorf("bounds %d %d: %v", first, next, err)
	}
}
