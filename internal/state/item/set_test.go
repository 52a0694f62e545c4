package item

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

var (
	setKey     = Key{Table: "t", Name: "z"}
	everything = Range{Max: Bound{Rank: -1}, Count: -1}
)

// logged applies a command to setKey in the form that the log holds.
func logged(t *testing.T, s *State, now record.LogTime, c SetCommand) ([]Result, error) {
	t.Helper()
	c.Key, c.MaxResult = setKey, cmp.Or(c.MaxResult, MaxResultBytes)
	again, err := DecodeSetCommand(c.AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	return s.ApplySet(now, again)
}

func adding(flags AddFlags, members ...Member) SetCommand {
	return SetCommand{Operations: []Operation{{Kind: Add, Flags: flags, Members: members}}}
}

func contents(s *State) (list []Member) {
	m := s.Members(setKey)
	for _, e := range m.All() {
		list = append(list, e)
	}
	return list
}

// setModel is a sorted set that sorts its members for each question.
type setModel map[string]float64

func (m setModel) sorted() (list []Member) {
	for name, score := range m {
		list = append(list, Member{name, score})
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Score, b.Score), cmp.Compare(a.Name, b.Name)) })
	return list
}

func (m setModel) run(op Operation) (r Result) {
	for _, e := range op.Members {
		was, found := m[e.Name]
		if op.Kind == Remove && found {
			delete(m, e.Name)
			r.N++
		} else if op.Kind == Add && !found {
			m[e.Name] = e.Score
			r.N++
		} else if op.Kind == Add && (op.Flags == 0 || op.Flags == OnlyGreater && e.Score > was) {
			m[e.Name] = e.Score
		}
	}
	if op.Kind <= Remove {
		return r
	}
	list, x := m.sorted(), op.Range
	if x.Reverse {
		slices.Reverse(list)
	}
	list = slices.DeleteFunc(list, func(e Member) bool {
		return e.Score < x.Min.Score || e.Score > x.Max.Score || x.Min.Exclusive && e.Score == x.Min.Score
	})
	list = list[min(int(x.Offset), len(list)):]
	list = list[:min(int(x.Count), len(list))]
	if op.Kind.Writes() {
		for _, e := range list {
			delete(m, e.Name)
		}
	}
	if op.Kind == Pop || op.Kind == List {
		return Result{Members: list}
	}
	return Result{N: int64(len(list))}
}

func randomOperation(rng *rand.Rand) Operation {
	op := Operation{Kind: []OperationKind{Add, Add, Add, Remove, RemoveRange, Pop, List, Count}[rng.IntN(8)]}
	if op.Kind > Remove {
		low := float64(rng.IntN(50))
		op.Range = Range{By: ByScore, Min: Bound{Score: low, Exclusive: rng.IntN(2) == 0}, Max: Bound{Score: low + float64(rng.IntN(30)-2)}}
		op.Range.Reverse, op.Range.Offset, op.Range.Count = rng.IntN(2) == 0, rng.Int64N(4), rng.Int64N(30)
		return op
	}
	op.Flags = []AddFlags{0, OnlyNew, OnlyGreater}[rng.IntN(3)]
	for range rng.IntN(30) {
		op.Members = append(op.Members, Member{fmt.Sprint(rng.IntN(400)), float64(rng.IntN(50))})
	}
	return op
}

// TestSortedSets compares a set with a model, while it is replaced, deleted, expired and restored. A checkpoint
// must hold the set as it was at the freeze, whatever is applied before its pages are written.
func TestSortedSets(t *testing.T) {
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 5))
		s, model, disk, ends := New(), setModel{}, map[string]string{}, record.LogTime(0)
		var frozen []Member
		for now := record.LogTime(1); now <= 600; now++ {
			if ends != 0 && ends <= now || len(model) == 0 {
				model, ends = setModel{}, 0
			}
			c := SetCommand{Operations: []Operation{randomOperation(rng), randomOperation(rng)}}
			got, err := logged(t, s, now, c)
			for i, op := range c.Operations {
				if want := model.run(op); err != nil || got[i].N != want.N || !slices.Equal(got[i].Members, want.Members) {
					t.Fatalf("seed %d: %+v gives %v and %v, want %v", seed, op, got, err, want)
				}
			}
			if i := s.Get(setKey); i.Live(now) != (len(model) > 0) || i.Live(now) && !slices.Equal(contents(s), model.sorted()) {
				t.Fatalf("seed %d: the set is %+v with %v, want %v", seed, i, contents(s), model.sorted())
			}
			if i := s.Get(setKey); i.Live(now) && rng.IntN(40) == 0 {
				ends = overwrite(t, s, now, model, rng.IntN(3))
			}
			switch now % 50 {
			case 0:
				s.Tick(now)
				s = restart(t, s, disk)
			case 20:
				s.Freeze()
				frozen = contents(s)
			case 30:
				if got := contents(restore(t, s, disk)); !slices.Equal(got, frozen) {
					t.Fatalf("seed %d: the checkpoint has %v, want %v", seed, got, frozen)
				}
			}
		}
		if _, err := logged(t, s, 600, SetCommand{Operations: []Operation{{Kind: RemoveRange, Range: everything}}}); err != nil {
			t.Fatal(err)
		}
		restart(t, s, disk)
		if s.Bytes() != 0 || len(disk) != 1 {
			t.Errorf("seed %d: %d bytes and %d pages are left", seed, s.Bytes(), len(disk))
		}
	}
}

