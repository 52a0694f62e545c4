package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/runner"
)

// transaction is the number of streams to which a MULTI adds an entry, and of the counters that it then increments.
type transaction struct{ streams, counters int }

var (
	threeStreams     = transaction{streams: 3}
	streamAndCounter = transaction{streams: 1, counters: 1}
)

// transactions has each worker repeat a transaction on keys of its own. They have no hash tag, so Polylog spreads them
// over its shards.
func (o loads) transactions(workers int, shape transaction) work {
	return func(ctx context.Context, t runner.Target, c *redis.Client, count, end func()) (load.Result, error) {
		size := shape.streams + shape.counters
		keys := make([]string, workers*size)
		for i := range keys {
			keys[i] = fmt.Sprint(key, "-", i)
		}
		step := func(worker int) (load.Step, error) {
			p := c.TxPipeline()
			for i, name := range keys[worker*size:][:size] {
				if i < shape.streams {
					p.XAdd(ctx, &redis.XAddArgs{Stream: name, Values: fields})
				} else {
					p.Incr(ctx, name)
				}
			}
			_, err := p.Exec(ctx)
			return entries(1, shape.streams), err
		}
		for worker := range workers { // creates the streams before the measurement, one after the other
			if _, err := step(worker); err != nil {
				return load.Result{}, err
			}
		}
		r, err := loop(t, workers, step).Run(ctx, count, end)
		return r, errors.Join(err, c.Del(ctx, keys...).Err())
	}
}
