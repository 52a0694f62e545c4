package sim

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// Campaign is a series of runs with consecutive seeds.
type Campaign struct {
	First uint64
	// Seeds is the number of seeds; 0 runs as many as fit into For (real time).
	Seeds uint64
	For   time.Duration
	// Nodes is 1 or 3; 0 runs each seed with both sizes.
	Nodes  int
	Safety time.Duration // 0: the default from Derive
	// Twice runs every seed twice and compares the traces.
	Twice bool
	// Clusters skips the runs that never have more than one node.
	Clusters bool
	// SQL runs only SQL queries; see Options.OnlySQL.
	SQL bool
	// Tiers runs every seed with object storage; see Options.WithTiers.
	Tiers bool
	// KeepGoing prints each failure and continues; otherwise the first ends the campaign.
	KeepGoing bool
	Out       io.Writer
}

// Summary holds the results of a campaign.
type Summary struct {
	Runs int
	// Counted is the number of runs that reached the minimum coverage.
	Counted  int
	Virtual  time.Duration
	CPU      time.Duration
	Coverage map[int]*Coverage // by size of cluster
	Failures []*Failure

	runs map[int]int // by size of cluster
	// The virtual time, split by the kind of run: one node, growing cluster, three nodes.
	single, growing, three time.Duration
	// tiered is the part of the virtual time that had object storage.
	tiered time.Duration
}

// Speed returns the ratio of virtual time to CPU time.
func (s *Summary) Speed() float64 { return float64(s.Virtual) / float64(max(s.CPU, 1)) }

// Run carries the campaign out.
func (c Campaign) Run() Summary {
	s := Summary{Coverage: map[int]*Coverage{}, runs: map[int]int{}}
	sizes := []int{1, 3}
	if c.Nodes != 0 {
		sizes = []int{c.Nodes}
	}
	began, cpu := time.Now(), cpuTime()
	for seed := c.First; ; seed++ {
		if c.Seeds > 0 && seed >= c.First+c.Seeds || c.Seeds == 0 && time.Since(began) > c.For {
			break
		}
		for _, nodes := range sizes {
			o := Derive(seed, nodes)
			if c.SQL {
				o = o.OnlySQL()
			}
			if c.Tiers {
				o = o.WithTiers()
			}
			if c.Safety > 0 {
				o.Safety = c.Safety
			}
			if c.Clusters && nodes == 1 && !o.Grows {
				continue
			}
			r := Run(o)
			if c.Twice && r.Failure == nil {
				r.compare(o, Run(o))
			}
			if !s.add(o, r, c.Out) {
				continue
			}
			if !c.KeepGoing {
				s.CPU = cpuTime() - cpu
				return s
			}
			fmt.Fprintf(c.Out, "seed %d with %d nodes fails %v\n", seed, nodes, r.Failure)
		}
	}
	s.CPU = cpuTime() - cpu
	return s
}

// compare fails the result if a second run of a repeatable seed had a different trace.
func (r *Result) compare(o Options, again Result) {
	if again.Trace != r.Trace && !(r.Unrepeatable && again.Unrepeatable) {
		r.Failure = &Failure{Options: o, At: r.Virtual, Err: fmt.Errorf("one run has the trace %x, another %x", r.Trace, again.Trace)}
	}
}

func (s *Summary) add(o Options, r Result, out io.Writer) (failed bool) {
	s.Runs++
	s.runs[o.Nodes]++
	s.Virtual += r.Virtual
	switch {
	case o.Nodes > 1:
		s.three += r.Virtual
	case o.Grows:
		s.growing += r.Virtual
	default:
		s.single += r.Virtual
	}
	if o.Tiers {
		s.tiered += r.Virtual
	}
	if s.Coverage[o.Nodes] == nil {
		s.Coverage[o.Nodes] = &Coverage{}
	}
	s.Coverage[o.Nodes].Add(r.Coverage)
	if r.Failure != nil {
		s.Failures = append(s.Failures, r.Failure)
		return true
	}
	if short := r.Coverage.Short(o); short != "" {
		fmt.Fprintf(out, "seed %d with %d nodes does not count: %s\n", o.Seed, o.Nodes, short)
		return false
	}
	s.Counted++
	return false
}

