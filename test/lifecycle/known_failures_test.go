//go:build linux

package lifecycle

import (
	"testing"

	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// The known failure of chained queries must hide no other fault.
func TestLacksExactly(t *testing.T) {
	window := func(since, n, cents string) judge.Row {
		return judge.Row{"method": "card", "since": since, "n": n, "cents": cents}
	}
	expected := []judge.Row{window("0", "5", "500"), window("600", "3", "300")}
	for _, c := range []struct {
		name      string
		found     []judge.Row
		late      int64
		explained bool
	}{
		{"a smaller window and an absent one", []judge.Row{window("0", "4", "400")}, 4, true},
		{"a row lost without being counted", []judge.Row{window("0", "4", "400")}, 3, false},
		{"a window that is too large", []judge.Row{window("0", "6", "600")}, 2, false},
		{"a wrong sum of all rows", []judge.Row{window("0", "5", "499")}, 3, false},
		{"an unexpected window", []judge.Row{window("1200", "1", "100")}, 7, false},
		{"a window twice", []judge.Row{window("0", "1", "100"), window("0", "1", "100")}, 6, false},
	} {
		if err := lacksExactly(judge.Difference{Missing: expected, Surplus: c.found}, c.late); (err == nil) != c.explained {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
