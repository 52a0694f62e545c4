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

// Problems returns a phrase for each kind of row that the query has dropped or could not compute.
func (e *Element) Problems() (phrases []string) {
	if c := e.Counters; c != nil {
		if len(c.Dropped) > 0 {
			phrases = append(phrases, "rows were dropped: "+FormatCounts(c.Dropped))
		}
		for _, event := range [][2]string{{"expression-failed", "an expression failed for"}, {"partly-read", "the inferred columns did not fit"}} {
			if n := c.Events[event[0]]; n == 1 {
				phrases = append(phrases, event[1]+" 1 row")
			} else if n > 1 {
				phrases = append(phrases, fmt.Sprintf("%s %d rows", event[1], n))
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
