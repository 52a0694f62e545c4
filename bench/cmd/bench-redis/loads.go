package main

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	key       = "bench"
	clients   = 50
	readers   = 100
	entrySize = 100
	pageSize  = 100
)

var fields = []any{"data", strings.Repeat("x", entrySize)}

// loads builds the workloads, each of which is one line of the report.
type loads struct {
	*runner.Options
	millions      int
	server        *string // -redis-server
	benchmarkTool string  // path of redis-benchmark
}

// work is a runner.Load on one stream, which has a consumer group with the same name.
type work func(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error)

func (w work) load(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
	c, cleanup, err := createStream(ctx, t)
	if err != nil {
		return load.Result{}, err
	}
	r, err := w(ctx, t, c, count, end)
	return r, errors.Join(err, cleanup())
}

// createStream creates the stream and its group. The cleanup deletes them and closes the client.
func createStream(ctx context.Context, t runner.Target) (c *redis.Client, cleanup func() error, err error) {
	c = redis.NewClient(&redis.Options{Addr: t.Server.Redis, PoolSize: readers + 1, ReadTimeout: time.Minute, MaxRetries: -1})
	if err := c.XGroupCreateMkStream(ctx, key, key, "0").Err(); err != nil {
		return nil, nil, errors.Join(err, c.Close())
	}
	return c, func() error { return errors.Join(c.Del(ctx, key).Err(), c.Close()) }, nil
}

func entries(requests, n int) load.Step {
	return load.Step{Requests: requests, Records: n, Bytes: n * entrySize}
}

func loop(t runner.Target, workers int, step func(worker int) (load.Step, error)) load.Loop {
	return load.Loop{Workers: workers, Warmup: t.Warmup, Duration: t.Duration, Step: step}
}

// benchmark has redis-benchmark add n entries.
func (o loads) benchmark(ctx context.Context, c *redis.Client, pipeline, n int) (r load.Result, err error) {
	host, port, _ := strings.Cut(c.Options().Addr, ":")
	args := fmt.Sprintf("-h %s -p %s -c %d -P %d -n %d --csv XADD %s * %s %s", host, port, clients, pipeline, n, key, fields[0], fields[1])
	out, err := exec.CommandContext(ctx, o.benchmarkTool, strings.Fields(args)...).Output()
	if err != nil {
		return r, fmt.Errorf("run redis-benchmark: %w", err)
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || len(rows) != 2 {
		return r, fmt.Errorf("unexpected output of redis-benchmark: %q", out)
	}
	if have, err := c.XLen(ctx, key).Result(); have < int64(n) {
		return r, errors.Join(fmt.Errorf("the stream has %d of %d entries", have, n), err)
	}
	said := map[string]float64{}
	for i, name := range rows[0] {
		said[name], _ = strconv.ParseFloat(rows[1][i], 64) // the first column is the command, not a number
	}
	micros := func(name string) int64 { return int64(1000 * said[name+"_latency_ms"]) }
	return load.Result{
		Requests: int64(n), Records: int64(n), Bytes: int64(n) * entrySize, Seconds: float64(n) / said["rps"],
		Latency: load.Latency{P50: micros("p50"), P99: micros("p99"), Max: micros("max")},
	}, nil
}

func (o loads) tool(pipeline, perSecond int) work {
	return func(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error) {
		count()
		defer end()
		return o.benchmark(ctx, c, pipeline, max(1, int(t.Duration.Seconds()*float64(perSecond))))
	}
}

// adds sends pipelined XADD commands. Unless maxLen is 0, they trim the stream to about maxLen
// entries.
func (o loads) adds(pipeline int, maxLen int64) work {
	return func(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error) {
		return loop(t, clients, func(int) (load.Step, error) {
			p := c.Pipeline()
			for range pipeline {
				p.XAdd(ctx, &redis.XAddArgs{Stream: key, Values: fields, MaxLen: maxLen, Approx: true})
			}
			_, err := p.Exec(ctx)
			return entries(pipeline, pipeline), err
		}).Run(ctx, count, end)
	}
}

// group reads and acknowledges a backlog. The first consumer that finds the backlog empty
// rewinds the group.
func (o loads) group(batch int64, backlog int) work {
	return func(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error) {
		if _, err := o.benchmark(ctx, c, 64, backlog); err != nil {
			return load.Result{}, err
		}
		var passes atomic.Int64
		return loop(t, clients, func(worker int) (load.Step, error) {
			pass := passes.Load()
			got, err := c.XReadGroup(ctx, &redis.XReadGroupArgs{
				Group:    key,
				Consumer: strconv.Itoa(worker),
				Streams:  []string{key, ">"},
				Count:    batch,
				Block:    -1,
			}).Result()
			if errors.Is(err, redis.Nil) {
				err = nil
				if pass%2 == 0 && passes.CompareAndSwap(pass, pass+1) { // the counter is odd during a rewind
					err = c.XGroupSetID(ctx, key, key, "0").Err()
					passes.Add(1)
				}
			}
			if len(got) == 0 {
				return entries(1, 0), err
			}
			ids := make([]string, len(got[0].Messages))
			for i, m := range got[0].Messages {
				ids[i] = m.ID
			}
			return entries(2, len(ids)), c.XAck(ctx, key, key, ids...).Err()
		}).Run(ctx, count, end)
	}
}

// fanOut adds one entry at a time, and waits until every reader has it.
func (o loads) fanOut(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error) {
	arrived := make(chan error, 2*readers) // each reader ends with an error when the client is closed
	for range readers {
		go func() {
			for last := "0"; ; {
				got, err := c.XRead(ctx, &redis.XReadArgs{Streams: []string{key, last}}).Result()
				arrived <- err
				if err != nil {
					return
				}
				last = got[0].Messages[0].ID
			}
		}()
	}
	return loop(t, 1, func(int) (load.Step, error) {
		err := c.XAdd(ctx, &redis.XAddArgs{Stream: key, Values: fields}).Err()
		for i := 0; i < readers && err == nil; i++ {
			err = <-arrived
		}
		return entries(1+readers, readers), err
	}).Run(ctx, count, end)
}

// largeStream fills a large stream, and returns a load that reads pages from random IDs in it.
func (o loads) largeStream(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	c, cleanup, err := createStream(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	first := time.Now().UnixMilli()
	if _, err := o.benchmark(ctx, c, 64, o.millions*1e6); err != nil {
		return nil, nil, errors.Join(err, cleanup())
	}
	span := time.Now().UnixMilli() - first
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		return loop(t, clients, func(int) (load.Step, error) {
			from := fmt.Sprint(first+rand.Int64N(span), "-", rand.Int64N(int64(o.millions)*1e6/span+1))
			got, err := c.XRangeN(ctx, key, from, "+", pageSize).Result()
			return entries(1, len(got)), err
		}).Run(ctx, count, end)
	}, cleanup, nil
}
