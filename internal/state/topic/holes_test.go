package topic

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestHoles randomly deletes records, trims and restores from checkpoints, and compares the
// result with a set of offsets.
func TestHoles(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 9))
		s, fx := NewPartitions(), &Effects{}
		apply := func(c ShardCommand) {
			t.Helper()
			again, err := DecodeShardCommand(c.AppendTo(nil))
			if err == nil {
				err = s.Apply(5, 1, again, fx)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		apply(&Define{
			Revision: 1,
			Topics:   []Definition{{Topic: 1, Revision: 1, Settings: DefaultSettings(), Partitions: []PartitionDefinition{{ID: 1}}}},
		})
		s.Append(5, 1, s.Lookup(1), Batch{Offsets: 20_000, Size: 100, MaxTimestamp: 5})
		live := map[record.Offset]bool{}
		for o := range record.Offset(20_000) {
			live[o] = true
		}
		disk := map[string][]byte{}
		for range 60 {
			switch rng.IntN(5) {
			case 0, 1, 2:
				var offsets []record.Offset
				first := rng.IntN(20_000)
				for range 1 + rng.IntN(300) {
					o := record.Offset(min(first+rng.IntN(600), 19_999))
					if live[o] {
						offsets = append(offsets, o)
						delete(live, o)
					}
				}
				s.DeleteEntries(5, s.Lookup(1), offsets, record.EntryID{}, fx)
			case 3:
				before := s.Lookup(1).LogStart() + record.Offset(rng.IntN(2_000))
				apply(&DeleteRecords{Partition: 1, Before: min(before, 20_000)})
				maps.DeleteFunc(live, func(o record.Offset, _ bool) bool { return o < before })
			case 4:
				s.Freeze()
				s.EncodePages(func(k, v []byte) {
					disk[string(k)] = v
					if v == nil {
						delete(disk, string(k))
					}
				}, func() bool { return true })
				s = NewPartitions()
				for _, k := range slices.Sorted(maps.Keys(disk)) {
					if err := s.RestorePage([]byte(k), disk[k]); err != nil {
						t.Fatal(err)
					}
				}
				if err := s.Restored(); err != nil {
					t.Fatal(err)
				}
			}
		}
		checkHoles(t, s.Lookup(1), live)
	}
}

// checkHoles compares a partition's holes with the offsets that remain.
func checkHoles(t *testing.T, p *Partition, live map[record.Offset]bool) {
	h := p.Holes()
	for o := range record.Offset(20_000) {
		if got := o >= p.LogStart() && !h.Has(o); got != live[o] {
			t.Fatalf("offset %d of [%d, 20000) is there: %v", o, p.LogStart(), got)
		}
	}
	if n := int64(20_000-p.LogStart()) - h.Len(); n != int64(len(live)) {
		t.Fatalf("%d records are left by the count, want %d", n, len(live))
	}
	for n, want := range slices.Sorted(maps.Keys(live)) {
		if got := h.Skip(p.LogStart(), int64(n)); got != want {
			t.Fatalf("record %d is at offset %d, want %d", n, got, want)
		}
	}
}
