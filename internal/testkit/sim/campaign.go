package sim

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/testkit/cputime"
)

// Campaign says how each seed of a series is run.
type Campaign struct {
	// Nodes is the size of the clusters; see Sizes.
	Nodes int
	Mode
	// Twice runs every seed twice and compares the traces.
	Twice bool
	// Clusters skips the runs that never have more than one node.
	Clusters bool
	// Shrink reports a failure with as few faults as it needs.
	Shrink bool
	Out    io.Writer
}

// Summary holds the results of one seed or of many. It passes between processes as JSON.
type Summary struct {
	Runs int
	// Counted is the number of runs that reached the minimum coverage.
	Counted  int
	CPU      time.Duration
	Failures []string

	RunsBySize map[int]int
	Coverage   map[int]*Coverage // by size of cluster
	// The virtual time, split by the kind of run: one node, growing cluster, several nodes.
	Single, Growing, Several time.Duration
	// Tiered is the part of the virtual time that had object storage.
	Tiered time.Duration
}

// Add adds the results of other runs.
func (s *Summary) Add(other Summary) {
	if s.Coverage == nil {
		s.Coverage, s.RunsBySize = map[int]*Coverage{}, map[int]int{}
	}
	s.Runs += other.Runs
	s.Counted += other.Counted
	s.CPU += other.CPU
	s.Failures = append(s.Failures, other.Failures...)
	s.Single += other.Single
	s.Growing += other.Growing
	s.Several += other.Several
	s.Tiered += other.Tiered
	for nodes, coverage := range other.Coverage {
		if s.Coverage[nodes] == nil {
			s.Coverage[nodes] = &Coverage{}
		}
		s.Coverage[nodes].Add(*coverage)
		s.RunsBySize[nodes] += other.RunsBySize[nodes]
	}
}

// Sizes returns the numbers of nodes to run each seed with: the given one or, for 0, a single node
// and three.
func Sizes(nodes int) []int {
	if nodes != 0 {
		return []int{nodes}
	}
	return []int{1, memberstate.Replicas}
}

// Run runs one seed with each size of cluster.
func (c Campaign) Run(seed uint64) (s Summary) {
	cpu := cputime.Used()
	for _, nodes := range Sizes(c.Nodes) {
		o := c.Derive(seed, nodes)
		if (c.Clusters || o.Lasting > 0 && c.Nodes == 0) && nodes == 1 && !o.Grows { // a single node has no minority to keep sick
			continue
		}
		r := Run(o)
		if c.Twice && r.Failure == nil {
			r.compare(o, Run(o))
		}
		if c.Shrink && r.Failure != nil {
			r.Failure = Shrink(r.Failure, c.Out)
		}
		s.Add(summarize(o, r, c.Out))
	}
	s.CPU = cputime.Used() - cpu
	return s
}

// compare fails the result if a second run of a repeatable seed had a different trace.
func (r *Result) compare(o Options, again Result) {
	if again.Trace != r.Trace && !(r.Unrepeatable && again.Unrepeatable) {
		r.Failure = &Failure{Options: o, At: r.Virtual, Err: fmt.Errorf("one run has the trace %x, another %x", r.Trace, again.Trace)}
	}
}

func summarize(o Options, r Result, out io.Writer) Summary {
	s := Summary{Runs: 1, RunsBySize: map[int]int{o.Nodes: 1}, Coverage: map[int]*Coverage{o.Nodes: &r.Coverage}}
	switch {
	case o.Nodes > 1:
		s.Several = r.Virtual
	case o.Grows:
		s.Growing = r.Virtual
	default:
		s.Single = r.Virtual
	}
	if o.Tiers {
		s.Tiered = r.Virtual
	}
	if r.Failure != nil {
		s.Failures = []string{fmt.Sprintf("seed %d with %d nodes fails %v", o.Seed, o.Nodes, r.Failure)}
	} else if short := r.Coverage.Short(o); short != "" {
		fmt.Fprintf(out, "seed %d with %d nodes does not count: %s\n", o.Seed, o.Nodes, short)
	} else {
		s.Counted = 1
	}
	return s
}

