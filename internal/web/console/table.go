package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// table is one page of a list, filtered, sorted and paged by URL parameters.
type table[T any] struct {
	Rows []T
	// Total is the number of rows, Hits the number that match the filter, and First the 1-based
	// number of the first row shown.
	Total, Hits, First, Last int
	Find                     string
	Sort                     string // the sort column, prefixed with "-" for descending order
	Previous, Next           string // "skip" parameters of the adjacent pages; "" if there is no such page
}

// columns maps column names to comparison functions.
type columns[T any] map[string]func(a, b T) int

// arrange filters, sorts and pages a list. The callback text returns the string that the filter
// searches in each row.
func arrange[T any](q *request, all []T, by columns[T], sort string, text func(T) string) table[T] {
	t := table[T]{Total: len(all), Find: strings.TrimSpace(q.FormValue("find")), Sort: sort}
	if t.Find != "" {
		words := strings.Fields(strings.ToLower(t.Find))
		all = slices.DeleteFunc(all, func(x T) bool {
			in := strings.ToLower(text(x))
			return slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(in, w) })
		})
	}
	if s := q.FormValue("sort"); by[strings.TrimPrefix(s, "-")] != nil {
		t.Sort = s
	}
	column, descends := strings.CutPrefix(t.Sort, "-")
	slices.SortStableFunc(all, func(a, b T) int {
		if descends {
			a, b = b, a
		}
		return by[column](a, b)
	})
	t.Hits = len(all)
	from64, err := q.number("skip", 0, 0, 1<<30)
	from := min(int(from64), max(len(all)-1, 0))
	if err != nil {
		from = 0
	}
	t.Last = min(from+pageRows, len(all))
	t.Rows, t.First = all[from:t.Last], min(from+1, len(all))
	if from > 0 {
		t.Previous = count(max(from-pageRows, 0))
	}
	if t.Last < len(all) {
		t.Next = count(t.Last)
	}
	return t
}

// compareNames orders names case-insensitively, with internal ones last.
func compareNames(a, b string) int {
	if c := cmp.Or(apitypes.InternalLast(a, b), strings.Compare(strings.ToLower(a), strings.ToLower(b))); c != 0 {
		return c
	}
	return strings.Compare(a, b)
}
