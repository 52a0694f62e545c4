package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/amqp"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

// workload is a load on the queues whose names start with prefix. It calls count() when the
// measured time starts, and end() when it ends.
type workload func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error)

// line is one row of the comparison.
type line struct {
	name   string
	queues int // durable queues that the load needs
	load   workload
	limit  report.Limit
	// capacity marks a line that builds up a fixed number of objects. It has no warm-up of its own.
	capacity   bool
	minRecords int64 // see runner.Line.MinRecords
}

// window is the number of unconfirmed or unacknowledged messages per connection in a throughput
// load.
const window = 1000

func lines(o options) []line {
	all := []line{
		{
			name: "publish, one at a time, 100 B", queues: 1, limit: report.SyncLatency,
			load: publish(amqp.Publish{Queues: 1, Connections: 1, InFlight: 1, Size: 100}),
		},
		{
			name: "publish, 64 connections, one at a time, 100 B", queues: 1,
			load: publish(amqp.Publish{Queues: 1, Connections: 64, InFlight: 1, Size: 100}),
		},
	}
	for _, size := range []int{12, 1000, 16_000} {
		all = append(all,
			line{
				name: fmt.Sprintf("publish, 2 connections, %d B", size), queues: 1, limit: report.DiskWrite,
				load: publish(amqp.Publish{Queues: 1, Connections: 2, InFlight: window, Size: size}),
			},
			line{name: fmt.Sprintf("consume, 2 connections, %d B", size), queues: 1, limit: report.Loopback, load: consume(size, false)},
			line{name: fmt.Sprintf("publish and consume, 2 and 2, %d B", size), queues: 1, limit: report.DiskWrite, load: both(size)},
		)
	}
	for _, n := range []int{10, 1000} {
		all = append(all, line{
			name: fmt.Sprintf("publish to %d queues, 2 connections, 100 B", n), queues: n,
			load: publish(amqp.Publish{Queues: n, Connections: 2, InFlight: window, Size: 100}),
		})
	}
	return append(all,
		line{name: "amqp091-go publish, 1 connection, 100 B", queues: 1, load: libraryPublish()},
		line{name: "amqp091-go consume, 1 connection, 100 B", queues: 1, load: libraryConsume()},
		line{name: "publish to a fanout of 10, 2 connections, 100 B", queues: 10, load: fanout()},
		line{name: fmt.Sprintf("%d idle connections", o.idle), capacity: true, load: idle(o)},
		line{name: fmt.Sprintf("%d queues declared", o.declared), capacity: true, load: declare(o)},
		line{
			name: fmt.Sprintf("%d messages queued, 100 B", o.queued), queues: 1, capacity: true, minRecords: int64(o.queued),
			load: queued(o),
		},
	)
}

// lines10 returns the lines of AMQP 1.0. Each has the load of the 0-9-1 line with the same name.
func lines10() []line {
	return []line{
		{
			name: "publish, 2 connections, 1000 B", queues: 1, limit: report.DiskWrite,
			load: publish(amqp.Publish{Queues: 1, Connections: 2, InFlight: window, Size: 1000, AMQP10: true}),
		},
		{
			name: "publish, one at a time, 100 B", queues: 1, limit: report.SyncLatency,
			load: publish(amqp.Publish{Queues: 1, Connections: 1, InFlight: 1, Size: 100, AMQP10: true}),
		},
		{name: "consume, 2 connections, 1000 B", queues: 1, limit: report.Loopback, load: consume(1000, true)},
	}
}

func publish(p amqp.Publish) workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		p.Addr, p.Prefix, p.Warmup, p.Duration = t.Server.AMQP, prefix, t.Warmup, t.Duration
		return p.Run(ctx, count, end)
	}
}

// consume fills the queue for the duration of a round, and then measures draining it.
func consume(size int, amqp10 bool) workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		fill := amqp.Publish{
			Addr: t.Server.AMQP, Prefix: prefix, Queues: 1, Connections: 2, InFlight: window, Size: size, Duration: t.Duration, AMQP10: amqp10,
		}
		filled, err := fill.Run(ctx, func() {}, func() {})
		if err != nil {
			return load.Result{}, fmt.Errorf("fill: %w", err)
		}
		count()
		defer end()
		c := amqp.Consume{
			Addr:        t.Server.AMQP,
			Prefix:      prefix,
			Queues:      1,
			Connections: 2,
			Prefetch:    window,
			Size:        size,
			Messages:    filled.Records,
			AMQP10:      amqp10,
		}
		return c.Run(ctx)
	}
}

// both returns a workload that publishes and consumes at the same time. The result counts the
// consumed messages.
func both(size int) workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		type outcome struct {
			r   load.Result
			err error
		}
		consumed := make(chan outcome, 1)
		go func() {
			c := amqp.Consume{Addr: t.Server.AMQP, Prefix: prefix, Queues: 1, Connections: 2, Prefetch: window, Size: size}
			r, err := c.Run(ctx)
			consumed <- outcome{r, err}
		}()
		p := amqp.Publish{
			Addr: t.Server.AMQP, Prefix: prefix, Queues: 1, Connections: 2, InFlight: window, Size: size, Duration: t.Warmup + t.Duration,
		}
		published, err := p.Run(ctx, count, end)
		cancel()
		c := <-consumed
		c.r.Latency = published.Latency
		return c.r, errors.Join(err, c.err)
	}
}

