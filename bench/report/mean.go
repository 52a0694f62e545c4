package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Mean names lines whose ratios are summed up by geometric means.
type Mean struct {
	Lines []string `json:"lines"`
}

func efficiency(s Sample) float64 {
	if s.CPUSeconds == 0 {
		return 0
	}
	return float64(s.Records) / s.CPUSeconds
}

// line returns the named line, which is empty if it has no samples.
func (r *Report) line(name string) *Line {
	if i := slices.IndexFunc(r.Lines, func(l Line) bool { return l.Name == name }); i >= 0 {
		return &r.Lines[i]
	}
	return &Line{Name: name}
}

// meanRatio returns the geometric mean of the ratios between two columns. It returns 0 unless all
// lines have both columns, because leaving out a line that failed would distort the mean.
func (r *Report) meanRatio(a, b string, f func(Sample) float64) float64 {
	product := 1.0
	for _, name := range r.Mean.Lines {
		product *= r.line(name).ratio(a, b, f)
	}
	return math.Pow(product, 1/float64(len(r.Mean.Lines)))
}

// meanTable writes the geometric means, and the figures that they come from.
func (r *Report) meanTable(b *strings.Builder) {
	if r.Mean == nil {
		return
	}
	ours, peers := r.sides()
	fmt.Fprintf(b, "## Geometric means\n\nThe figure of %s divided by that of each other server, over these %d lines. "+
		"There is no mean unless all of them have figures.\n\n", ours, len(r.Mean.Lines))
	row(b, "server", "records per CPU second", "speed", "memory")
	rule(b, 4)
	for _, c := range peers {
		mean := func(f func(Sample) float64) string { return figure("%.2f", r.meanRatio(ours, c, f)) }
		row(b, "× "+c, mean(efficiency), mean(Sample.PerSecond), mean(resident))
	}
	b.WriteString("\n")
	row(b, "line", "server", "CPU s per million records", "records/s", "memory MB")
	rule(b, 5)
	for _, name := range r.Mean.Lines {
		l := r.line(name)
		for _, c := range l.Columns {
			row(b, name, c, spread("%.2f", l.values(c, Sample.CPUPerRecord)), spread("%.0f", l.values(c, Sample.PerSecond)),
				spread("%.0f", l.values(c, func(s Sample) float64 { return resident(s) / 1e6 })))
		}
	}
	b.WriteString("\n")
}
