package store

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// fillPartition appends n batches of one record to partition 1.
func (x *simple) fillPartition(n int64) {
	for i := range n {
		x.put(1, 2000, i, 1)
	}
}

// wantUnbroken checks that partition 1 has every record from its local log start offset to end,
// and refuses a read below that offset.
func wantUnbroken(t *testing.T, s *Store, end record.Offset) {
	t.Helper()
	local := s.LocalStart(1)
	if err := s.Read(new(Result), 1, local-1, end, 1<<20, true); local > 0 && !errors.Is(err, ErrNotLocal) {
		t.Fatalf("a read below %d: %v", local, err)
	}
	x := &simple{tb: t, s: s, next: map[record.PartitionID]record.Offset{1: end}}
	if got := x.read(1, local); len(got) != int(end-local) {
		t.Fatalf("the records from %d to %d are %v", local, end, got)
	}
}

func TestEvictedRecordsAreNeverSkipped(t *testing.T) {
	x := openSimple(t, smallFiles(vfs.NewMem()))
	defer x.s.Close()
	x.fillPartition(100)
	hold := x.s.Hold(1, 0)
	defer hold.Release()
	x.s.SetLogStart(0, x.last, 1, AllPriorities, 10)
	x.s.SetLocalStart(0, x.last, 1, 60)
	x.s.SetLocalStart(0, x.last, 1, 20)
	for name, search := range map[string]func(from record.Offset) error{
		"Read":        func(from record.Offset) error { return x.s.Read(new(Result), 1, from, 100, 0, false) },
		"held Read":   func(from record.Offset) error { return x.s.Read(&Result{Held: true}, 1, from, 100, 0, false) },
		"FindID":      func(from record.Offset) error { _, err := x.s.FindID(1, from, 100, record.EntryID{}); return err },
		"held FindID": func(from record.Offset) error { _, err := hold.FindID(from, 100, record.EntryID{}); return err },
		"FindTime":    func(from record.Offset) error { _, _, err := x.s.FindTime(1, from, 100, 0); return err },
		"FindMaxTime": func(from record.Offset) error { _, _, err := x.s.FindMaxTime(1, from, 100); return err },
		"FindMarkers": func(from record.Offset) error { _, err := x.s.FindMarkers(1, from, 100); return err },
	} {
		if below, at := search(59), search(60); !errors.Is(below, ErrNotLocal) || at != nil {
			t.Errorf("%s: %v below the local log start offset, and %v at it", name, below, at)
		}
	}
	if err := x.s.Read(new(Result), 1, 9, 100, 1<<20, true); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Errorf("a read of a deleted record: %v", err)
	}
	if got := x.s.LocalBytes(1, 0, 100); got < 40*2000 || got > 40*2200 {
		t.Errorf("40 records have %d bytes", got)
	}
}

func TestEvictionIsDurableWithTheEntryThatAllowsIt(t *testing.T) {
	fs := crashfs.New()
	x := openSimple(t, smallFiles(fs))
	defer x.s.Close()
	x.fillPartition(100)
	x.checkpoint()
	x.s.GiveBack()
	x.s.SetLocalStart(0, x.last+1, 1, 60)
	afterCrash := func(want record.Offset) {
		t.Helper()
		x.checkpoint()
		rewriteAll(t, x.s)
		x.checkpoint()
		y := openSimple(t, smallFiles(fs.Crash(nil)))
		defer y.s.Close()
		if got := y.s.LocalStart(1); got != want {
			t.Fatalf("the local log start offset is %d, want %d", got, want)
		}
		wantUnbroken(t, y.s, x.next[1])
	}
	afterCrash(0)
	before := x.s.weighLive()
	x.fillPartition(1)
	afterCrash(60)
	if after := x.s.weighLive(); after > before/2 {
		t.Errorf("%d of %d bytes are left", after, before)
	}
}

// weighLive returns the bytes of the records that keep files in use.
func (s *Store) weighLive() (bytes int64) {
	for _, f := range s.files.all() {
		bytes += f.live.Load()
	}
	return bytes
}

