// Command polylog-sim runs the simulator: one seed, many, or the planted bugs.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/testkit/sim"
)

type flags struct {
	mode         sim.Mode
	seed, seeds  uint64
	from         uint64
	report       uint64
	parallel     int
	nodes        int
	limit        time.Duration
	drop         string
	mute         bool
	trace        bool
	twice        bool
	clusters     bool
	keepGoing    bool
	shrink       bool
	planted      bool
	plantedSeeds uint64
	only         string
	scenario     string
	profile      string
}

// A run keeps little and allocates much, so gcPercent trades memory for speed. The collector counts
// ballastBytes as live, although they are never touched, and so runs less often on a small heap.
const (
	gcPercent    = 400
	ballastBytes = 48 << 20
)

func main() {
	var f flags
	flag.Uint64Var(&f.seed, "seed", 0, "run this seed alone")
	flag.Uint64Var(&f.seeds, "seeds", 0, "run this many seeds")
	flag.Uint64Var(&f.from, "from", 1, "the first seed of many")
	flag.IntVar(&f.parallel, "parallel", runtime.GOMAXPROCS(0), "how many seeds or planted bugs run at a time")
	flag.Uint64Var(&f.report, "report", 0, "run this seed as one of many, and print its summary as JSON")
	flag.DurationVar(&f.limit, "for", time.Minute, "run seeds for so long, unless -seeds says how many")
	flag.IntVar(&f.nodes, "nodes", 0, "size of the cluster; 0: both 1 and 3; above 3: nodes are added, retired and lost, up to that size")
	flag.IntVar(&f.mode.Gateways, "gateways", 0, "add this many gateways to every cluster of 3; 0: to 1 of 6")
	flag.DurationVar(&f.mode.Safety, "safety", 0, "virtual time of the phase with faults; 0: the usual")
	flag.StringVar(&f.drop, "drop", "", "with -seed: numbers of faults to leave out, with commas")
	flag.BoolVar(&f.mute, "mute", false, "with -seed: leave out all faults")
	flag.BoolVar(&f.trace, "trace", false, "with -seed or -scenario: print what happens")
	flag.BoolVar(&f.twice, "twice", false, "run every seed twice and compare")
	flag.BoolVar(&f.clusters, "clusters", false, "skip the runs that never have more than one node")
	for _, focus := range sim.Focuses {
		flag.BoolFunc(focus.Name, focus.Usage, func(value string) error {
			on, err := strconv.ParseBool(value)
			if on {
				f.mode.Focus = &focus
			}
			return err
		})
	}
	flag.BoolVar(&f.mode.Overlap, "overlap", false, "let the log's writes overlap in every seed, not only 2 of 7")
	flag.BoolVar(&f.mode.Tiers, "tiers", false, "run every seed with object storage, not only 3 of 13")
	flag.BoolVar(&f.keepGoing, "keep-going", false, "print each failure and continue with the next seed")
	flag.BoolVar(&f.shrink, "shrink", false, "look for a failure with fewer faults")
	flag.BoolVar(&f.planted, "planted", false, "plant one bug after the other and catch it; needs the build tag planted")
	flag.Uint64Var(&f.plantedSeeds, "within", 100, "with -planted: how many seeds a bug may take")
	flag.StringVar(&f.only, "bug", "", "the bug to plant, alone")
	flag.StringVar(&f.scenario, "scenario", "", "run this scenario alone")
	flag.StringVar(&f.profile, "cpuprofile", "", "with -seed or -scenario: write a CPU profile to this file")
	flag.Parse()
	// A run has one goroutine. With a second thread, each yield and each call of Pebble would wake it.
	runtime.GOMAXPROCS(1)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	preferHugePages()
	ballast := make([]byte, ballastBytes)
	err := f.run()
	runtime.KeepAlive(ballast)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (f *flags) run() error {
	if (f.planted || f.only != "") && !fault.Planted {
		return errors.New("bugs are planted only by a build with -tags planted")
	}
	if flag.NArg() > 0 {
		// A child would not see the flag that is added after it, and would start children of its own.
		return fmt.Errorf("%q is not a flag", flag.Arg(0))
	}
	if f.from < 1 || f.parallel < 1 {
		return errors.New("-from and -parallel must be at least 1")
	}
	if f.profile != "" {
		if f.seed == 0 && f.scenario == "" {
			return errors.New("-cpuprofile needs -seed or -scenario")
		}
		file, err := os.Create(f.profile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
		go endProfileOnInterrupt()
	}
	switch {
	case f.planted && f.only == "":
		return f.plantAll()
	case f.planted:
		return f.plant()
	case f.scenario != "":
		return f.oneScenario()
	case f.seed > 0:
		return f.one()
	case f.report > 0:
		return f.reportSeed()
	}
	return f.campaign()
}

// endProfileOnInterrupt keeps the profile of a run that is too slow to wait for.
func endProfileOnInterrupt() {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	<-interrupts
	pprof.StopCPUProfile()
	os.Exit(1)
}

// plantChosen plants the bug that -bug names, if any.
func (f *flags) plantChosen() {
	for _, b := range fault.All() {
		if b.String() == f.only {
			fault.Plant(b)
		}
	}
}

// traceWriter returns where the trace goes, or nil.
func (f *flags) traceWriter() io.Writer {
	if f.trace {
		return os.Stdout
	}
	return nil
}

func (f *flags) oneScenario() error {
	f.plantChosen()
	r, found := sim.RunScenario(f.scenario, f.traceWriter(), os.Stdout)
	if !found {
		return fmt.Errorf("there is no scenario %q: scenarios.go lists them", f.scenario)
	}
	fmt.Printf("trace %016x: %v\n", r.Trace, r.Coverage)
	if r.Failure != nil {
		return r.Failure
	}
	return nil
}

// one runs one seed.
func (f *flags) one() error {
	f.plantChosen()
	for _, nodes := range sim.Sizes(f.nodes) {
		o := f.mode.Derive(f.seed, nodes)
		o.Mute, o.Trace = f.mute, f.traceWriter()
		for _, n := range strings.FieldsFunc(f.drop, func(r rune) bool { return r == ',' }) {
			number, err := strconv.Atoi(n)
			if err != nil {
				return fmt.Errorf("-drop: %w", err)
			}
			o.Drop = append(o.Drop, number)
		}
		r := sim.Run(o)
		fmt.Printf("%d nodes, trace %016x: %v\n", nodes, r.Trace, r.Coverage)
		if r.Failure == nil {
			continue
		}
		if f.shrink {
			return sim.Shrink(r.Failure, os.Stdout)
		}
		return r.Failure
	}
	return nil
}

// plant plants the bug that -bug names, and reports how soon it is caught.
func (f *flags) plant() error {
	i := slices.IndexFunc(fault.All(), func(b fault.Bug) bool { return b.String() == f.only })
	if i < 0 {
		return fmt.Errorf("there is no bug %q: package fault lists them", f.only)
	}
	c := sim.Plant(fault.All()[i], f.plantedSeeds)
	if c.Failure == nil {
		return fmt.Errorf("%-18s NOT CAUGHT within %d seeds", f.only, f.plantedSeeds)
	}
	what, _, _ := strings.Cut(c.Failure.Err.Error(), "\n")
	fmt.Printf("%-18s %s: %s\n", f.only, c.By, what)
	return nil
}
