package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// Target tells a load which server to use, and for how long.
type Target struct {
	Column string
	Server *peer.Server
	// A timed load runs unmeasured for Warmup, and then measured for Duration.
	Warmup, Duration time.Duration
	// StartAnother starts a second, empty server of the same kind. The caller stops it.
	StartAnother func() (*peer.Server, error)
	// DiskSpeed is that of synced writes on this machine, in bytes per second.
	DiskSpeed float64

	warmupFactor     int  // see Peer.WarmupFactor
	countAllocations bool // see Comparison.CountAllocations
}

// Load runs a workload once against one server. It creates the topics or queues that it needs,
// calls count() when the measured time starts and end() when it ends, and deletes what it
// created.
type Load func(ctx context.Context, t Target, count, end func()) (load.Result, error)

// Line is one workload, and one row of the report.
type Line struct {
	Name string
	Load Load
	// Setup replaces Load when the preparation is expensive, such as a large backlog. It runs
	// once per server. The warm-up and all rounds use the returned load; cleanup runs after them.
	Setup func(context.Context, Target) (work Load, cleanup func() error, err error)
	// WarmWith, if set, is the load that the warm-up runs instead, in shorter or longer steps.
	WarmWith Load
	// NoWarmup is for a line that measures a one-time event, such as a restart, or that repeats
	// an earlier line's load at length. It has as many rounds as any other line.
	NoWarmup bool
	// NewCode marks a line that is the first to use a large part of a server, such as its first
	// receive. It has the same minimum warm-up as the first line.
	NewCode bool
	Limit   report.Limit
	// MinRecords is the number of records that the line's name promises. The report notes a
	// round that has fewer.
	MinRecords int64
	// Without lists the columns on which the line does not run.
	Without []string
	// Check, if set, runs after the rounds and before the cleanup. It receives the columns that have
	// not failed. An error fails the line on all of them.
	Check func(ctx context.Context, columns []string) error
}

// cell is one workload (line) on one server (column) of the report.
type cell struct {
	Target
	work  Load
	steps []report.Sample // the warm-up
	// expected is the rate that the rounds should have. It is 0 if the warm-up does not tell.
	expected float64
	samples  []report.Sample // the rounds
	err      error           // the first failure; the cell then gets no more rounds and no figures
}

// lines measures the lines in order. With -budget, each gets an equal share of the remaining time.
func (r *run) lines(ctx context.Context, lines []Line) error {
	end := r.now().Add(r.options.Budget)
	for i, l := range lines {
		deadline := r.now().Add(end.Sub(r.now()) / time.Duration(len(lines)-i))
		expired := func() bool { return r.options.Budget > 0 && !r.now().Before(deadline) }
		if err := r.line(ctx, l, expired); err != nil {
			return fmt.Errorf("%s: %w", l.Name, err)
		}
	}
	for _, t := range r.targets {
		if !slices.ContainsFunc(r.report.Lines, func(l report.Line) bool { return slices.Contains(l.Columns, t.Column) }) {
			r.report.Disqualify(t.Column + " has no results")
		}
	}
	return nil
}

// line warms every server up and then runs the rounds. A failed load is noted in the report, and
// the other servers continue. An error means that the run was interrupted or a server has exited.
func (r *run) line(ctx context.Context, l Line, expired func() bool) error {
	if l.NewCode {
		clear(r.warmed)
	}
	var cells []*cell
	for _, t := range r.targets {
		if slices.Contains(l.Without, t.Column) {
			continue
		}
		t.Warmup, t.Duration = r.options.Warmup, r.options.Duration
		c := &cell{Target: t, work: l.Load}
		cells = append(cells, c)
		if l.Setup != nil {
			var cleanup func() error
			c.work, cleanup, c.err = l.Setup(ctx, t)
			if c.err == nil {
				defer func() {
					if err := cleanup(); err != nil {
						r.report.Note("%s on %s: clean up: %v", l.Name, t.Column, err)
					}
				}()
			}
		}
	}
	for _, c := range cells {
		if c.err == nil && !l.NoWarmup {
			c.err = r.warm(ctx, l, c, expired)
		}
		if r.options.profile != "" && c.Column == Ours {
			c.work = profiled(r.options.profile, l.Name, c.work)
		}
	}
	r.rounds(ctx, l, cells, expired)
	for r.resumeWarmups(ctx, l, cells, expired) {
		r.rounds(ctx, l, cells, expired)
	}
	check(ctx, l, cells)
	r.record(l, cells)
	return r.fatal(ctx)
}

