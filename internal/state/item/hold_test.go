package item

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// checkpoint returns the state that a restart finds.
func checkpoint(t *testing.T, s *State, pages map[string][]byte) *State {
	t.Helper()
	s.Freeze()
	s.EncodePages(func(key, value []byte) { pages[string(key)] = value }, func() bool { return true })
	next := New()
	for key, value := range pages {
		if value == nil {
			continue
		}
		if err := next.RestorePage([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := next.Restored(); err != nil {
		t.Fatal(err)
	}
	return next
}

// holdStep applies one step of TestHolds, and returns the log time after it.
func holdStep(t *testing.T, s *State, now record.LogTime, step string) record.LogTime {
	t.Helper()
	var err error
	switch step {
	case "pop":
		_, err = logged(t, s, now, SetCommand{Hold: 9, Operations: []Operation{{Kind: Pop, Range: Range{Count: 1}}}})
	case "readd":
		_, err = logged(t, s, now, adding(0, Member{"a", 5}))
	case "end", "restore", "other":
		c := &EndHold{Key: setKey, Hold: 9, Restore: step == "restore"}
		if step == "other" {
			c.Hold++
		}
		c, err = DecodeEndHold(c.AppendTo(nil))
		if err == nil {
			s.ApplyEndHold(now, c)
		}
	case "string":
		_, err = s.Apply(now, &Put{Key: setKey, Value: []byte("x")})
	case "ttl":
		_, err = s.Apply(now, &Put{Key: setKey, Was: s.Get(setKey).Version, Ends: 2 * holdLifetime, KeepMembers: true})
	case "wait":
		now += holdLifetime * 2 / 3
		s.Tick(now)
	}
	if err != nil {
		t.Fatalf("%s: %v", step, err)
	}
	return now
}

func TestHolds(t *testing.T) {
	for steps, want := range map[string]string{
		"pop wait":                    "[{b 2}] 2",
		"pop end wait wait":           "[{b 2}] 1",
		"pop restore":                 "[{a 1} {b 2}] 1",
		"pop other wait wait":         "[{a 1} {b 2}] 1",
		"pop wait pop wait":           "[] 1",
		"pop pop wait wait end":       "[{a 1} {b 2}] 1",
		"pop readd end":               "[{b 2} {a 5}] 1",
		"pop readd restore":           "[{b 2} {a 5}] 1",
		"pop pop string restore":      "[] 1",
		"ttl pop pop restore wait":    "[{a 1} {b 2}] 1",
		"ttl pop pop wait wait wait":  "[] 0",
		"ttl wait wait pop wait wait": "[] 0",
	} {
		s, now, pages, items := New(), record.LogTime(1), map[string][]byte{}, 0
		if _, err := logged(t, s, now, adding(0, Member{"a", 1}, Member{"b", 2})); err != nil {
			t.Fatal(err)
		}
		for step := range strings.FieldsSeq(steps) {
			now = holdStep(t, s, now, step)
			s = checkpoint(t, s, pages)
		}
		s.EachIn(func(string) bool { return true }, func(Key, *Item) { items++ })
		if got := fmt.Sprint(contents(s), items); got != want {
			t.Errorf("%s: the members and the number of items are %s, want %s", steps, got, want)
		}
		s.EachSet(func(k Key, _ *Item) {
			if k != setKey {
				t.Errorf("%s: %v is listed as a set", steps, k)
			}
		})
	}
}
