package item

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// add applies an addition in the form that the log holds.
func add(t *testing.T, s *State, now record.LogTime, c Addition) (*Item, error) {
	t.Helper()
	again, err := DecodeAddition(c.AppendTo(nil))
	if err != nil {
		t.Fatal(err)
	}
	return s.ApplyAddition(now, again)
}

// The sums themselves are compared with those of Redis by the dialogues of package redis.
func TestAdditionKeepsTheExpiryTimeUntilItPasses(t *testing.T) {
	s := New()
	if _, err := s.Apply(1, &Put{Key: setKey, Ends: 100, Value: []byte("5")}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		now  record.LogTime
		want string
		ends record.LogTime
	}{{99, "7", 100}, {100, "2", 0}} {
		if i, err := add(t, s, step.now, Addition{Key: setKey, By: "2"}); err != nil || string(i.Value) != step.want || i.Ends != step.ends {
			t.Errorf("at %d: %+v, %v", step.now, i, err)
		}
	}
}

func TestAdditionTakesOverOnlyTheExpectedCopy(t *testing.T) {
	s := New()
	if _, err := s.Apply(1, &Put{Key: setKey, Value: []byte("5"), Mirror: 7}); err != nil {
		t.Fatal(err)
	}
	if _, err := add(t, s, 1, Addition{Key: setKey, By: "1"}); !errors.Is(err, ErrChanged) {
		t.Errorf("adding to a copy: %v", err)
	}
	for _, want := range []string{"6", "7"} {
		if i, err := add(t, s, 1, Addition{Key: setKey, By: "1", Promoted: 7}); err != nil || string(i.Value) != want || i.Mirror != 0 {
			t.Errorf("adding to a promoted copy: %+v, %v", i, err)
		}
	}
}

func TestAnAddendThatCannotBeLoggedIsRefused(t *testing.T) {
	for _, c := range []Addition{{By: strings.Repeat("0", floatTextLen+1)}, {By: strings.Repeat("0", floatTextLen+1), Float: true}} {
		if _, err := c.AsPut(nil); err == nil {
			t.Errorf("float %t: it is accepted", c.Float)
		}
	}
}

func TestOverwriteIgnoresOnlyTheValue(t *testing.T) {
	s := New()
	overwrite := func(c Put) (*Item, error) {
		c.Key = setKey
		again, err := DecodePut(c.AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		return s.Apply(1, again)
	}
	if _, err := overwrite(Put{Overwrite: &Overwrite{}}); !errors.Is(err, ErrChanged) {
		t.Errorf("a missing item: %v", err)
	}
	if _, err := add(t, s, 1, Addition{Key: setKey, By: "3"}); err != nil {
		t.Fatal(err)
	}
	old, err := overwrite(Put{Ends: 50, Value: []byte("stale"), Overwrite: &Overwrite{KeepValue: true}})
	if now := s.Get(setKey); err != nil || old.Ends != 0 || now.Ends != 50 || string(now.Value) != "3" {
		t.Errorf("%+v has become %+v, %v", old, now, err)
	}
	if _, err := overwrite(Put{Delete: true, Overwrite: &Overwrite{}}); !errors.Is(err, ErrChanged) {
		t.Errorf("another expiry time: %v", err)
	}
	if old, err := overwrite(Put{Delete: true, Overwrite: &Overwrite{Ends: 50}}); err != nil ||
		string(old.Value) != "3" || s.Get(setKey) != nil {
		t.Errorf("deleting: %+v, %v", old, err)
	}
}
