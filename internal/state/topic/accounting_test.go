package topic

import (
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

func TestRemovalsAreCountedByReason(t *testing.T) {
	s, all := shardWith(t, 1, func(set *Settings) { set.SegmentBytes, set.RetentionBytes, set.RetentionMs = 10, 30, 100_000 })
	p, fx := all[0], &Effects{}
	for range 5 {
		s.Append(1, 1, p, Batch{Offsets: 10, Size: 10, MaxTimestamp: 1})
	}
	s.Trim(1, p, 2, fx)
	if _, ok := s.Account(p); ok {
		t.Fatal("an account before StartAccounting")
	}
	for range 2 {
		if err := s.Apply(1, 1, &StartAccounting{}, fx); err != nil {
			t.Fatal(err)
		}
	}
	s.DeleteEntries(2, p, []record.Offset{2, 7, 49}, record.EntryID{}, fx)
	s.Tick(50_000, false, fx)
	if a, _ := s.Account(p); a.Held != 29 || a.Acknowledged != 0 {
		t.Errorf("after retention by size: %+v", a)
	}
	s.Tick(200_000, false, fx)
	entry := func(first, last record.Offset, why removal.Reason, at record.LogTime) removal.Range {
		return removal.Range{First: first, Last: last, Cause: removal.Cause{Reason: why}, Since: at, Until: at}
	}
	want := removal.Account{
		Received: 50,
		Removed: removal.Counts{
			{Reason: removal.Unknown, Messages: 2},
			{Reason: removal.Age, Messages: 29},
			{Reason: removal.Size, Messages: 16},
			{Reason: removal.Request, Messages: 3},
		},
		History: removal.History{CompleteFrom: 2, Ranges: []removal.Range{
			entry(2, 2, removal.Request, 2), entry(7, 7, removal.Request, 2), entry(49, 49, removal.Request, 2),
			entry(3, 6, removal.Size, 50_000), entry(8, 19, removal.Size, 50_000), entry(20, 48, removal.Age, 200_000),
		}},
	}
	restored := NewPartitions()
	s.Freeze()
	s.EncodePages(func(key, value []byte) {
		if value == nil {
			return
		}
		if err := restored.RestorePage(key, value); err != nil {
			t.Fatal(err)
		}
	}, func() bool { return true })
	if err := restored.Restored(); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Partitions{s, restored} {
		if got, _ := s.Account(s.Lookup(1)); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// A stream with a max length trims with every append.
func TestCountingTrimsAddsNoAllocation(t *testing.T) {
	s, all := shardWith(t, 1, nil)
	p, fx := all[0], &Effects{}
	s.Append(1, 1, p, Batch{Offsets: 10, Size: 10})
	appendAndTrim := func() {
		s.Append(1, 1, p, Batch{Offsets: 1, Size: 10})
		s.Trim(1, p, p.start+1, fx)
		fx.Reset()
	}
	without := testing.AllocsPerRun(100, appendAndTrim)
	s.startAccounting()
	if with := testing.AllocsPerRun(100, appendAndTrim); with != without {
		t.Errorf("%v allocations with accounting, %v without", with, without)
	}
}
