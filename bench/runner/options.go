package runner

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// Options holds the flags that all benchmark programs share.
type Options struct {
	report.Extent
	Scratch string // parent folder of the servers' data
	Cache   string // folder in which peers are installed

	flags                 *flag.FlagSet
	root, results, name   string
	binary, against, only string
	profile               string
	skipPeers             bool
	firstPort             int
	maxWarmup             time.Duration
	neutral               []string // flags that cannot make a run partial
	program               string
}

// Flags declares the shared flags. A program then declares its own with package flag, and calls
// Parse. The defaults of all flags define a full run; see shortenedBy.
func Flags() *Options { return newOptions(flag.CommandLine) }

func newOptions(f *flag.FlagSet) *Options {
	o := &Options{flags: f, neutral: []string{"root", "scratch", "results", "cache", "name", "first-port"}}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	f.StringVar(&o.root, "root", "..", "folder of the main module")
	f.StringVar(&o.Scratch, "scratch", os.TempDir(), "folder for the servers' data; choose one on the disk that you want to measure")
	f.StringVar(&o.results, "results", "", "folder for the report (default: bench/results for a full run, otherwise bin/bench)")
	f.StringVar(&o.name, "name", "", "base name of the report's files (default: the benchmark's name)")
	f.StringVar(&o.Cache, "cache", filepath.Join(cache, "polylog-bench"), "folder in which peers are installed")
	f.IntVar(&o.firstPort, "first-port", 0, "give the servers free loopback ports from this number up (default: any free ports)")
	f.StringVar(&o.only, "only", "", "run only the lines whose names match this regular expression")
	f.IntVar(&o.Rounds, "rounds", 3, "measurements of each line on each server")
	f.DurationVar(&o.Duration, "duration", 2*time.Second, "measured time of a round")
	f.DurationVar(&o.Warmup, "warmup", 500*time.Millisecond, "unmeasured time at the start of each round, in addition to the line's warm-up")
	f.DurationVar(&o.FirstWarmup, "first-warmup", 30*time.Second,
		"minimum warm-up of each server on its first line, and on lines that use another part of it")
	f.DurationVar(&o.maxWarmup, "max-warmup", 30*time.Minute, "end a warm-up after this time even if the server is still getting faster; 0 skips warm-ups")
	f.DurationVar(&o.Budget, "budget", 0, "approximate time for all lines: shortens warm-ups, and skips rounds after the first")
	f.StringVar(&o.binary, "binary", "", "measure this polylog binary instead of building the checkout")
	f.StringVar(&o.against, "against", "", "another polylog binary, measured as an additional column")
	f.StringVar(&o.profile, "profile", "", "folder for a CPU profile of each line's last round on Polylog; needs perf, and a binary with symbols")
	f.BoolVar(&o.skipPeers, "skip-peers", false, "measure Polylog only")
	return o
}

// Alias declares another name for a shared flag.
func (o *Options) Alias(alias, name string) {
	o.flags.Var(o.flags.Lookup(name).Value, alias, "same as -"+name)
}

// SetFirstWarmup changes the default of -first-warmup. Call it before Alias and Parse.
func (o *Options) SetFirstWarmup(d time.Duration) {
	o.FirstWarmup, o.flags.Lookup("first-warmup").DefValue = d, d.String()
}

// NeutralString declares a string flag that cannot make a run partial, such as the path of a peer.
func (o *Options) NeutralString(name, value, usage string) *string {
	o.neutral = append(o.neutral, name)
	return o.flags.String(name, value, usage)
}

// Parse parses the command line, and exits if it is invalid.
func (o *Options) Parse() {
	ExitOn(o.parse(os.Args[1:]))
	peer.UsePortsFrom(o.firstPort)
}

func (o *Options) parse(args []string) error {
	if err := o.flags.Parse(args); err != nil {
		return err
	}
	if o.flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; see -help", o.flags.Arg(0))
	}
	if o.Rounds < 1 || o.Duration <= 0 || o.Warmup < 0 {
		return errors.New("-rounds and -duration must be positive, and -warmup must not be negative")
	}
	for _, path := range []*string{&o.binary, &o.against, &o.Cache, &o.Scratch} { // servers run in their own folders
		if *path != "" {
			abs, err := filepath.Abs(*path)
			if err != nil {
				return fmt.Errorf("resolve %s: %w", *path, err)
			}
			*path = abs
		}
	}
	o.Partial = o.shortenedBy()
	if len(o.Partial) > 0 && o.results != "" && o.isPublished(o.results) {
		return fmt.Errorf("a run with %s cannot write to bench/results; omit -results or choose another folder", o.Partial[0])
	}
	return nil
}

// Program returns the path of the Polylog binary under test. It is valid in Peer.Start and in loads.
func (o *Options) Program() string { return o.program }

// Against returns the path of the binary that -against names, or "".
func (o *Options) Against() string { return o.against }

// selected returns the lines that match -only.
func (o *Options) selected(all []Line) ([]Line, error) {
	only, err := regexp.Compile(o.only)
	if err != nil {
		return nil, fmt.Errorf("-only: %w", err)
	}
	lines := slices.DeleteFunc(slices.Clone(all), func(l Line) bool { return !only.MatchString(l.Name) })
	if len(lines) == 0 {
		return nil, fmt.Errorf("no line matches -only %q", o.only)
	}
	return lines, nil
}
