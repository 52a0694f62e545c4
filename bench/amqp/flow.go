package amqp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
)

// Flow is a load on a cluster, over TLS. Each node has a publisher, which writes to all queues in
// turn, and a consumer of one queue, which acknowledges every message. The result counts the
// consumed messages, and latency is the time from sending to the confirm.
type Flow struct {
	Nodes            []string // TLS addresses
	TLS              *tls.Config
	User             string // also the password
	Kind             Queue
	Size             int // bytes of body
	InFlight         int // unconfirmed messages per publisher
	Prefetch         int
	Warmup, Duration time.Duration
}

// Run declares one queue per node, runs the load and deletes the queues; see Publish.Run.
func (f Flow) Run(ctx context.Context, onCount, onEnd func()) (r load.Result, err error) {
	admin, err := f.dial(0)
	if err != nil {
		return r, err
	}
	defer func() { _ = admin.Close() }()
	prefix := fmt.Sprintf("bench-%d-", time.Now().UnixNano())
	if err := admin.declare(f.Kind, prefix, len(f.Nodes)); err != nil {
		return r, err
	}
	r, err = f.run(ctx, prefix, onCount, onEnd)
	return r, errors.Join(err, admin.delete(prefix, len(f.Nodes)))
}

func (f Flow) dial(node int) (*conn, error) {
	nc, err := tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", f.Nodes[node], f.TLS)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	return logIn(nc, f.User)
}

// run gives each connection a goroutine, because package poll cannot serve TLS.
func (f Flow) run(parent context.Context, prefix string, onCount, onEnd func()) (load.Result, error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	publishers, consumers, err := f.connect(ctx, prefix)
	if err != nil {
		return load.Result{}, err
	}
	begin := time.Now().Add(f.Warmup)
	end := begin.Add(f.Duration)
	consumed := make([]int64, len(consumers))
	var all sync.WaitGroup
	for i := range f.Nodes {
		p, c := &publishers[i], &consumers[i]
		p.confirmed = &confirmed{begin: begin, end: end, latency: load.NewHistogram()}
		all.Go(func() {
			err := p.send(p.done + p.window)
			for err == nil {
				err = p.turn()
			}
			cancel(fmt.Errorf("publish: %w", err))
		})
		all.Go(func() {
			err := c.flush()
			for err == nil {
				var n int
				n, err = c.turn()
				if now := time.Now(); now.After(begin) && now.Before(end) {
					consumed[i] += int64(n)
				}
			}
			cancel(fmt.Errorf("consume: %w", err))
		})
	}
	sleepUntil(ctx, begin)
	onCount()
	sleepUntil(ctx, end)
	onEnd()
	err = context.Cause(ctx)
	cancel(nil)
	all.Wait()
	latency, total := load.NewHistogram(), int64(0)
	for i := range f.Nodes {
		latency.Merge(publishers[i].latency)
		total += consumed[i]
	}
	return load.Result{
		Requests: total,
		Records:  total,
		Bytes:    total * int64(f.Size),
		Seconds:  f.Duration.Seconds(),
		Latency:  load.Summarize(latency),
	}, err
}

// connect returns a publisher and a consumer for each node. Their connections end with ctx.
func (f Flow) connect(ctx context.Context, prefix string) ([]publisher, []consumer, error) {
	n := len(f.Nodes)
	publishers, consumers := make([]publisher, n), make([]consumer, n)
	open := func(node int, w *wire, prepare func(*conn) error) error {
		c, err := f.dial(node)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = c.Close() })
		*w = blockingWire(c)
		return errors.Join(prepare(c), c.SetReadDeadline(time.Time{}))
	}
	publish := Publish{Prefix: prefix, Queues: n, Size: f.Size, InFlight: f.InFlight}
	consume := Consume{Prefix: prefix, Queues: n, Size: f.Size, Prefetch: f.Prefetch}
	for i := range n {
		p, c := &publishers[i], &consumers[i]
		err := errors.Join(
			open(i, &p.wire, func(nc *conn) error { return p.prepare(nc, publish, i) }),
			open(i, &c.wire, func(nc *conn) error { return c.prepare(nc, consume, i) }))
		if err != nil {
			return nil, nil, fmt.Errorf("node %d: %w", i+1, err)
		}
	}
	return publishers, consumers, nil
}

// sleepUntil returns at t, or when ctx ends.
func sleepUntil(ctx context.Context, t time.Time) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Until(t)):
	}
}