// String returns a human-readable summary.
func (s *Summary) String() string {
	var text strings.Builder
	virtual := s.Single + s.Growing + s.Several
	fmt.Fprintf(&text, "%d runs, %d of them counted; %.1f simulated hours in %v of one core: %.0f times real time\n",
		s.Runs, s.Counted, virtual.Hours(), s.CPU.Round(time.Millisecond), float64(virtual)/float64(max(s.CPU, 1)))
	fmt.Fprintf(&text, "hours: %.2f with 1 node, %.2f with 1 that grows, %.2f with several; %.2f of all with object storage\n",
		s.Single.Hours(), s.Growing.Hours(), s.Several.Hours(), s.Tiered.Hours())
	sizes := slices.Sorted(maps.Keys(s.Coverage))
	fmt.Fprintf(&text, "%-24s", "coverage, by nodes")
	for _, nodes := range sizes {
		fmt.Fprintf(&text, "%12d", nodes)
	}
	for i, c := range new(Coverage).counters() {
		fmt.Fprintf(&text, "\n%-24s", c.name)
		for _, nodes := range sizes {
			fmt.Fprintf(&text, "%12d", *s.Coverage[nodes].counters()[i].n)
		}
	}
	text.WriteString("\n")
	return text.String()
}

// minRuns is the smallest campaign whose coverage is checked.
const minRuns = 40

// Undercovered names an event that was too rare in the campaign; "" if there is none or
// the campaign is too short to tell.
func (s *Summary) Undercovered() string {
	if s.Runs < minRuns {
		return ""
	}
	for _, nodes := range slices.Sorted(maps.Keys(s.Coverage)) {
		if lacking := s.Coverage[nodes].Undercovered(nodes, s.RunsBySize[nodes]); lacking != "" {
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

// Plant enables one planted bug and tries to detect it: first in its own scenario, if tierBugs,
// memberBugs, gatewayBugs, mirrorBugs or connectBugs names one, then with the first seed, in all scenarios, and with the other seeds.
// Each seed runs with both sizes, except in the liveness mode.
// A failing run is a detection only if the same run passes without the bug.
func Plant(b fault.Bug, seeds uint64) (c Caught) {
	catches := func(by string, run func() Result) bool {
		fault.Plant(b)
		r := run()
		fault.Plant(fault.None)
		if r.Failure != nil && run().Failure == nil {
			c = Caught{by, r.Failure}
		}
		return c.Failure != nil
	}
	inScenario := func(s scenario) bool { return catches("scenario "+s.name, func() Result { return s.run(nil) }) }
	if slices.ContainsFunc(scenarios, func(s scenario) bool {
		return s.name == cmp.Or(tierBugs[b], clockBugs[b], memberBugs[b], gatewayBugs[b],
			replicaBugs[b], diskBugs[b], loadBugs[b], mirrorBugs[b], connectBugs[b], legacyBugs[b],
			lagBugs[b], memoryBugs[b], trashBugs[b], sealBugs[b], mqttBugs[b], historyBugs[b]) &&
			inScenario(s)
	}) {
		return c
	}
	var focus func(Options) Options
	sizes := Sizes(0)
	if slices.Contains(chainBugs, b) {
		focus = Options.OnlyChains
	} else if slices.Contains(accountingBugs, b) {
		focus = Options.OnlyAccounting
	} else if slices.Contains(multiBugs, b) {
		focus = Options.OnlyMulti
	} else if slices.Contains(livenessBugs, b) {
		focus, sizes = Options.OnlyLiveness, Sizes(memberstate.Replicas)
	} else if b == fault.AckPastGap || b == fault.DurableInFlight {
		focus = func(o Options) Options { o.Overlap = true; return o }
	}
	for seed := uint64(1); seed <= seeds; seed++ {
		for _, nodes := range sizes {
			o := Derive(seed, nodes)
			if focus != nil {
				o = focus(o)
			}
			if catches(fmt.Sprintf("seed %d, %d nodes", seed, nodes), func() Result { return Run(o) }) {
				return c
			}
		}
		if seed == 1 && focus == nil && slices.ContainsFunc(scenarios, inScenario) {
			return c
		}
	}
	return c
}
