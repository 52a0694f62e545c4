package report

import (
	"slices"
	"strings"
)

func allocationsPerRequest(s Sample) float64 { return per(float64(s.Allocations), s.Requests) }
func allocatedPerRequest(s Sample) float64   { return per(float64(s.AllocatedBytes), s.Requests) }

// allocationTable writes the heap allocations of the servers for which they were counted.
func (r *Report) allocationTable(b *strings.Builder) {
	var rows [][]string
	for i := range r.Lines {
		l := &r.Lines[i]
		for _, c := range l.Columns {
			if objects := l.values(c, allocationsPerRequest); slices.Max(objects) > 0 {
				rows = append(rows, []string{l.Name, c, spread("%.1f", objects), spread("%.0f", l.values(c, allocatedPerRequest))})
			}
		}
	}
	if rows == nil {
		return
	}
	b.WriteString("## Allocations\n\nHeap allocations of all nodes together, from their metrics. They include background work and one request for the metrics.\n\n")
	row(b, "line", "server", "objects/request", "bytes/request")
	rule(b, 4)
	for _, cells := range rows {
		row(b, cells...)
	}
	b.WriteString("\n")
}
