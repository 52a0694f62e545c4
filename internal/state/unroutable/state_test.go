package unroutable

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

func TestFormat(t *testing.T) {
	cmd := &Add{Node: 2, Batch: 7, Increments: []Increment{{Exchange{5, true}, Counts{[Outcomes]int64{1, 2, 3, 4}, "k", 9, 8, 7}}}}
	b := cmd.AppendTo(nil)
	if got, want := hex.EncodeToString(b), "01020701050102040608016b12100e"; got != want {
		t.Errorf("encoded as %s, want %s", got, want)
	}
	if got, err := DecodeAdd(b); err != nil || !reflect.DeepEqual(got, cmd) {
		t.Errorf("decoded as %+v, %v", got, err)
	}
	for n := range b {
		if _, err := DecodeAdd(b[:n]); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
}

// TestApply restores the state from its pages after each command.
func TestApply(t *testing.T) {
	s, stored, deleted := New(), map[string][]byte{}, uint64(0)
	named, byDefault := Exchange{ID: 5}, Exchange{5, true}
	apply := func(cmd Add, x Exchange, want Counts) {
		t.Helper()
		s.Apply(1000, &cmd, func(id uint64) bool { return id != deleted })
		s.Freeze()
		s.EncodePages(func(key, value []byte) {
			stored[string(key)] = value
			if value == nil {
				delete(stored, string(key))
			}
		}, func() bool { return true })
		s = New()
		for key, value := range stored {
			if err := s.RestorePage([]byte(key), value); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.Snapshot().Of(x); got != want {
			t.Errorf("after %+v: %+v, want %+v", cmd, got, want)
		}
	}
	dropped := func(n int64, key string, at int64) Counts { return Counts{[Outcomes]int64{Dropped: n}, key, at, 0, 0} }
	first := Add{1, 7, []Increment{{named, dropped(2, "a", 900)}, {byDefault, dropped(1, "q", 900)}}}
	apply(first, named, dropped(2, "a", 900))
	apply(Add{2, 7, []Increment{{named, dropped(3, "older", 800)}}}, named, dropped(5, "a", 900))
	apply(first, named, dropped(5, "a", 900)) // a repeat
	apply(Add{1, 8, []Increment{{named, dropped(1, "future", 5000)}}}, named, dropped(6, "future", 1000))
	apply(Add{1, 9, nil}, byDefault, dropped(1, "q", 900))
	deleted = 5
	apply(Add{1, 10, []Increment{{named, dropped(1, "late", 950)}}}, named, Counts{})
	if len(stored) != 2 {
		t.Errorf("%d pages are left, want those of two nodes", len(stored))
	}
}
