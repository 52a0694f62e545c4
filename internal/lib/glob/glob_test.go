package glob

import (
	"strings"
	"testing"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, yes, no string
	}{
		{"*", "a abc", ""},
		{"a*c", "ac abc abbc", "ab abcd"},
		{"a?c", "abc", "ac abbc"},
		{"[ab]*", "a bcd", "cab"},
		{"[^ab]x", "cx", "ax x"},
		{"[a-c]", "a b c", "d -"},
		{"[c-a]", "b", "d"},
		{`\*a`, "*a", "ba"},
		{`[\]]`, "]", `\`},
		{"orders:*:new", "orders:eu:new orders::new", "orders:new"},
		{"[a", "a", "b"},
	} {
		for name := range strings.FieldsSeq(c.yes) {
			if !Match(c.pattern, name) {
				t.Errorf("%s does not match %s", c.pattern, name)
			}
		}
		for name := range strings.FieldsSeq(c.no) {
			if Match(c.pattern, name) {
				t.Errorf("%s matches %s", c.pattern, name)
			}
		}
	}
	if Match([]byte(strings.Repeat("a*", 200)+"b"), []byte(strings.Repeat("a", 100_000))) { // must not take exponential time
		t.Error("an a is taken for a b")
	}
}
