// Package multiwork is a workload for tests that kill servers. Its clients repeat Redis transactions that add one to each
// of several keys, so a transaction that is torn leaves the keys of its client unequal.
package multiwork

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	clients  = 8
	patience = 2 * time.Minute
)

// kind is a type of key. write returns the command of a client's nth transaction, after which the command read returns n.
type kind struct {
	read  string
	write func(key string, n int64) []any
}

var (
	stream    = kind{"XLEN", func(key string, n int64) []any { return []any{"XADD", key, "*", "n", n} }}
	counter   = kind{"GET", func(key string, _ int64) []any { return []any{"INCR", key} }}
	text      = kind{"GET", func(key string, n int64) []any { return []any{"SET", key, n} }}
	sortedSet = kind{"ZCARD", func(key string, n int64) []any { return []any{"ZADD", key, n, n} }}
)

// shapes are the transactions of the clients, in turn.
var shapes = [][]kind{{stream, counter}, {stream, stream, stream}, {text, sortedSet}}

// client stops at its first error, so only its last transaction can be in doubt.
type client struct {
	name  string
	shape []kind
	acked atomic.Int64
	// err is why the last transaction has failed, or nil. It may be read once the round has stopped.
	err error
}

func (c *client) key(i int) string { return fmt.Sprint(c.name, "-key", i) }

// Round is the clients up to one kill. Each round has keys of its own.
type Round struct {
	clients  []*client
	stopping atomic.Bool
	running  sync.WaitGroup
}

func connect(address string) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: address, MaxRetries: -1, ReadTimeout: patience}) // a retry could repeat a transaction
}

// Start spreads the clients over the addresses, and returns once each has had the given number of transactions acknowledged.
func Start(t testing.TB, round, transactions int, addresses ...string) *Round {
	t.Helper()
	r := &Round{}
	t.Cleanup(func() { r.stopping.Store(true) })
	failed := make(chan error, clients)
	for i := range clients {
		c := &client{name: fmt.Sprintf("round%d-client%d", round, i), shape: shapes[i%len(shapes)]}
		r.clients = append(r.clients, c)
		r.running.Go(func() {
			c.err = c.run(t.Context(), addresses[i/len(shapes)%len(addresses)], &r.stopping)
			if c.err != nil {
				failed <- fmt.Errorf("%s: %w", c.name, c.err)
			}
		})
	}
	harness.EventuallyEvery(t, 5*time.Millisecond, func() error {
		if len(failed) > 0 {
			t.Fatalf("before the kill, %v", <-failed)
		}
		if slices.ContainsFunc(r.clients, func(c *client) bool { return c.acked.Load() < int64(transactions) }) {
			return errors.New("a client makes no progress")
		}
		return nil
	})
	return r
}

func (c *client) run(ctx context.Context, address string, stopping *atomic.Bool) error {
	conn := connect(address)
	defer conn.Close()
	for n := int64(1); !stopping.Load(); n++ {
		p := conn.TxPipeline()
		for i, k := range c.shape {
			p.Do(ctx, k.write(c.key(i), n)...)
		}
		if _, err := p.Exec(ctx); err != nil {
			return err
		}
		c.acked.Store(n)
	}
	return nil
}

// Stop waits until each client has the outcome of its transaction, and returns how many are in doubt.
func (r *Round) Stop() (inDoubt int) {
	r.stopping.Store(true)
	r.running.Wait()
	for _, c := range r.clients {
		if c.err != nil {
			inDoubt++
		}
	}
	return inDoubt
}

// Counts is what the keys of each client hold.
type Counts [][]int64

// Read reads all keys of a round in one pipeline.
func (r *Round) Read(ctx context.Context, address string) (Counts, error) {
	conn := connect(address)
	defer conn.Close()
	p := conn.Pipeline()
	replies := make([][]*redis.Cmd, len(r.clients))
	for i, c := range r.clients {
		for j, k := range c.shape {
			replies[i] = append(replies[i], p.Do(ctx, k.read, c.key(j)))
		}
	}
	if _, err := p.Exec(ctx); err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	counts := make(Counts, len(replies))
	for i := range replies {
		for _, reply := range replies[i] {
			n, err := reply.Int64()
			if err != nil && !errors.Is(err, redis.Nil) {
				return nil, err
			}
			counts[i] = append(counts[i], n)
		}
	}
	return counts, nil
}

// Check returns an error for each client of a stopped round whose keys differ, or disagree with its acknowledgements.
func (r *Round) Check(counts Counts) error {
	var errs []error
	for i, c := range r.clients {
		switch n, acked := counts[i][0], c.acked.Load(); {
		case slices.Min(counts[i]) != slices.Max(counts[i]):
			errs = append(errs, fmt.Errorf("a transaction of %s is torn: its keys have %v, and %d were acknowledged", c.name, counts[i], acked))
		case n != acked && (c.err == nil || n != acked+1):
			errs = append(errs, fmt.Errorf("the keys of %s have %d transactions, but %d were acknowledged", c.name, n, acked))
		}
	}
	return errors.Join(errs...)
}

// Verify is Read followed by Check.
func (r *Round) Verify(ctx context.Context, address string) error {
	counts, err := r.Read(ctx, address)
	if err != nil {
		return err
	}
	return r.Check(counts)
}
