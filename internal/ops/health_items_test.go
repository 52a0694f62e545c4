package ops

import (
	"strings"
	"testing"
)

func TestItemWarnings(t *testing.T) {
	for _, c := range []struct {
		used, limit, largestSet int64
		warnings                int
	}{{89, 100, 57 << 20, 0}, {90, 0, 0, 0}, {90, 100, 0, 1}, {0, 100, 58 << 20, 1}, {100, 100, 64 << 20, 2}} {
		if got := itemWarnings(c.used, c.limit, c.largestSet); strings.Count(got, ";") != c.warnings {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
