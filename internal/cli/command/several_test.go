package command

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestSeveral(t *testing.T) {
	bad := errors.New("bad")
	for _, c := range []struct {
		names       string
		check, act  string // the name that fails
		done, error string
	}{
		{"a b c", "", "", "a b c", ""},
		{"a b a", "", "", "a b", ""},
		{"a b c", "c", "", "", "bad; nothing was changed"},
		{"a", "a", "", "", "bad"},
		{"a b c d", "", "b", "a", "bad; not processed: c, d"},
		{"a b", "", "b", "a", "bad"},
	} {
		var done []string
		err := CheckThenApply(strings.Fields(c.names), func(name string) error {
			if name == c.check {
				return bad
			}
			return nil
		}, func(name string) error {
			if name == c.act {
				return bad
			}
			done = append(done, name)
			return nil
		})
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != c.error || errors.Is(err, bad) != (c.error != "") || !slices.Equal(done, strings.Fields(c.done)) {
			t.Errorf("%+v: did %v, %v", c, done, err)
		}
	}
}
