package topic

import (
	"errors"
	"math"
	"math/big"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/polylog-mq/polylog/internal/record"
)

// resharding is a catalog with one topic, and the one shard that holds it.
type resharding struct {
	catalog *Catalog
	shard   *Partitions
	now     record.LogTime
}

func newResharding(t failer, partitions int32) *resharding {
	w := &resharding{catalog: NewCatalog(), shard: NewPartitions(), now: 1_000_000}
	for _, cmd := range []CatalogCommand{
		&Bootstrap{Shards: []record.ShardID{1}},
		&CreateTopic{UUID: UUID{1}, Name: "s", Partitions: partitions},
	} {
		if _, err := w.catalog.Apply(w.now, cmd); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func (w *resharding) topic() *Topic { return w.catalog.ByUUID(UUID{1}) }

func (w *resharding) lineage() *Lineage {
	if t := w.topic(); t.Lineage == nil {
		return EvenLineage(len(t.Partitions), t.Created)
	}
	return w.topic().Lineage
}

func (w *resharding) partition(s *KinesisShard) *Partition {
	return w.shard.Lookup(w.topic().Partitions[s.Partition].ID)
}

// reshard applies steps in their logged form.
func (w *resharding) reshard(steps ...Step) error {
	cmd, err := DecodeCatalogCommand((&Reshard{UUID: UUID{1}, Next: w.lineage().Next(), Steps: steps}).AppendTo(nil))
	if err == nil {
		_, err = w.catalog.Apply(w.now, cmd)
	}
	return err
}

// define applies the shard's pending Define, via its logged form.
func (w *resharding) define(t failer) {
	owed, ok := w.catalog.Pending(1)
	if !ok {
		return
	}
	cmd, err := DecodeShardCommand(owed.AppendTo(nil))
	if err == nil {
		err = w.shard.Apply(w.now, 1, cmd, new(Effects))
	}
	if err == nil {
		_, err = w.catalog.Apply(w.now, &Confirm{1, w.shard.Revision()})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestEvenRanges(t *testing.T) {
	for _, n := range []int{1, 2, 3, 7, 1000} {
		l := EvenLineage(n, 0)
		width := new(big.Int).Div(new(big.Int).Lsh(big.NewInt(1), 128), big.NewInt(int64(n)))
		for i, s := range l.Open {
			got := new(big.Int).Lsh(new(big.Int).SetUint64(s.First.High), 64)
			got.Add(got, new(big.Int).SetUint64(s.First.Low))
			if got.Cmp(new(big.Int).Mul(width, big.NewInt(int64(i)))) != 0 || l.Owner(s.First) != s || l.Owner(s.Last) != s {
				t.Fatalf("range %d of %d begins at %v", i, n, got)
			}
		}
		if steps := l.Scale(2 * n); len(steps) != n {
			t.Errorf("%d ranges are doubled in %d steps", n, len(steps))
		}
		if !l.covers() {
			t.Errorf("%d ranges leave a gap", n)
		}
	}
}

func TestImpossibleReshards(t *testing.T) {
	w := newResharding(t, 3)
	for name, steps := range map[string][]Step{
		"no such Kinesis shard":  {{KinesisShard: 3, At: HashKey{Low: 1}}},
		"an empty child":         {{KinesisShard: 0}},
		"a key of another":       {{KinesisShard: 0, At: HashKey{High: math.MaxUint64}}},
		"around the end":         {{KinesisShard: 2, Merge: true, With: 0}},
		"with itself":            {{KinesisShard: 1, Merge: true, With: 1}},
		"a closed Kinesis shard": {{KinesisShard: 0, At: HashKey{Low: 1}}, {KinesisShard: 0, Merge: true, With: 1}},
	} {
		if err := w.reshard(steps...); !errors.Is(err, ErrInvalidPartitions) || w.topic().Lineage != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := w.reshard(Step{KinesisShard: 1, Merge: true, With: 0}); err != nil {
		t.Fatal(err)
	}
	if err := w.catalog.Check(&Reshard{UUID: UUID{1}, Next: 3}); !errors.Is(err, ErrStale) {
		t.Errorf("a reshard of an old lineage: %v", err)
	}
	if err := w.catalog.Check(&CreatePartitions{UUID: UUID{1}, Count: 9}); !errors.Is(err, ErrInvalidPartitions) {
		t.Errorf("more partitions after a reshard: %v", err)
	}
	_, err := w.catalog.Apply(w.now, &Reshard{UUID: UUID{1}, Next: 4, Expired: w.now + 1})
	if err != nil || len(w.lineage().KinesisShards) != 2 {
		t.Errorf("expired Kinesis shards are kept: %v", err)
	}
}

// This test randomly reshards, appends, trims and restores. The shard learns of reshards only
// before an append, so it often skips some.
func TestKinesisShardsKeepTheirRecords(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.IntRange(1, 4).Draw(t, "partitions")
		w := newResharding(t, int32(most))
		cuts := []*cut{cutOfCatalog(w.catalog), cutOfShard(w.shard)}
		written := map[int32][]record.Offset{}
		for range 30 {
			l := w.lineage()
			i := rapid.IntRange(0, len(l.Open)-1).Draw(t, "Kinesis shard")
			s := l.Open[i]
			var err error
			switch what := rapid.IntRange(0, 6).Draw(t, "what"); {
			case what == 0:
				err = w.reshard(Step{KinesisShard: s.Number, At: HashKey{High: s.First.High/2 + s.Last.High/2}})
			case what == 1 && i > 0:
				err = w.reshard(Step{KinesisShard: s.Number, Merge: true, With: l.Open[i-1].Number})
			case what == 2:
				even := EvenLineage(rapid.IntRange(1, 7).Draw(t, "count"), 0).Open
				err = w.reshard(l.Scale(len(even))...)
				if !slices.EqualFunc(w.lineage().Open, even, func(a, b *KinesisShard) bool { return a.First.near(b.First) }) {
					t.Fatalf("not %d equal ranges: %v", len(even), err)
				}
			case what == 3:
				w.define(t)
				w.shard.Trim(w.now, w.partition(s), w.partition(s).LogStart()+1, new(Effects))
			default:
				w.define(t)
				written[s.Number] = append(written[s.Number], w.shard.Append(w.now, 1, w.partition(s), Batch{Offsets: 1, Size: 1, Fenced: true}).Base)
			}
			l = w.lineage()
			most = max(most, len(l.Open))
			if err != nil || !l.covers() || len(w.topic().Partitions) != most || l.Generations[0].Resting() {
				t.Fatalf("%d partitions for at most %d open Kinesis shards, %+v: %v", len(w.topic().Partitions), most, l, err)
			}
			for _, c := range cuts {
				c.whole(t)
			}
		}
		w.define(t)
		restored := &resharding{catalog: restoreCatalog(t, dumpCatalog(w.catalog)), shard: restoreShard(t, dumpShard(w.shard))}
		if !reflect.DeepEqual(restored.lineage(), w.lineage()) {
			t.Fatal("another lineage is restored")
		}
		restored.checkSpans(t, written)
		if _, err := w.catalog.Apply(w.now, &DeleteTopic{UUID{1}}); err != nil {
			t.Fatal(err)
		}
		w.define(t)
		for _, c := range cuts {
			c.whole(t)
		}
	})
}

func (w *resharding) checkSpans(t failer, written map[int32][]record.Offset) {
	l := w.lineage()
	for _, s := range l.KinesisShards {
		for _, child := range l.Children(s.Number) {
			if child.Second <= s.Second {
				t.Fatalf("Kinesis shard %d is not later than its parent", child.Number)
			}
		}
		if s.Partition == NoPartition {
			continue
		}
		p := w.partition(&s)
		from, to := p.Boundaries().Span(s.Generation())
		var got []record.Offset
		for o := max(from, p.LogStart()); o < min(to, p.HighWatermark()); o++ {
			got = append(got, o)
		}
		want := slices.DeleteFunc(written[s.Number], func(o record.Offset) bool { return o < p.LogStart() })
		if !slices.Equal(got, want) || (to == Unbounded) != (s.Closed == 0) || p.LastUnfenced() != 0 {
			t.Fatalf("Kinesis shard %+v spans [%d, %d), and was given %v", s, from, to, want)
		}
	}
}
