package report

import (
	"fmt"
	"slices"
	"strings"
)

// Figure is a metric by which servers are compared.
type Figure string

// The figures that goals are set for.
const (
	Speed Figure = "speed"
	P50   Figure = "p50"
	P99   Figure = "p99"
	CPU   Figure = "CPU time per byte"
	// Efficiency is the inverse of the server's CPU time per record.
	Efficiency Figure = "records per CPU second"
	// Throughput is the speed in MB of values a second.
	Throughput Figure = "throughput"
	// Memory is the server's resident memory at the end of a round.
	Memory Figure = "memory"
	// Allocations is the number of heap objects that the server allocates for a request.
	Allocations Figure = "allocations per request"
	// The figures of single nodes need load.Result.Nodes.
	LeastWritten Figure = "bytes written by the lowest node"
	MostWritten  Figure = "bytes written by the highest node"
	BusiestCPU   Figure = "CPU time of the busiest node"
)

func (f Figure) of() func(Sample) float64 {
	switch f {
	case P50:
		return p50
	case P99:
		return p99
	case CPU:
		return Sample.CPUPerGB
	case Efficiency:
		return efficiency
	case Throughput:
		return Sample.MegabytesPerSecond
	case Memory:
		return resident
	case Allocations:
		return allocationsPerRequest
	case LeastWritten:
		return leastWritten
	case MostWritten:
		return mostWritten
	case BusiestCPU:
		return busiestCPU
	default:
		return Sample.PerSecond
	}
}

// Goal is a target for one workload: a bound on the ratio of the first column's figure
// (Polylog's) to another column's. Exactly one of the two bounds is set.
type Goal struct {
	Figure Figure `json:"figure"`
	Over   string `json:"over"` // the other column
	// OverLine, in place of Over, names another line of the first column. Without either, the
	// bound is on the figure itself, which must be Throughput, Allocations or a latency in ms.
	OverLine string  `json:"over_line,omitempty"`
	AtLeast  float64 `json:"at_least,omitempty"`
	AtMost   float64 `json:"at_most,omitempty"`
}

// AtLeast returns a goal with a lower bound on the ratio to the named column.
func AtLeast(f Figure, over string, v float64) Goal { return Goal{Figure: f, Over: over, AtLeast: v} }

// AtMost returns a goal with an upper bound on the ratio to the named column.
func AtMost(f Figure, over string, v float64) Goal { return Goal{Figure: f, Over: over, AtMost: v} }

// Aim sets the goals of a line, whether or not it will be run.
func (r *Report) Aim(line string, goals ...Goal) {
	if r.goals == nil {
		r.goals = map[string][]Goal{}
	}
	r.goals[line] = goals
}

// outcome is a goal with its measured value.
type outcome struct {
	line, what, unit string
	goal             Goal
	got              float64
	bare             float64 // the bare server's ratio; 0 if it did not run
	disk             float64 // fraction of the disk's synced speed; 0 if the disk is not the line's limit
}

func (g Goal) reachedBy(v float64) bool {
	if g.AtLeast > 0 {
		return v >= g.AtLeast
	}
	return v <= g.AtMost
}

func (v outcome) reached() bool { return v.goal.reachedBy(v.got) || v.atDisk() }

// atDisk reports whether the line runs at the disk's limit, so that no server that syncs could
// be much faster.
func (v outcome) atDisk() bool { return v.disk >= diskReached }

// diskReached is the fraction of the disk's synced speed that counts as reaching the limit.
const diskReached = 0.85

// beyond reports whether the bare server misses the goal too.
func (v outcome) beyond() bool { return !v.reached() && v.bare > 0 && !v.goal.reachedBy(v.bare) }

// cells formats the outcome as a table row: line, figure, goal, measured value, and whether the
// goal was reached.
func (v outcome) cells() []string {
	bound := fmt.Sprintf("≤ %g%s", v.goal.AtMost, v.unit)
	if v.goal.AtLeast > 0 {
		bound = fmt.Sprintf("≥ %g%s", v.goal.AtLeast, v.unit)
	}
	answer := "**no**"
	switch {
	case v.goal.reachedBy(v.got):
		answer = "yes"
	case v.atDisk():
		answer = fmt.Sprintf("yes: %.0f %% of the disk's synced speed", v.disk*100)
	case v.beyond():
		answer = fmt.Sprintf("out of reach: the bare server has %.2f", v.bare)
	case v.bare > 0:
		answer = fmt.Sprintf("**no**: the bare server has %.2f", v.bare)
	}
	return []string{v.line, v.what, bound, fmt.Sprintf("%.2f%s", v.got, v.unit), answer}
}

