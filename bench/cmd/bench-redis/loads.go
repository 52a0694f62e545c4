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

	"github.com/polylog-mq/polylog/bench/compare"
	"github.com/polylog-mq/polylog/bench/load"
)

const (
	key       = "bench"
	clients   = 50
	readers   = 100
	entrySize = 100
	pageSize  = 100
)

var fields = []any{"data", strings.Repeat("x", entrySize)}

// loads makes the lines.
type loads struct {
	*compare.Options
	millions int
}

// work is a compare.Load on one stream, which has a group of its own name.
type work func(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error)

func (w work) load(ctx context.Context, t compare.Target, count, end func()) (load.Result, error) {
	c := redis.NewClient(&redis.Options{Addr: t.Server.Redis, PoolSize: readers + 1, ReadTimeout: time.Minute, MaxRetries: -1})
	if err := c.XGroupCreateMkStream(ctx, key, key, "0").Err(); err != nil {
		return load.Result{}, errors.Join(err, c.Close())
	}
	r, err := w(ctx, c, count, end)
	return r, errors.Join(err, c.Del(ctx, key).Err(), c.Close())
}

func entries(requests, n int) load.Step {
	return load.Step{Requests: requests, Records: n, Bytes: n * entrySize}
}

func (o loads) loop(workers int, step func(worker int) (load.Step, error)) load.Loop {
	return load.Loop{Workers: workers, Warmup: o.Warmup, Duration: o.Duration, Step: step}
}

// size returns how many entries a line has whose work is fixed, to last about its time.
func (o loads) size(perSecond int) int { return int(o.Duration.Seconds() * float64(perSecond)) }

// benchmark has redis-benchmark add n entries.
func benchmark(ctx context.Context, c *redis.Client, pipeline, n int) (r load.Result, err error) {
	host, port, _ := strings.Cut(c.Options().Addr, ":")
	args := fmt.Sprintf("-h %s -p %s -c %d -P %d -n %d --csv XADD %s * %s %s", host, port, clients, pipeline, n, key, fields[0], fields[1])
	out, err := exec.CommandContext(ctx, "redis-benchmark", strings.Fields(args)...).Output()
	if err != nil {
		return r, fmt.Errorf("run redis-benchmark (apt-get install redis-tools): %w", err)
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || len(rows) != 2 {
		return r, fmt.Errorf("redis-benchmark says %q", out)
	}
	if have, err := c.XLen(ctx, key).Result(); have < int64(n) {
		return r, errors.Join(fmt.Errorf("the stream has %d of %d entries", have, n), err)
	}
	said := map[string]float64{}
	for i, name := range rows[0] {
		said[name], _ = strconv.ParseFloat(rows[1][i], 64) // the first is the command
	}
	micros := func(name string) int64 { return int64(1000 * said[name+"_latency_ms"]) }
	return load.Result{
		Requests: int64(n), Records: int64(n), Bytes: int64(n) * entrySize, Seconds: float64(n) / said["rps"],
		Latency: load.Latency{P50: micros("p50"), P99: micros("p99"), Max: micros("max")},
	}, nil
}

func (o loads) tool(pipeline, perSecond int) work {
	return func(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error) {
		count()
		defer end()
		return benchmark(ctx, c, pipeline, o.size(perSecond))
	}
}

// adds appends in pipelines, to a stream of about maxLen entries unless that is 0.
func (o loads) adds(pipeline int, maxLen int64) work {
	return func(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error) {
		return o.loop(clients, func(int) (load.Step, error) {
			p := c.Pipeline()
			for range pipeline {
				p.XAdd(ctx, &redis.XAddArgs{Stream: key, Values: fields, MaxLen: maxLen, Approx: true})
			}
			_, err := p.Exec(ctx)
			return entries(pipeline, pipeline), err
		}).Run(ctx, count, end)
	}
}

// group reads a backlog and acknowledges it. The first consumer to find it used up sets the
// group back.
func (o loads) group(batch int64, backlog int) work {
	return func(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error) {
		if _, err := benchmark(ctx, c, 64, backlog); err != nil {
			return load.Result{}, err
		}
		var passes atomic.Int64
		return o.loop(clients, func(worker int) (load.Step, error) {
			pass := passes.Load()
			got, err := c.XReadGroup(ctx, &redis.XReadGroupArgs{Group: key, Consumer: strconv.Itoa(worker), Streams: []string{key, ">"}, Count: batch, Block: -1}).Result()
			if errors.Is(err, redis.Nil) {
				if err = nil; pass%2 == 0 && passes.CompareAndSwap(pass, pass+1) { // odd while it is being set back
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
func (o loads) fanOut(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error) {
	arrived := make(chan error, 2*readers) // each reader ends with an error when the client is closed
	for range readers {
		go func() {
			for last := "0"; ; {
				got, err := c.XRead(ctx, &redis.XReadArgs{Streams: []string{key, last}}).Result()
				if arrived <- err; err != nil {
					return
				}
				last = got[0].Messages[0].ID
			}
		}()
	}
	return o.loop(1, func(int) (load.Step, error) {
		err := c.XAdd(ctx, &redis.XAddArgs{Stream: key, Values: fields}).Err()
		for i := 0; i < readers && err == nil; i++ {
			err = <-arrived
		}
		return entries(1+readers, readers), err
	}).Run(ctx, count, end)
}

// pages reads from random ids of a large stream.
func (o loads) pages(ctx context.Context, c *redis.Client, count, end func()) (load.Result, error) {
	first := time.Now().UnixMilli()
	if _, err := benchmark(ctx, c, 64, o.millions*1e6); err != nil {
		return load.Result{}, err
	}
	span := time.Now().UnixMilli() - first
	return o.loop(clients, func(int) (load.Step, error) {
		from := fmt.Sprint(first+rand.Int64N(span), "-", rand.Int64N(int64(o.millions)*1e6/span+1))
		got, err := c.XRangeN(ctx, key, from, "+", pageSize).Result()
		return entries(1, len(got)), err
	}).Run(ctx, count, end)
}
