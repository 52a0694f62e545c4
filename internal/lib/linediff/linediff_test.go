package linediff

import (
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	for _, c := range []struct{ before, after, want string }{
		{"a\nb", "a\r\nb", " a b"},
		{"a\nb\nc", "a\nc", " a-b c"},
		{"a", "a\na", " a+a"},
		{"x\na\nb\nc\ny", "a\nB\nc\nz", "-x a-b+B c-y+z"},
		{strings.Repeat("a\n", 3000) + "a", strings.Repeat("b\n", 3000) + "b", strings.Repeat("-a", 3001) + strings.Repeat("+b", 3001)},
	} {
		var got strings.Builder
		for _, line := range Compare(c.before, c.after) {
			got.WriteString(line.Mark + line.Text)
		}
		if got.String() != c.want {
			t.Errorf("%.20q to %.20q: %.40q, want %.40q", c.before, c.after, got.String(), c.want)
		}
	}
}