// outcomes evaluates every goal that has measurements.
func (r *Report) outcomes() (all []outcome) {
	ours, _ := r.sides()
	for i := range r.Lines {
		l := &r.Lines[i]
		for _, g := range r.goals[l.Name] {
			if g.Over == "" {
				all = append(all, r.ownOutcome(l, ours, g)...)
			} else if got := l.ratio(ours, g.Over, g.Figure.of()); got > 0 {
				v := outcome{
					line: l.Name, what: string(g.Figure) + ", × " + g.Over, goal: g, got: got, bare: l.ratio(r.Bare, g.Over, g.Figure.of()),
				}
				if g.Figure == Speed && l.Limit == DiskWrite || g.Figure == P50 && l.Limit == SyncLatency {
					v.disk = l.share(&r.Machine, ours)
				}
				all = append(all, v)
			}
		}
	}
	return slices.Concat(all, r.meanOutcomes(ours), r.serverOutcomes(ours))
}

// ownOutcome evaluates a goal that involves no other column, if it has measurements.
func (r *Report) ownOutcome(l *Line, ours string, g Goal) []outcome {
	v := outcome{line: l.Name, what: string(g.Figure), unit: " ms", goal: g, got: l.median(ours, g.Figure.of())}
	switch g.Figure {
	case Throughput:
		v.unit = " MB/s"
	case Allocations:
		v.unit = ""
	}
	if g.OverLine != "" {
		base := r.line(g.OverLine).median(ours, g.Figure.of())
		if base == 0 {
			return nil
		}
		v.what, v.unit, v.got = v.what+", × "+g.OverLine, "", v.got/base
	}
	if v.got == 0 {
		return nil
	}
	return []outcome{v}
}

// serverOutcomes evaluates the goals that do not belong to a single line.
func (r *Report) serverOutcomes(ours string) (all []outcome) {
	s, ok := r.Servers[ours]
	if !ok {
		return nil
	}
	judge := func(what string, atMost, got float64, unit string) {
		if got > 0 {
			all = append(all, outcome{line: "the server", what: what, unit: unit, goal: Goal{AtMost: atMost}, got: got})
		}
	}
	judge("idle memory", 40, float64(s.IdleResident)/1e6, " MB")
	for _, peer := range [...]string{"kafka", "rabbitmq"} {
		if most := r.largest(peer); most > 0 {
			judge("largest memory seen, × "+peer, 0.2, float64(r.largest(ours))/float64(most), "")
		}
	}
	judge("first acknowledged record after the start", 150, s.FirstAckSeconds*1e3, " ms")
	few, many := r.costAt(ours, " 16 partitions"), r.costAt(ours, " 10000 partitions")
	if few > 0 {
		judge("CPU time per record, 10,000 partitions over 16", 1.3, many/few, "")
	}
	return all
}

// costAt returns the CPU time per record of the line whose name ends with suffix.
func (r *Report) costAt(column, suffix string) float64 {
	for i := range r.Lines {
		if l := &r.Lines[i]; strings.HasSuffix(l.Name, suffix) {
			return l.median(column, Sample.CPUPerRecord)
		}
	}
	return 0
}

// goalTable writes the table of goals and their outcomes.
func (r *Report) goalTable(b *strings.Builder) {
	all := r.outcomes()
	if len(r.goals) == 0 || len(all) == 0 {
		return
	}
	met, beyond := 0, 0
	for _, v := range all {
		if v.reached() {
			met++
		}
		if v.beyond() {
			beyond++
		}
	}
	fmt.Fprintf(b, "## Goals\n\n%d of %d reached", met, len(all))
	if r.Bare != "" {
		fmt.Fprintf(b, ", %d more are beyond the reach of a bare server on this machine (a server that only syncs what it receives "+
			"and delivers from memory)", beyond)
	}
	b.WriteString(".\n\n")
	row(b, "line", "figure", "goal", "measured", "reached")
	rule(b, 5)
	for _, v := range all {
		row(b, v.cells()...)
	}
	b.WriteString("\n")
}
