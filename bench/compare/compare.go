// Package compare runs a comparison: it starts the servers, gives each of them the
// same loads in turn, round by round, and writes the page of results. A benchmark
// command only names its servers and its lines.
package compare

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// Options are the flags that all comparisons share.
type Options struct {
	report.Extent
	Root, Scratch, Results, Cache string
	Against                       string
	SkipPeers                     bool
	// Deadline ends the rounds; lines that run once still follow. Zero: none.
	Deadline time.Time
}

// Flags declares the shared flags; the options are valid after flag.Parse.
func Flags() *Options {
	o := new(Options)
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	flag.StringVar(&o.Root, "root", "..", "folder of the main module")
	flag.StringVar(&o.Scratch, "scratch", os.TempDir(), "folder for the servers' data; its disk is measured")
	flag.StringVar(&o.Results, "results", "results", "folder for the page, its plots and the samples")
	flag.StringVar(&o.Cache, "cache", filepath.Join(cache, "polylog-bench"), "folder that peers are installed in")
	flag.StringVar(&o.Only, "only", "", "regular expression: run only the lines whose name it matches")
	flag.IntVar(&o.Rounds, "rounds", 3, "times that each line is run on each server, alternating")
	flag.DurationVar(&o.Duration, "duration", 5*time.Second, "counted time of each load")
	flag.DurationVar(&o.Warmup, "warmup", 3*time.Second, "uncounted time before it")
	flag.StringVar(&o.Against, "against", "", "another polylog program, as one more column")
	flag.BoolVar(&o.SkipPeers, "skip-peers", false, "measure Polylog alone")
	return o
}

// Ours is the column of the program that is built from this checkout.
const Ours = "polylog"

// Peer is a server that Polylog is compared with.
type Peer struct {
	// Columns are its names on the page: several if lines use it in several ways.
	Columns []string
	// Start starts it with its files in dir, an empty folder.
	Start func(dir string) (*peer.Server, error)
}

// Target is a running server as one column.
type Target struct {
	Column string
	Server *peer.Server
}

// Comparison is one page of results.
type Comparison struct {
	Name  string // of its files
	Title string
	About string // a sentence on what the columns promise
	// Start starts Polylog's program; nil is peer.StartPolylog with its defaults.
	Start func(program, dir string) (*peer.Server, error)
	Peers []Peer
	Bare  string // see report.Report.Bare
	Lines []Line
}

// Run measures and writes the page. It ends early, with an error, on an interrupt or
// when a server dies; what was measured until then goes to files called -unfinished.
func (c *Comparison) Run(o *Options) (err error) {
	only, err := regexp.Compile(o.Only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if err := raiseFiles(); err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt)
	defer cancel()
	dir, err := os.MkdirTemp(o.Scratch, "bench-"+c.Name+"-")
	if err != nil {
		return fmt.Errorf("make a scratch folder: %w", err)
	}
	r := &run{options: o}
	defer func() { err = errors.Join(err, r.stop(), os.RemoveAll(dir)) }()
	if err := r.start(c, dir); err != nil {
		return err
	}
	r.report = report.New(ctx, dir, o.Root, c.Title, c.About, o.Extent)
	r.report.Bare = c.Bare
	for _, t := range r.targets {
		r.report.AddServer(t.Column, t.Server)
	}
	name := c.Name
	if o.Only != "" || o.SkipPeers {
		name = "partial"
	}
	if err := r.rounds(ctx, c.Lines, only); err != nil {
		return errors.Join(r.report.Write(o.Results, name+"-unfinished", io.Discard), err)
	}
	return r.report.Write(o.Results, name, os.Stdout)
}

// run is a comparison under way.
type run struct {
	options *Options
	servers []*peer.Server
	targets []Target
	report  *report.Report
}

// start starts the servers, Polylog first.
func (r *run) start(c *Comparison, dir string) error {
	program, err := peer.BuildPolylog(r.options.Root, filepath.Join(dir, "bin"))
	if err != nil {
		return err
	}
	all := []Peer{c.build(Ours, program)}
	if r.options.Against != "" {
		all = append(all, c.build(Ours+", other build", r.options.Against))
	}
	if !r.options.SkipPeers {
		all = append(all, c.Peers...)
	}
	for i, p := range all {
		folder := filepath.Join(dir, fmt.Sprint("server-", i))
		if err := os.Mkdir(folder, 0o755); err != nil {
			return fmt.Errorf("make a folder for %s: %w", p.Columns[0], err)
		}
		s, err := p.Start(folder)
		if err != nil {
			return err
		}
		r.servers = append(r.servers, s)
		for _, column := range p.Columns {
			r.targets = append(r.targets, Target{column, s})
		}
	}
	return nil
}

// build returns a build of Polylog as a column.
func (c *Comparison) build(column, program string) Peer {
	return Peer{[]string{column}, func(dir string) (*peer.Server, error) {
		if c.Start != nil {
			return c.Start(program, dir)
		}
		return peer.StartPolylog(program, dir)
	}}
}

func (r *run) stop() (err error) {
	for _, s := range r.servers {
		err = errors.Join(err, s.Stop())
	}
	return err
}

// raiseFiles raises the limit of open files, which the servers inherit, as far as
// it goes.
func raiseFiles() error {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return fmt.Errorf("read the limit of open files: %w", err)
	}
	l.Cur = l.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return fmt.Errorf("raise the limit of open files: %w", err)
	}
	return nil
}
