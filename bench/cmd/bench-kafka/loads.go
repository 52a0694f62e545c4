package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// topic is the topic that a workload uses, on the target's server.
type topic struct {
	runner.Target
	name       string
	partitions int
}

// workload runs a load on an existing topic; see load.Produce.Run.
type workload func(ctx context.Context, t topic, count, end func()) (load.Result, error)

// row converts the line for the runner.
func (l line) row() runner.Line {
	r := runner.Line{Name: l.name, Limit: l.limit, NoWarmup: l.noWarmup, NewCode: l.newCode, Load: l.run}
	if !l.alsoSynced {
		r.Without = []string{synced}
	}
	if l.keepTopic {
		r.Setup = l.setup
	}
	return r
}

// run runs the line's workload on a new topic.
func (l line) run(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
	work, cleanup, err := l.setup(ctx, t)
	if err != nil {
		return load.Result{}, err
	}
	r, err := work(ctx, t, count, end)
	return r, errors.Join(err, cleanup())
}

// setup creates and fills the line's topic; see runner.Line.Setup.
func (l line) setup(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	at := topic{Target: t, name: fmt.Sprint("bench-", time.Now().UnixNano()), partitions: partitions}
	if l.partitions > 0 {
		at.partitions = l.partitions
	}
	config := map[string]string{}
	maps.Copy(config, l.config)
	if t.Column == synced {
		config["flush.messages"] = "1"
	}
	if err := load.CreateTopic(t.Server.Addr, at.name, at.partitions, config); err != nil {
		return nil, nil, err
	}
	cleanup := func() error { return load.DeleteTopic(t.Server.Addr, at.name) }
	for _, prepare := range l.prepare {
		if err := prepare(ctx, at); err != nil {
			return nil, nil, errors.Join(err, cleanup())
		}
	}
	peer.Settle()
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return l.load(ctx, topic{t, at.name, at.partitions}, count, end)
	}, cleanup, nil
}

// preparation is one unmeasured step before a workload.
type preparation func(context.Context, topic) error

// fill writes the given number of requests per connection.
func fill(p load.Produce, requests int) preparation {
	p.Requests = requests
	return func(ctx context.Context, t topic) error {
		if _, err := produce(p)(ctx, t, func() {}, func() {}); err != nil {
			return fmt.Errorf("fill the topic: %w", err)
		}
		return nil
	}
}

// fillAtHalfSpeed is fill at half the disk's speed.
func fillAtHalfSpeed(p load.Produce, requests int) preparation {
	return func(ctx context.Context, t topic) error {
		p.Rate = t.DiskSpeed / 2 / float64(p.Connections*p.Records*p.Size)
		return fill(p, requests)(ctx, t)
	}
}

// unmeasured runs a workload as a preparation.
func unmeasured(w workload) preparation {
	return func(ctx context.Context, t topic) error {
		_, err := w(ctx, t, func() {}, func() {})
		return err
	}
}

// resetCache restarts Polylog, which empties its cache and shrinks it to its initial size.
// Kafka has no cache of its own.
func resetCache(ctx context.Context, t topic) error {
	if t.Server.Name != "polylog" {
		return nil
	}
	if err := errors.Join(t.Server.Stop(), t.Server.Restart()); err != nil {
		return err
	}
	return load.FirstAck(ctx, t.Server.Addr, firstTopic)
}

func dropPageCache(_ context.Context, t topic) error {
	t.Server.DropCache()
	return nil
}

// leastRewritten is how much of the line's 800 MB is certain to reach level 1. Up to eight WAL
// files of 64 MiB remain at level 0: five that no checkpoint has indexed yet, and three that are
// too few to be worth a rewrite. The number depends on where in a file the topic starts.
const leastRewritten = 256 * mib

// awaitRewrite waits until Polylog has stopped rewriting the topic's records into segments.
func awaitRewrite(ctx context.Context, t topic) error {
	if t.Server.Name != "polylog" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return t.Server.Rewritten(ctx, "segment", leastRewritten)
}

func (t topic) producing(p load.Produce) load.Produce {
	p.Addr, p.Topic, p.Partitions, p.Warmup, p.Duration = t.Server.Addr, t.name, t.partitions, t.Warmup, t.Duration
	return p
}

func produce(p load.Produce) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		return t.producing(p).Run(ctx, count, end)
	}
}

func sustained(p load.Produce, d time.Duration) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		t.Duration = d
		return t.producing(p).Run(ctx, count, end)
	}
}

func flow(p load.Produce, groups int) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		return load.Flow{Produce: t.producing(p), Groups: groups, MaxBytes: mib}.Run(ctx, count, end)
	}
}

func endToEnd(records int, rate float64) workload {
	return flow(load.Produce{Connections: 16, Records: records, Size: 100, Rate: rate, Stamp: true}, 1)
}

func fetch(f load.Fetch) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		f.Addr, f.Topic, f.Partitions, f.Warmup, f.Duration = t.Server.Addr, t.name, t.partitions, t.Warmup, t.Duration
		return f.Run(ctx, count, end)
	}
}

func client(c load.Client) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		c.Addr, c.Topic, c.Warmup, c.Duration = t.Server.Addr, t.name, t.Warmup, t.Duration
		return c.Run(ctx, count, end)
	}
}

func transactions(x load.Transactions) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		x.Addr, x.Topic, x.Warmup, x.Duration = t.Server.Addr, t.name, t.Warmup, t.Duration
		return x.Run(ctx, count, end)
	}
}

// javaTime is about how long Kafka's own tool produces. Each round starts a new JVM, which needs
// more than a usual round to compile its code.
const javaTime = 5 * time.Second

func (o options) java(j load.Java) workload {
	return func(ctx context.Context, t topic, count, end func()) (_ load.Result, err error) {
		if j.Lib, err = peer.InstallKafka(o.Cache); err != nil {
			return load.Result{}, err
		}
		j.Addr, j.Topic, j.Duration = t.Server.Addr, t.name, javaTime
		return j.Run(ctx, count, end)
	}
}

// firstTopic exists on every server, and is used to find out when the server accepts records.
const firstTopic = "first"

func firstAck(ctx context.Context, s *peer.Server) error {
	if err := load.CreateTopic(s.Addr, firstTopic, 1, nil); err != nil {
		return err
	}
	return load.FirstAck(ctx, s.Addr, firstTopic)
}

// restart fills a separate server, kills it, and measures the time from the start of the new
// process to the first acknowledged record.
func (o options) restart(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	if t.Server, err = t.StartAnother(); err != nil {
		return r, err
	}
	s, stored, p := t.Server, topic{t, "stored", partitions}, records1KB
	defer func() { err = errors.Join(err, s.Stop(), os.RemoveAll(s.Dir)) }()
	if err := errors.Join(firstAck(ctx, s), load.CreateTopic(s.Addr, stored.name, partitions, nil)); err != nil {
		return r, err
	}
	if err := fill(p, max(1, int(o.restartGB*1e9)/(p.Connections*p.Records*p.Size)))(ctx, stored); err != nil {
		return r, err
	}
	if err := errors.Join(s.Kill(), s.Restart()); err != nil {
		return r, err
	}
	err = load.FirstAck(ctx, s.Addr, firstTopic)
	took := time.Since(s.Began)
	return load.Result{Seconds: took.Seconds(), Latency: load.Latency{P50: took.Microseconds(), Max: took.Microseconds()}}, err
}