// rounds measures the servers in turn, and reverses their order each round.
func (r *run) rounds(ctx context.Context, l Line, cells []*cell, expired func() bool) {
	order := slices.Clone(cells)
	for round := 1; round <= r.options.Rounds && (round == 1 || !expired()); round++ {
		for _, c := range order {
			if c.err == nil {
				var s report.Sample
				s, c.err = r.step(ctx, l.Name, c.work, c.Target, fmt.Sprintf("round %d of %d", round, r.options.Rounds))
				c.samples = append(c.samples, s)
			}
		}
		slices.Reverse(order)
	}
}

// check runs the line's Check, if it has one.
func check(ctx context.Context, l Line, cells []*cell) {
	if l.Check == nil {
		return
	}
	var columns []string
	for _, c := range cells {
		if c.err == nil {
			columns = append(columns, c.Column)
		}
	}
	err := l.Check(ctx, columns)
	for _, c := range cells {
		c.err = cmp.Or(c.err, err)
	}
}

// record adds a line's samples to the report. If another server fails the line, the report only
// notes the failure. If Polylog fails it, the report also becomes partial.
func (r *run) record(l Line, cells []*cell) {
	for _, c := range cells {
		if c.err != nil {
			fmt.Fprintf(os.Stderr, "%s failed on %s: %v\n", l.Name, c.Column, c.err)
			r.report.Note("%s failed on %s: %v", l.Name, c.Column, c.err)
			if c.Column == Ours {
				r.report.Disqualify(l.Name + " failed on " + Ours)
			}
			continue
		}
		for _, s := range c.samples {
			if s.Records < l.MinRecords {
				r.report.Note("%s on %s: only %d records within the time limit", l.Name, c.Column, s.Records)
			}
			r.report.Add(l.Name, l.Limit, c.Column, s)
		}
	}
}

// fatal returns an error if the run was interrupted or a server has exited.
func (r *run) fatal(ctx context.Context) error {
	err := ctx.Err()
	for _, s := range r.servers {
		err = errors.Join(err, s.Exited())
	}
	return err
}

// step prints the progress and measures a load once.
func (r *run) step(ctx context.Context, name string, work Load, t Target, label string) (report.Sample, error) {
	if err := r.fatal(ctx); err != nil {
		return report.Sample{}, err
	}
	fmt.Fprintf(os.Stderr, "%s  %-54s %-18s %s\n", r.now().Format(time.TimeOnly), name, t.Column, label)
	return r.measure(ctx, work, t)
}

// measure runs a load once, and records the resources that the server and the generator used.
func measure(ctx context.Context, work Load, t Target) (report.Sample, error) {
	peer.Settle()
	var before, after usage
	var own time.Duration
	var errBefore, errAfter error
	var s report.Sample
	count := func() {
		before, errBefore = t.usage()
		own = peer.OwnTime()
	}
	end := func() {
		after, errAfter = t.usage()
		own = peer.OwnTime() - own
		s.DiskUsed = t.Server.DiskUsed()
	}
	compiled := t.Server.CompileTime()
	err := t.Server.While(ctx, func(ctx context.Context) (err error) {
		s.Result, err = work(ctx, t, count, end)
		return err
	})
	if err != nil { // count() or end() may still be running, so their results must not be read
		return report.Sample{}, err
	}
	s.CPUSeconds, s.ClientSeconds = (after.CPU - before.CPU).Seconds(), own.Seconds()
	s.CompileSeconds = max(t.Server.CompileTime()-compiled, 0).Seconds()
	s.Resident, s.BytesWritten = cmp.Or(s.PeakResident, after.Resident), after.Written-before.Written
	s.Allocations, s.AllocatedBytes = after.allocations-before.allocations, after.allocatedBytes-before.allocatedBytes
	return s, errors.Join(errBefore, errAfter)
}

// usage is what a server has used so far.
type usage struct {
	peer.Usage
	allocations, allocatedBytes int64
}

func (t Target) usage() (u usage, err error) {
	u.Usage, err = t.Server.Usage()
	if err == nil && t.countAllocations {
		u.allocations, u.allocatedBytes, err = t.Server.Allocated()
	}
	return u, err
}