// cpuTime is the processor time that this process has taken.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// String returns a human-readable summary.
func (s *Summary) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d runs, %d of them counted; %.1f simulated hours in %v of one core: %.0f times real time\n",
		s.Runs, s.Counted, s.Virtual.Hours(), s.CPU.Round(time.Millisecond), s.Speed())
	fmt.Fprintf(&text, "hours: %.2f with 1 node, %.2f with 1 that grows to 3, %.2f with 3; %.2f of all with object storage\n",
		s.single.Hours(), s.growing.Hours(), s.three.Hours(), s.tiered.Hours())
	one, three := s.Coverage[1], s.Coverage[3]
	if one == nil {
		one = &Coverage{}
	}
	if three == nil {
		three = &Coverage{}
	}
	fmt.Fprintf(&text, "%-24s%12s%12s\n", "coverage", "1 node", "3 nodes")
	theirs := three.counters()
	for i, c := range one.counters() {
		fmt.Fprintf(&text, "%-24s%12d%12d\n", c.name, *c.n, *theirs[i].n)
	}
	return text.String()
}

// minRuns is the smallest campaign whose coverage is checked.
const minRuns = 40

// Undercovered names an event that was too rare in the campaign; "" if there is none or
// the campaign is too short to tell.
func (s *Summary) Undercovered() string {
	for _, nodes := range []int{1, 3} {
		c := s.Coverage[nodes]
		if c == nil || s.Runs < minRuns {
			continue
		}
		if lacking := c.Undercovered(nodes, s.runs[nodes]); lacking != "" {
			return fmt.Sprintf("%s with %d nodes", lacking, nodes)
		}
	}
	return ""
}

// Shrink removes faults one by one as long as the run still fails, and returns the smallest
// failure found.
func Shrink(f *Failure, out io.Writer) *Failure {
	best := f
	try := func(o Options) bool {
		r := Run(o)
		if r.Failure == nil {
			return false
		}
		best = r.Failure
		return true
	}
	mute := f.Options
	mute.Mute = true
	if try(mute) {
		fmt.Fprintln(out, "it fails without any fault")
		return best
	}
	for n := range f.Faults {
		if slices.Contains(best.Options.Drop, n) {
			continue
		}
		o := best.Options
		o.Drop = append(slices.Clone(o.Drop), n)
		fmt.Fprintf(out, "without fault %d: fails %v\n", n, try(o))
	}
	return best
}

// Caught describes how a planted bug was detected.
type Caught struct {
	// By names the run that failed. Failure is nil if no run failed.
	By      string
	Failure *Failure
}

// Plant enables one planted bug and tries to detect it: first in its own scenario, if tierBugs names
// one, then with the first seed, in all scenarios, and with the other seeds. Each seed runs with 1
// and 3 nodes. A failing run is a detection only if the same run passes without the bug.
func Plant(b fault.Bug, seeds uint64) (c Caught) {
	catches := func(by string, run func() Result) bool {
		fault.Plant(b)
		r := run()
		if fault.Plant(fault.None); r.Failure != nil && run().Failure == nil {
			c = Caught{by, r.Failure}
		}
		return c.Failure != nil
	}
	inScenario := func(s scenario) bool { return catches("scenario "+s.name, func() Result { return s.run(nil) }) }
	if slices.ContainsFunc(scenarios, func(s scenario) bool { return s.name == tierBugs[b] && inScenario(s) }) {
		return c
	}
	for seed := uint64(1); seed <= seeds; seed++ {
		for _, nodes := range []int{1, 3} {
			if catches(fmt.Sprintf("seed %d, %d nodes", seed, nodes), func() Result { return Run(Derive(seed, nodes)) }) {
				return c
			}
		}
		if seed == 1 && slices.ContainsFunc(scenarios, inScenario) {
			return c
		}
	}
	return c
}
