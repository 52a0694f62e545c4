package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/nexmark"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	// steadyRate is the number of bids per second at which the delay is measured.
	steadyRate = 5000
	// backlogRounds is the size of a backfill, and of the input of the table for pull queries, in rounds.
	backlogRounds = 10
)

// loads builds the workloads, each of which is one line of the report.
type loads struct {
	*runner.Options
	events int
}

// query returns the line of a Nexmark query.
func (o *loads) query(q nexmark.Query) runner.Line {
	jobs := map[string]*nexmark.Job{} // by column
	return runner.Line{
		Name: q.ID + ", " + q.Title,
		Setup: func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
			j, err := nexmark.Start(ctx, t.Server, q)
			if err != nil {
				return nil, nil, err
			}
			jobs[t.Column] = j
			return func(ctx context.Context, _ runner.Target, count, end func()) (load.Result, error) {
				return j.Round(ctx, o.events, count, end)
			}, j.Close, nil
		},
		WarmWith: func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
			return jobs[t.Column].Warm(ctx, o.events, count, end)
		},
		Check: func(ctx context.Context, columns []string) (differences error) {
			var first nexmark.Output
			for _, column := range columns {
				output, err := jobs[column].Output(ctx)
				if err != nil {
					return fmt.Errorf("the output of %s: %w", column, err)
				}
				if first == nil {
					first = output
				} else {
					differences = errors.Join(differences, first.Compare(columns[0], output, column))
				}
			}
			return differences
		},
	}
}

// delay sets up the load that measures the time from input to output.
func delay(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	j, err := nexmark.StartLive(ctx, t.Server)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return j.Delay(ctx, steadyRate, t.Warmup, t.Duration, count, end)
	}, j.Close, nil
}

// produce is the load of producers whose topic no query reads: 1,000 requests of 10 records a second.
func produce(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
	const partitions = 4
	topic := "live-" + rand.Text()
	if err := load.CreateTopic(t.Server.Addr, topic, partitions, nil); err != nil {
		return load.Result{}, err
	}
	r, err := load.Produce{
		Addr: t.Server.Addr, Topic: topic, Partitions: partitions, Connections: partitions, Records: 10, Size: 240, Rate: 250,
		Warmup: t.Warmup, Duration: t.Duration,
	}.Run(ctx, count, end)
	return r, errors.Join(err, load.DeleteTopic(t.Server.Addr, topic))
}

// backfill sets up the load produce, while q0 works through a backlog.
func (o *loads) backfill(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	j, err := nexmark.StartFilled(ctx, t.Server, nexmark.PassThrough, backlogRounds*o.events)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		errBackfill := j.Backfill(ctx, func() { r, err = produce(ctx, t, count, end) })
		return r, errors.Join(err, errBackfill)
	}, j.Close, nil
}

// pull sets up a client that looks up rows of a table.
func (o *loads) pull(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	j, err := nexmark.StartFilled(ctx, t.Server, nexmark.ByAuction, backlogRounds*o.events)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return load.Loop{Workers: 1, Warmup: t.Warmup, Duration: t.Duration, Step: func(int) (load.Step, error) {
			return load.Step{Requests: 1, Records: 1}, j.Pull(ctx)
		}}.Run(ctx, count, end)
	}, j.Close, nil
}
