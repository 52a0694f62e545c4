package item

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// TestItems writes, expires and restores items, and compares the state with a map.
func TestItems(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 3))
		s, model, disk, now := New(), map[Key]*Item{}, map[string]string{}, record.LogTime(1)
		seen := map[uint64]bool{}
		for range 600 {
			now += record.LogTime(rng.IntN(3))
			k := Key{"", "t", fmt.Sprint(rng.IntN(20))}
			was := model[k]
			if !was.Live(now) {
				was = nil
			}
			c := &Put{Key: k, Delete: rng.IntN(4) == 0, Value: []byte(fmt.Sprint(rng.IntN(100)))}
			if rng.IntN(2) == 0 {
				c.Ends = now + record.LogTime(rng.IntN(30))
			}
			if was != nil {
				c.Was = was.Version
			}
			if rng.IntN(10) == 0 { // simulate a concurrent write
				c.Was++
				if _, err := s.Apply(now, c); !errors.Is(err, ErrChanged) {
					t.Fatalf("over another version: %v", err)
				}
				continue
			}
			again, err := DecodePut(c.AppendTo(nil))
			if err != nil {
				t.Fatal(err)
			}
			x, err := s.Apply(now, again)
			if err != nil || (x == nil) != c.Delete || x != nil && (string(x.Value) != string(c.Value) || seen[x.Version]) {
				t.Fatalf("%+v has made %+v, %v", c, x, err)
			}
			delete(model, k)
			if x != nil {
				model[k], seen[x.Version] = x, true
			}
			if rng.IntN(20) == 0 {
				s.Tick(now)
				s = restart(t, s, disk)
			}
		}
		for k, x := range model {
			if got := s.Get(k); x.Live(now) && (got == nil || got.Version != x.Version || string(got.Value) != string(x.Value)) {
				t.Fatalf("%v is %+v, want %+v", k, got, x)
			}
		}
		s.Tick(1 << 40)
		if _, ok := s.NextDeadline(); ok {
			t.Fatal("something has not ended")
		}
	}
}

func restart(t *testing.T, s *State, disk map[string]string) *State {
	s.Freeze()
	return restore(t, s, disk)
}

// restore writes the frozen pages to the disk, and returns the state that the disk then holds.
func restore(t *testing.T, s *State, disk map[string]string) *State {
	s.EncodePages(func(k, v []byte) {
		disk[string(k)] = string(v)
		if v == nil {
			delete(disk, string(k))
		}
	}, func() bool { return true })
	s = New()
	for _, k := range slices.Sorted(maps.Keys(disk)) {
		if err := s.RestorePage([]byte(k), []byte(disk[k])); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Restored(); err != nil {
		t.Fatal(err)
	}
	return s
}

// An item is a mirror's copy until a client writes it, also after a restart.
func TestCopies(t *testing.T) {
	s, key := New(), Key{Table: "t", Name: "k"}
	logged := (&Put{Key: key, Value: []byte("v"), Mirror: 7}).AppendTo(nil)
	if want := "\x02\x07" + "\x00\x01t\x01k" + "\x00\x00\x00\x01v"; string(logged) != want { // docs/format/item.md
		t.Errorf("a copy is logged as %q, want %q", logged, want)
	}
	c, err := DecodePut(logged)
	if err == nil {
		_, err = s.Apply(0, c)
	}
	if err != nil {
		t.Fatal(err)
	}
	s = restart(t, s, map[string]string{})
	own := &Put{Key: key, Was: s.Get(key).Version}
	if s.Get(key).Mirror != 7 || !own.ReplacesCopy() {
		t.Errorf("the copy is restored as %+v", s.Get(key))
	}
	if i, err := s.Apply(0, own); err != nil || i.Mirror != 0 || (&Put{Was: i.Version}).ReplacesCopy() {
		t.Errorf("a client's write gives %+v and %v", i, err)
	}
}

func TestHistoryOutlivesARestore(t *testing.T) {
	s, k := New(), Key{Table: "t", Name: "k"}
	before := s.History(k)
	x, err := s.Apply(1, &Put{Key: k})
	if err == nil {
		_, err = s.Apply(1, &Put{Key: k, Was: x.Version, Delete: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	for what, s := range map[string]*State{"running": s, "restored": restart(t, s, map[string]string{})} {
		if h := s.History(k); h.Written <= before.Now || h.Written > h.Now {
			t.Errorf("%s: %+v, after %+v", what, h, before)
		}
	}
}