// librarySize is the size of the bodies of amqp091-go's loads.
const librarySize = 100

func libraryPublish() workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		l := amqp.Library{Addr: t.Server.AMQP, Prefix: prefix, Size: librarySize, Window: window, Warmup: t.Warmup, Duration: t.Duration}
		return l.Publish(ctx, count, end)
	}
}

// libraryConsume fills the queue for half the duration of a round, and then measures draining
// it.
func libraryConsume() workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		fill := amqp.Publish{
			Addr: t.Server.AMQP, Prefix: prefix, Queues: 1, Connections: 2, InFlight: window, Size: librarySize, Duration: t.Duration / 2,
		}
		filled, err := fill.Run(ctx, func() {}, func() {})
		if err != nil {
			return load.Result{}, fmt.Errorf("fill: %w", err)
		}
		count()
		defer end()
		l := amqp.Library{Addr: t.Server.AMQP, Prefix: prefix, Size: librarySize, Window: window}
		return l.Consume(ctx, filled.Records)
	}
}

func fanout() workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		if err := amqp.Fan(t.Server.AMQP, prefix+"fan", prefix, 10); err != nil {
			return load.Result{}, err
		}
		p := amqp.Publish{
			Addr: t.Server.AMQP, Prefix: prefix, Exchange: prefix + "fan", Queues: 10, Connections: 2, InFlight: window, Size: 100,
			Warmup: t.Warmup, Duration: t.Duration,
		}
		return p.Run(ctx, count, end)
	}
}

// queued publishes as many messages as the flag -queued says, but for no longer than the flag
// -queuing allows. The main result is the server's memory use.
func queued(o options) workload {
	return func(ctx context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		var total load.Result
		count()
		defer end()
		until := time.Now().Add(o.queuing)
		for total.Records < int64(o.queued) && time.Now().Before(until) {
			p := amqp.Publish{Addr: t.Server.AMQP, Prefix: prefix, Queues: 1, Connections: 2, InFlight: window, Size: 100, Duration: time.Second}
			r, err := p.Run(ctx, func() {}, func() {})
			if err != nil {
				return total, err
			}
			total.Requests += r.Requests
			total.Records += r.Records
			total.Bytes += r.Bytes
			total.Seconds += r.Seconds
			total.Latency = r.Latency
		}
		return total, nil
	}
}

// idle measures opening many connections, and the server's memory while they are open.
func idle(o options) workload {
	return func(_ context.Context, t runner.Target, _ string, count, end func()) (load.Result, error) {
		count()
		began := time.Now()
		closeAll, err := amqp.Idle(t.Server.AMQP, o.idle)
		if err != nil {
			return load.Result{}, err
		}
		took := time.Since(began)
		end()
		closeAll()
		return load.Result{Requests: int64(o.idle), Records: int64(o.idle), Seconds: took.Seconds()}, nil
	}
}

func declare(o options) workload {
	return func(_ context.Context, t runner.Target, prefix string, count, end func()) (load.Result, error) {
		count()
		began := time.Now()
		if err := amqp.Declare(t.Server.AMQP, "", prefix, o.declared); err != nil {
			return load.Result{}, err
		}
		took := time.Since(began)
		end()
		r := load.Result{Requests: int64(o.declared), Records: int64(o.declared), Seconds: took.Seconds()}
		return r, amqp.Delete(t.Server.AMQP, prefix, o.declared)
	}
}

// queueTypes maps RabbitMQ's columns to their queue types.
var queueTypes = map[string]amqp.Queue{classic: "classic", quorum: "quorum"}

// manyQueues is the most queues that are declared anew for each run of a load. RabbitMQ needs too
// long for more, so the warm-up and all rounds share them.
const manyQueues = 100

// row converts the line for the runner.
func (l line) row() runner.Line {
	r := runner.Line{Name: l.name, Limit: l.limit, NoWarmup: l.capacity, MinRecords: l.minRecords}
	if l.limit == report.NoLimit {
		r.Without = []string{bare} // it is measured only where the disk or the network is the limit
	}
	if l.queues == 0 {
		r.Without = append(r.Without, quorum) // the queue type plays no part
	}
	if l.queues > manyQueues {
		r.Setup = l.setup
		return r
	}
	r.Load = func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		work, cleanup, err := l.setup(ctx, t)
		if err != nil {
			return load.Result{}, err
		}
		result, err := work(ctx, t, count, end)
		return result, errors.Join(err, cleanup())
	}
	return r
}

// setup declares the line's queues; see runner.Line.Setup.
func (l line) setup(_ context.Context, t runner.Target) (runner.Load, func() error, error) {
	addr, prefix := t.Server.AMQP, fmt.Sprintf("bench-%d-", time.Now().UnixNano())
	work := func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return l.load(ctx, t, prefix, count, end)
	}
	cleanup := func() error { return amqp.Delete(addr, prefix, l.queues) }
	return work, cleanup, amqp.Declare(addr, queueTypes[t.Column], prefix, l.queues)
}
