package bucket

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// Retry repeats calls that fail for a reason that may pass, with pauses that double. It is for long
// work that one lost request must not end, such as a restore. It is safe for concurrent use.
type Retry struct {
	Clock clock.Clock
	// For is how long after its first failure a call is still repeated. With 0 it never is.
	For time.Duration
	// Failed, if not nil, is called with each error that is followed by another attempt.
	Failed func(error)
}

// Do runs call until it succeeds or fails permanently, r.For has passed, or ctx ends. It returns the
// last attempt's error.
func (r Retry) Do(ctx context.Context, call func() error) error {
	err := call()
	began := r.Clock.Mono()
	for pause := firstRetryPause; r.For > 0 && transient(err) && ctx.Err() == nil; pause = min(2*pause, lastRetryPause) {
		if r.Clock.Mono()-began >= r.For {
			return fmt.Errorf("after retrying for %s: %w", r.For, err)
		}
		if r.Failed != nil {
			r.Failed(err)
		}
		over := make(chan struct{})
		timer := r.Clock.AfterFunc(pause, func() { close(over) })
		select {
		case <-over:
			err = call()
		case <-ctx.Done():
			timer.Stop()
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
	return err
}

// transient includes errNoRole and errNoToken, because credentials are renewed over the network during long work.
func transient(err error) bool {
	return errors.Is(err, ErrUnavailable) || errors.Is(err, errNoRole) || errors.Is(err, errNoToken)
}

// Wrap returns a bucket whose calls are repeated. A listing still reports each object once.
func (r Retry) Wrap(b Bucket) Bucket {
	return intercepted{b, func(ctx context.Context, call func(context.Context) error) error {
		return r.Do(ctx, func() error { return call(ctx) })
	}}
}

// WithTimeout returns a bucket whose calls fail with ErrUnavailable after the given time. Inside
// Retry.Wrap it bounds each attempt, so that a request that hangs is repeated too.
func WithTimeout(b Bucket, timeout time.Duration) Bucket {
	return intercepted{b, func(ctx context.Context, call func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return call(ctx)
	}}
}

// intercepted passes each call to run, which makes one or more attempts.
type intercepted struct {
	inner Bucket
	run   func(ctx context.Context, call func(context.Context) error) error
}

// Put implements Bucket.
func (b intercepted) Put(ctx context.Context, key string, data []byte) error {
	return b.run(ctx, func(ctx context.Context) error { return b.inner.Put(ctx, key, data) })
}

// Get implements Bucket.
func (b intercepted) Get(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	err = b.run(ctx, func(ctx context.Context) (err error) {
		data, err = b.inner.Get(ctx, key, offset, length)
		return err
	})
	return data, err
}

// Delete implements Bucket.
func (b intercepted) Delete(ctx context.Context, key string) error {
	return b.run(ctx, func(ctx context.Context) error { return b.inner.Delete(ctx, key) })
}

// List implements Bucket. A later attempt skips the keys that an earlier one has reported.
func (b intercepted) List(ctx context.Context, prefix string, each func(Info) error) error {
	var last string
	var stopped error
	err := b.run(ctx, func(ctx context.Context) error {
		reported := last
		err := b.inner.List(ctx, prefix, func(info Info) error {
			if info.Key > reported {
				last, stopped = info.Key, each(info)
			}
			return stopped
		})
		if stopped != nil { // the caller's own error is no reason for another attempt
			err = nil
		}
		return err
	})
	if stopped != nil {
		return stopped
	}
	return err
}
