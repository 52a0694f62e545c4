// Package runner runs the benchmark programs. A program lists its lines (workloads) and its
// peers (the servers that Polylog is compared with). The runner owns the shared flags, builds
// Polylog, starts each server once, measures, and writes the report.
//
// Every line is measured by the same method. With servers A and B:
//
//	warm-up:  A A A A ...  B B B B ...   short steps, until each server stops getting faster
//	rounds:   A B   B A   A B            at least three, in alternating order
//
// The report has the median and the range of the rounds. Only a full run by this method is
// published, which means written to bench/results.
package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// Ours is the column of the Polylog build under test.
const Ours = "polylog"

// OtherBuild is the column of the binary that -against names.
const OtherBuild = Ours + ", other build"

// Peer is a server that Polylog is compared with.
type Peer struct {
	// Columns are the server's names in the report. A server that the lines use in several
	// ways, such as RabbitMQ with classic and quorum queues, has several.
	Columns []string
	// Start starts the server with its files in dir, an empty folder.
	Start func(dir string) (*peer.Server, error)
	// WarmupFactor, if above 1, multiplies -first-warmup for this server.
	WarmupFactor int
}

// Comparison describes one report: its servers and its lines.
type Comparison struct {
	Name  string // base name of the report's files
	Title string
	About string // what the reader must know to compare the columns, such as their durability
	// Start starts a Polylog binary. If nil, Polylog starts with its defaults.
	Start func(program, dir string) (*peer.Server, error)
	// FirstAck, if set, returns when a newly started server has acknowledged its first record.
	// The report then has that time, and the server's idle memory and CPU use.
	FirstAck func(context.Context, *peer.Server) error
	// CountAllocations adds Polylog's heap allocations to the report. Reading them costs it a little CPU time.
	CountAllocations bool
	Peers            []Peer
	Bare             string // see report.Report.Bare
	Lines            []Line
	Mean             *report.Mean // see report.Report.Mean
}

// Main runs the comparisons one after the other, and exits with status 1 if any of them fails.
// Call it after Options.Parse.
func (o *Options) Main(comparisons ...*Comparison) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	for _, c := range comparisons {
		if ctx.Err() == nil {
			err = errors.Join(err, c.run(ctx, o))
		}
	}
	stop()
	ExitOn(err)
}

// ExitOn prints err and exits with status 1, unless err is nil.
func ExitOn(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
}

// run is the state of a comparison in progress.
type run struct {
	options *Options
	servers []*peer.Server
	targets []Target
	report  *report.Report
	warmed  map[*peer.Server]bool // servers that have had their first, longer warm-up
	// Tests replace these two functions.
	measure func(context.Context, Load, Target) (report.Sample, error)
	now     func() time.Time
}

// run measures all lines and writes the report. An interrupt or the exit of a server ends it
// early; the samples so far are then written as an unpublished report.
func (c *Comparison) run(ctx context.Context, o *Options) (err error) {
	lines, err := o.selected(c.Lines)
	if err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	}
	if err := raiseFileLimit(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.Scratch, "bench-"+c.Name+"-")
	if err != nil {
		return fmt.Errorf("create a scratch folder: %w", err)
	}
	r := &run{options: o, warmed: map[*peer.Server]bool{}, measure: measure, now: time.Now}
	defer func() { err = errors.Join(err, r.stop(), os.RemoveAll(dir)) }()
	r.report = report.New(ctx, dir, o.root, c.Title, c.About, o.Extent)
	r.report.Bare, r.report.Mean = c.Bare, c.Mean
	if err := r.start(ctx, c, dir); err != nil {
		return err
	}
	if err := r.lines(ctx, lines); err != nil {
		r.report.Disqualify("the run ended early")
		return errors.Join(err, r.write(c.Name, io.Discard))
	}
	return r.write(c.Name, os.Stdout)
}

// start builds Polylog and starts all servers, Polylog first.
func (r *run) start(ctx context.Context, c *Comparison, dir string) (err error) {
	o := r.options
	o.program = o.binary
	if o.program == "" {
		if o.program, err = peer.BuildPolylog(o.root, filepath.Join(dir, "bin")); err != nil {
			return err
		}
	}
	all := []Peer{c.polylog(Ours, o.program)}
	if o.against != "" {
		all = append(all, c.polylog(OtherBuild, o.against))
	}
	if !o.skipPeers {
		all = append(all, c.Peers...)
	}
	for _, p := range all {
		start := func() (*peer.Server, error) { return p.startBelow(dir) }
		s, err := start()
		if err != nil {
			return err
		}
		r.servers = append(r.servers, s)
		for _, column := range p.Columns {
			r.targets = append(r.targets, Target{
				Column:           column,
				Server:           s,
				StartAnother:     start,
				DiskSpeed:        r.report.Machine.SyncWriteMBs * 1e6,
				warmupFactor:     p.WarmupFactor,
				countAllocations: c.CountAllocations,
			})
		}
		described, err := c.describe(ctx, s)
		if err != nil {
			return err
		}
		r.report.AddServer(p.Columns, described)
	}
	return nil
}

// startBelow starts the server in a new folder below dir.
func (p Peer) startBelow(dir string) (*peer.Server, error) {
	folder, err := os.MkdirTemp(dir, "server-")
	if err != nil {
		return nil, fmt.Errorf("create a folder for %s: %w", p.Columns[0], err)
	}
	return p.Start(folder)
}

// polylog returns a Peer that starts the given Polylog binary and appears under the given
// column name.
func (c *Comparison) polylog(column, program string) Peer {
	return Peer{Columns: []string{column}, Start: func(dir string) (*peer.Server, error) {
		if c.Start != nil {
			return c.Start(program, dir)
		}
		return peer.StartPolylog(program, dir)
	}}
}

// idleTime is how long a server rests before its idle use is measured, and for how long that is measured.
const idleTime = 3 * time.Second

// describe returns the report's entry for a server that has just started.
func (c *Comparison) describe(ctx context.Context, s *peer.Server) (report.Server, error) {
	d := report.Server{Version: s.Version, StartSeconds: s.Started.Seconds()}
	if c.FirstAck == nil {
		return d, nil
	}
	if err := c.FirstAck(ctx, s); err != nil {
		return d, fmt.Errorf("write the first record to %s: %w", s.Name, err)
	}
	d.FirstAckSeconds = time.Since(s.Began).Seconds()
	time.Sleep(idleTime)
	before, errBefore := s.Usage()
	time.Sleep(idleTime)
	after, errAfter := s.Usage()
	d.IdleResident, d.IdleCPU = after.Resident, (after.CPU-before.CPU).Seconds()/idleTime.Seconds()
	return d, errors.Join(errBefore, errAfter)
}

func (r *run) stop() (err error) {
	for _, s := range r.servers {
		err = errors.Join(err, s.Stop())
	}
	return err
}

// raiseFileLimit raises the limit on open files, which the servers inherit, to its maximum.
func raiseFileLimit() error {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return fmt.Errorf("read the limit on open files: %w", err)
	}
	l.Cur = l.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return fmt.Errorf("raise the limit on open files: %w", err)
	}
	return nil
}
