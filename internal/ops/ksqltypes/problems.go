package ksqltypes

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// WarningTrailer is the HTTP trailer that has each of Element.Problems at the end of a SELECT. Clients take
// any object among the rows of /query-stream for an error, so its body has them only on request.
const WarningTrailer = "Polylog-Warning"

// events has the text before and after the number of rows, for the counters of kept rows that a client is warned of.
var events = []struct{ counter, before, after string }{
	{"expression-failed", "an expression failed for", " (a failure makes the whole expression NULL, so a condition does not match)"},
	{"miscomputed", "an aggregate or an integer overflowed for", ""},
	{"partly-read", "the columns did not fit", ""},
}

// Problems returns a phrase for each kind of row that the query has dropped or could not compute.
func (e *Element) Problems() (phrases []string) {
	if c := e.Counters; c != nil {
		if len(c.Dropped) > 0 {
			phrases = append(phrases, "rows were dropped: "+FormatCounts(c.Dropped))
		}
		for _, event := range events {
			n := c.Events[event.counter]
			if event.counter == "expression-failed" {
				n -= c.Events["miscomputed"] // those have their own phrase
			}
			if n == 1 {
				phrases = append(phrases, event.before+" 1 row"+event.after)
			} else if n > 1 {
				phrases = append(phrases, fmt.Sprintf("%s %d rows%s", event.before, n, event.after))
			}
		}
	}
	if e.LastProblem != "" {
		phrases = append(phrases, "the latest problem: "+e.LastProblem)
	}
	return phrases
}

// FormatCounts formats counters as "late 2, undecodable 1".
func FormatCounts(counts map[string]int64) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprint(name, " ", counts[name]))
	}
	return strings.Join(parts, ", ")
}
