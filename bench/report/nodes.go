package report

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/bench/load"
)

// nodeFigures returns a figure of each node, in ascending order. Without nodes it returns one zero.
func (s Sample) nodeFigures(figure func(load.NodeCost) float64) (all []float64) {
	for _, n := range s.Nodes {
		all = append(all, figure(n))
	}
	slices.Sort(all)
	if all == nil {
		return []float64{0}
	}
	return all
}

func (s Sample) writtenByNode() []float64 {
	return s.nodeFigures(func(n load.NodeCost) float64 { return per(float64(n.BytesWritten), s.Bytes) })
}

// leastWritten and mostWritten are one node's bytes given to the disk, per byte of values.
func leastWritten(s Sample) float64 { return slices.Min(s.writtenByNode()) }
func mostWritten(s Sample) float64  { return slices.Max(s.writtenByNode()) }

// busiestCPU is the highest share of one processor that a node has used, in percent.
func busiestCPU(s Sample) float64 {
	return slices.Max(s.nodeFigures(func(n load.NodeCost) float64 { return 100 * n.CPUSeconds / s.Seconds }))
}

// nodeTable writes the figures of single nodes, for the lines that have measured them.
func (r *Report) nodeTable(b *strings.Builder) {
	ours, _ := r.sides()
	lines := slices.DeleteFunc(slices.Clone(r.Lines), func(l Line) bool { return l.median(ours, mostWritten) == 0 })
	if len(lines) == 0 {
		return
	}
	b.WriteString("## Single nodes\n\n")
	row(b, "line", "written/byte, lowest node", "written/byte, highest node", "busiest node, % of a core")
	rule(b, 4)
	for i := range lines {
		l := &lines[i]
		row(b, l.Name, spread("%.2f", l.values(ours, leastWritten)),
			spread("%.2f", l.values(ours, mostWritten)), spread("%.1f", l.values(ours, busiestCPU)))
	}
	b.WriteString("\n")
}
