package load

import (
	"context"
	"sync"
	"time"
)

// Loop is a closed loop: each worker takes one step after the other.
type Loop struct {
	Workers          int
	Warmup, Duration time.Duration
	// Step is called on one goroutine per worker. It must return when its server
	// stops answering.
	Step func(worker int) (Step, error)
}

// Step is the result of one step of a Loop.
type Step struct {
	Requests, Records, Bytes int
	// Latency is counted in place of the step's own duration, unless it is 0.
	Latency time.Duration
}

// Run drives the load, and counts the steps that end within Duration after Warmup;
// see Produce.Run. The first error ends all workers.
func (l Loop) Run(ctx context.Context, onCount, onEnd func()) (Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begin := time.Now().Add(l.Warmup)
	end := begin.Add(l.Duration)
	finish := timed(false, l.Warmup, l.Duration, onCount, onEnd)
	total, latency := Result{Seconds: l.Duration.Seconds()}, NewHistogram()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for worker := range l.Workers {
		wg.Go(func() {
			for now := time.Now(); now.Before(end) && ctx.Err() == nil; {
				began := now
				s, err := l.Step(worker)
				if err != nil {
					cancel(err)
					return
				}
				now = time.Now()
				if now.Before(begin) || now.After(end) {
					continue
				}
				if s.Latency == 0 {
					s.Latency = now.Sub(began)
				}
				mu.Lock()
				total.Requests += int64(s.Requests)
				total.Records += int64(s.Records)
				total.Bytes += int64(s.Bytes)
				Record(latency, s.Latency)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	finish()
	total.Latency = Summarize(latency)
	return total, context.Cause(ctx)
}
