package storage

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const (
	// progressInterval is the time between two reports of progress.
	progressInterval = time.Second
	// silenceTime is how long an operator's request waits for a bucket that does not answer.
	silenceTime = 30 * time.Second
)

// Reporter receives the progress of a long method of Operator, once a second. It is called on
// another goroutine, but never concurrently and never after the method has returned. It may be nil.
type Reporter func(apitypes.Progress)

// runWatched runs work, and meanwhile passes the results of look to report. It cancels the work if
// look fails or the node stops, and then returns that reason in place of the work's error.
func runWatched(
	ctx context.Context,
	n ops.Node,
	report Reporter,
	look func() (apitypes.Progress, error),
	work func(context.Context) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
			switch p, err := look(); {
			case n.State() != ops.Serving:
				cancel(broker.ErrClosed)
			case err != nil:
				cancel(err)
			case report != nil:
				report(p)
			}
		}
	})
	err := work(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// askBucket is runWatched for work that only reads or writes the bucket. While the bucket does not
// answer, the progress says so, and after silenceTime the work fails.
func (o *Operator) askBucket(ctx context.Context, report Reporter, progress *transfer, work func(context.Context) error) error {
	began := time.Now()
	return runWatched(ctx, o.node, report, func() (apitypes.Progress, error) {
		s := o.broker.Tiers.Status()
		return progress.look(s.Silence, min(s.FailingFor, time.Since(began)))
	}, work)
}

// transfer is the progress of a download. It is safe for concurrent use.
type transfer struct{ done, total atomic.Int64 }

func (t *transfer) set(done, total int64) {
	t.total.Store(total)
	t.done.Store(done)
}

// look returns the progress, given the bucket's silence or nil, and how long the work has waited.
func (t *transfer) look(silence error, waited time.Duration) (apitypes.Progress, error) {
	p := apitypes.Progress{Bytes: t.done.Load(), TotalBytes: t.total.Load()}
	if silence == nil {
		return p, nil
	}
	p.Problem = silence.Error()
	if waited >= silenceTime {
		return p, silence
	}
	return p, nil
}