func TestAPartitionThatIsEvictedWholeKeepsItsEnd(t *testing.T) {
	o := smallFiles(vfs.NewMem())
	x := openSimple(t, o)
	x.fillPartition(30)
	x.s.SetLocalStart(0, x.last, 1, 30)
	x.checkpoint()
	x.reopen(t, o)
	defer x.s.Close()
	if first, next, err := x.s.Bounds(1); first != 30 || next != 30 || err != nil {
		t.Errorf("bounds %d %d: %v", first, next, err)
	}
	x.fillPartition(2)
	wantUnbroken(t, x.s, 32)
}

// A member has the records below 10, and imports those from 60 on.
func TestImportOfTheTailLeavesNoGapAfterAnyCrash(t *testing.T) {
	fs, rng := crashfs.New(), rand.New(rand.NewPCG(1, 1))
	var mu sync.Mutex // Pebble syncs in the background too
	var crashes []*crashfs.FS
	counting := false
	count := func(on bool) { mu.Lock(); counting = on; mu.Unlock() }
	x := openSimple(t, smallFiles(errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if counting && isSync(op) {
			crashes = append(crashes, fs.Crash(nil), fs.Crash(rng))
		}
		return nil
	}))))
	defer x.s.Close()
	x.fillPartition(10)
	x.checkpoint()
	im, batch := x.s.NewImport(0), testBatch(t, 1, 100, 0)
	for o := record.Offset(60); o < 70; o++ {
		if err := im.Add(Run{Partition: 1, Base: o, Last: o, Epoch: 5, Len: uint32(len(batch))}, batch); err != nil {
			t.Fatal(err)
		}
	}
	im.SetLocalStart(1, 60)
	im.SetLocalStart(2, 40) // all records of this partition are tiered
	count(true)
	if err := im.Commit(GroupCut{Applied: 99, Term: 3, CompactTo: 99}); err != nil {
		t.Fatal(err)
	}
	count(false)
	wantUnbroken(t, x.s, 70)
	seen := map[record.Index]bool{}
	for _, crashed := range append(crashes, fs.Crash(nil)) {
		y := openSimple(t, smallFiles(crashed))
		applied, _, _, _ := y.s.Applied(0)
		want := map[record.Index][3]record.Offset{10: {0, 0, 10}, 99: {60, 40, 70}}[applied]
		if y.s.LocalStart(1) != want[0] || y.s.LocalStart(2) != want[1] {
			t.Errorf("at index %d the local log start offsets are %d and %d", applied, y.s.LocalStart(1), y.s.LocalStart(2))
		}
		wantUnbroken(t, y.s, want[2])
		seen[applied] = true
		y.s.Close()
	}
	if !seen[10] || !seen[99] {
		t.Errorf("the crashes ended at %v", seen)
	}
}

func TestRepairWaitsUntilAnEvictionIsDurable(t *testing.T) {
	o := smallFiles(vfs.NewMem())
	x := openSimple(t, o)
	x.fillPartition(30)
	x.checkpoint()
	first := x.s.partitions.get(1).chain(0).spans[0]
	x.s.SetLocalStart(0, x.last, 1, first.last)
	r := x.s.NewRepair(DamagedRange{1, 0, first.first, first.last, first.file})
	batch := testBatch(t, 1, 100, 0)
	err := errors.Join(r.Add(Run{Partition: 1, Base: first.last, Last: first.last, Epoch: 5, Len: uint32(len(batch))}, batch), r.Finish())
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Commit(); !r.NeedsCheckpoint() || !errors.Is(err, ErrConflict) {
		t.Fatalf("a commit before the checkpoint: %v", err)
	}
	x.checkpoint()
	if err := r.Commit(); err != nil {
		t.Fatal(err)
	}
	x.checkpoint()
	x.reopen(t, o)
	defer x.s.Close()
	wantUnbroken(t, x.s, 30)
}

func TestCompactionAboveEvictedRecords(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem()})
	defer x.s.Close()
	for _, key := range []string{"a", "b", "b", "b"} {
		x.write(1, key)
	}
	x.s.SetLocalStart(0, x.last, 1, 1)
	x.compact(1, 4)
	var res Result
	defer res.Release()
	if err := x.s.Read(&res, 1, 1, 4, 1<<20, true); err != nil || len(res.Runs) != 1 || res.Runs[0].Base != 3 {
		t.Errorf("runs %v: %v", res.Runs, err)
	}
}