// overwrite gives the set an expiry time, which it returns, or replaces it by a value that expires, or deletes it.
func overwrite(t *testing.T, s *State, now record.LogTime, model setModel, how int) record.LogTime {
	put := &Put{Key: setKey, Was: s.Get(setKey).Version, Ends: now + 1, Delete: how == 2}
	put.KeepMembers = how == 0
	if put.KeepMembers {
		put.Ends += 10
	} else {
		clear(model)
	}
	again, err := DecodePut(put.AppendTo(nil))
	if err == nil {
		_, err = s.Apply(now, again)
	}
	if err != nil {
		t.Fatal(err)
	}
	return put.Ends
}

func TestAFullSetRefusesWholeCommands(t *testing.T) {
	s, large := New(), strings.Repeat("x", MaxValue-Overhead-3)
	for i := range MaxSetBytes / MaxValue {
		if _, err := logged(t, s, 1, adding(0, Member{fmt.Sprint(large, 100+i), 1})); err != nil {
			t.Fatal(err)
		}
	}
	full, pop := *s.Get(setKey), Operation{Kind: Pop, Range: Range{Count: 1}}
	for want, c := range map[error]SetCommand{
		ErrSetFull:        {Operations: []Operation{pop, {Kind: Add, Members: []Member{{"a", 1}, {large, 1}}}}},
		ErrResultTooLarge: {Operations: []Operation{pop, pop}, MaxResult: MaxValue},
	} {
		if _, err := logged(t, s, 1, c); !errors.Is(err, want) || s.Get(setKey).Set != full.Set {
			t.Errorf("got %v and %+v, want %v and %+v", err, s.Get(setKey).Set, want, full.Set)
		}
	}
	for what, c := range map[string]SetCommand{
		"a new score":  adding(0, Member{large + "100", 2}),
		"putting back": adding(PutBack, Member{large, 1}),
	} {
		if _, err := logged(t, s, 1, c); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestOwnersOfSets(t *testing.T) {
	s := New()
	for i, step := range []struct {
		mirror, promoted uint64
		want             error
	}{{7, 0, nil}, {0, 0, ErrChanged}, {8, 0, ErrChanged}, {0, 8, ErrChanged}, {7, 0, nil}, {0, 7, nil}, {7, 0, ErrChanged}, {0, 0, nil}} {
		c := adding(0, Member{"a", float64(i)})
		c.Mirror, c.Promoted = step.mirror, step.promoted
		_, err := logged(t, s, 1, c)
		if x := s.Get(setKey); !errors.Is(err, step.want) || (&Put{Was: x.Version}).ReplacesCopy() != (i < 5) {
			t.Errorf("step %d gives %v and %+v", i, err, x)
		}
	}
}

// The formats are those of docs/format/item.md.
func TestFormatsOfSets(t *testing.T) {
	s, disk, key, two := New(), map[string]string{}, "\x00\x01t\x01z", "\x80\x80\x80\x80\x80\x80\x80\x80\x40"
	c := &SetCommand{
		Key:        setKey,
		MaxResult:  1,
		Operations: []Operation{{Kind: Add, Flags: OnlyNew, Members: []Member{{"a", 2}}}, {Kind: Count, Range: everything}},
	}
	want := "\x04" + key + "\x00\x00\x02" + "\x02" + "\x01\x01\x01\x01a" + two + "\x06\x00\x00" +
		"\x00" + "\x00\x00\x00\x00" + "\x01\x00\x00\x00" + "\x00\x00\x01"
	if got := string(c.AppendTo(nil)); got != want {
		t.Errorf("the command is %q, want %q", got, want)
	}
	if _, err := s.ApplySet(1, c); err != nil {
		t.Fatal(err)
	}
	restart(t, s, disk)
	digest := DigestOf("a")
	pages := map[string]string{"\x00\x00\x00": "\x02", key: "\x02\x00\x00" + "\x01\x02\x82\x04", key + string(digest[:]): "\x01a" + two}
	if !maps.Equal(disk, pages) {
		t.Errorf("the pages are %q, want %q", disk, pages)
	}
	damaged := New()
	if err := damaged.RestorePage([]byte(key), []byte(disk[key])); err != nil || damaged.Restored() == nil {
		t.Errorf("a set is restored without its members: %v", err)
	}
}

// A member that stays in a set is found by a scan, while others come and go.
func TestScan(t *testing.T) {
	s, want, got := New(), map[string]bool{}, map[string]bool{}
	for i := range 500 {
		want[fmt.Sprint(i)] = true
		if _, err := logged(t, s, 1, adding(0, Member{fmt.Sprint(i), 1})); err != nil {
			t.Fatal(err)
		}
	}
	for cursor, pages := int64(0), 0; cursor != 0 || pages == 0; pages++ {
		c := adding(0, Member{fmt.Sprint("passing", pages), 0})
		c.Operations = append(c.Operations, Operation{Kind: Scan, Range: Range{Offset: cursor, Count: 7}},
			Operation{Kind: Pop, Range: Range{Count: 1}})
		results, err := logged(t, s, 1, c)
		if err != nil || len(results[1].Members) > 7 {
			t.Fatal(results, err)
		}
		for _, m := range results[1].Members {
			cursor = results[1].N
			if m.Score == 1 {
				got[m.Name] = true
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the scan has found %d of %d members", len(got), len(want))
	}
}
