package topic

import (
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// gapWorld is one partition, a checkpoint of it, and a model of which offsets are entries.
type gapWorld struct {
	t     *testing.T
	s     *Partitions
	disk  map[string][]byte
	entry []bool // by offset
	gaps  []record.Offset
}

func newGapWorld(t *testing.T) *gapWorld {
	w := &gapWorld{t: t, s: NewPartitions(), disk: map[string][]byte{}}
	w.apply(&Define{
		Revision: 1,
		Topics:   []Definition{{Topic: 1, Revision: 1, Settings: DefaultSettings(), Partitions: []PartitionDefinition{{ID: 1}}}},
	})
	return w
}

func (w *gapWorld) apply(c ShardCommand) {
	w.t.Helper()
	again, err := DecodeShardCommand(c.AppendTo(nil))
	if err == nil {
		err = w.s.Apply(5, 1, again, &Effects{})
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *gapWorld) append(n int, entries bool) record.Offset {
	base := w.s.Append(5, 1, w.s.Lookup(1), Batch{Offsets: int32(n), Size: 100, MaxTimestamp: 5}).Base
	for i := range record.Offset(n) {
		w.entry = append(w.entry, entries)
		if !entries {
			w.gaps = append(w.gaps, base+i)
		}
	}
	return base
}

func (w *gapWorld) transact(n int, commit bool) {
	p := w.s.Lookup(1)
	if err := w.s.Enlist(p, Transaction{Producer: 1}); err != nil {
		w.t.Fatal(err)
	}
	w.s.Wrote(p, 1, w.append(n, commit))
	w.s.End(5, p, 1, commit, w.append(1, false))
}

// logGaps does what a node does before a trim, and returns how many commands that took.
func (w *gapWorld) logGaps() (commands int) {
	p := w.s.Lookup(1)
	e := NewEntries(p.LogStart(), p.LastStable(), p.Holes(), p.Gaps().With(w.gaps, p.LogStart(), p.LastStable(), p.Holes()))
	for c := e.Exclusion(p.Gaps()); c != nil; c = e.Exclusion(p.Gaps()) {
		c.Partition = 1
		w.apply(c)
		w.apply(c) // a repeat changes nothing
		commands++
	}
	return commands
}

func (w *gapWorld) restart() {
	w.s.Freeze()
	w.s.EncodePages(func(k, v []byte) {
		w.disk[string(k)] = slices.Clone(v)
		if v == nil {
			delete(w.disk, string(k))
		}
	}, func() bool { return true })
	w.s = NewPartitions()
	for _, k := range slices.Sorted(maps.Keys(w.disk)) {
		if err := w.s.RestorePage([]byte(k), w.disk[k]); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := w.s.Restored(); err != nil {
		w.t.Fatal(err)
	}
}

// check compares the entries that a trim would see with the model, and returns them.
func (w *gapWorld) check() (live []record.Offset) {
	w.t.Helper()
	e := w.s.Lookup(1).Entries()
	for o := e.Start; o < e.End; o++ {
		if w.entry[o] {
			live = append(live, o)
		}
	}
	if e.Len() != int64(len(live)) || e.Skip(e.Start, e.Len()) != e.End {
		w.t.Fatalf("%d entries in [%d, %d), want %d", e.Len(), e.Start, e.End, len(live))
	}
	for i := 0; i < len(live); i += 1 + len(live)/20 {
		if at, left := e.Skip(e.Start, int64(i)), e.From(live[i]); at != live[i] || left != int64(len(live)-i) {
			w.t.Fatalf("entry %d is at %d with %d from there on, want %d and %d", i, at, left, live[i], len(live)-i)
		}
	}
	return live
}

func TestGapsAgainstModel(t *testing.T) {
	for seed := range uint64(10) {
		rng, w := rand.New(rand.NewPCG(seed, 11)), newGapWorld(t)
		w.transact(3, false) // from before gaps were logged
		w.logGaps()
		for range 120 {
			p, live := w.s.Lookup(1), w.check()
			switch n := 1 + rng.IntN(1+rng.IntN(3000)); rng.IntN(7) {
			case 0:
				w.append(n, true)
			case 1, 2:
				w.transact(n, rng.IntN(2) == 0)
			case 3:
				w.logGaps()
				if p.Entries().End != p.HighWatermark() {
					t.Fatalf("gaps are known up to %d of %d", p.Entries().End, p.HighWatermark())
				}
			case 4:
				w.apply(&DeleteRecords{Partition: 1, Before: min(p.LogStart()+record.Offset(n), p.HighWatermark())})
			case 5:
				if len(live) > 0 {
					o := live[rng.IntN(len(live))]
					w.entry[o] = false
					w.s.DeleteEntries(5, p, []record.Offset{o}, record.EntryID{}, &Effects{})
				}
			case 6:
				w.restart()
			}
		}
		w.apply(&Define{
			After:    1,
			Revision: 2,
			Topics:   []Definition{{Topic: 1, Revision: 2, Dropped: true, Partitions: []PartitionDefinition{{ID: 1}}}},
		})
		w.restart()
		if len(w.disk) != 1 {
			t.Errorf("a dropped partition leaves the pages %q", slices.Sorted(maps.Keys(w.disk)))
		}
	}
}

func TestManyGapsTakeSeveralCommands(t *testing.T) {
	w := newGapWorld(t)
	w.transact(2*maxExcluded, false)
	w.append(2, true)
	commands, live := w.logGaps(), w.check()
	if total := w.s.Lookup(1).Entries().Gaps; commands != 3 || len(live) != 2 || total != 2*maxExcluded+1 {
		t.Errorf("%d commands, %d entries, %d gaps", commands, len(live), total)
	}
}

// TestGapsFormat pins the bytes that docs/format/topic.md describes.
func TestGapsFormat(t *testing.T) {
	w := newGapWorld(t)
	w.transact(1, true)
	w.transact(1, false)
	c := &Exclude{Partition: 1, Offsets: w.gaps, Through: 4, Total: 3}
	w.apply(c)
	w.restart()
	for _, x := range []struct {
		got  []byte
		want string
	}{
		{c.AppendTo(nil), "0601080603010101"},
		{w.disk[string(shardPage{kind: pageGaps, id: 1}.appendKey(nil))], "01080606"},
		{w.disk[string(shardPage{kind: pageGapOffsets, id: 1}.appendKey(nil))], "01000e"},
	} {
		if got := hex.EncodeToString(x.got); got != x.want {
			t.Errorf("%s, want %s", got, x.want)
		}
	}
}
