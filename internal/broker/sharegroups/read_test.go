package sharegroups

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

func ranges(ends ...record.Offset) (list []lease.Range) {
	for i := 0; i < len(ends); i += 2 {
		list = append(list, lease.Range{First: ends[i], Last: ends[i+1]})
	}
	return list
}

func TestDivide(t *testing.T) {
	for name, c := range map[string]struct {
		chosen, batches []lease.Range
		end             record.Offset
		most            int64
		want            string
	}{
		"what was not read is left":     {ranges(3, 99, 200, 300), ranges(0, 9), 10, 50, "[{3 9}] []"},
		"gaps are skipped":              {ranges(0, 99), ranges(2, 3, 7, 8), 10, 50, "[{2 3} {7 8}] [{0 1} {4 6} {9 9}]"},
		"others' records are left":      {ranges(1, 1, 4, 5, 8, 9), ranges(0, 4), 9, 50, "[{1 1} {4 4}] [{5 5} {8 8}]"},
		"nothing goes beyond the limit": {ranges(0, 1, 4, 20), ranges(0, 9), 15, 3, "[{0 1} {4 4}] []"},
		"all is compacted away":         {ranges(5, 9), nil, 10, 1, "[] [{5 9}]"},
	} {
		if got := fmt.Sprint(divide(c.chosen, c.batches, c.end, c.most)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
