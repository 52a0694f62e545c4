package bucket

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrSilent reports calls that neither succeed nor fail, as with a frozen server or a firewall that
// drops packets.
var ErrSilent = errors.New("the bucket has not answered")

// Watch measures for how long calls of a bucket have had no success. It is safe for concurrent use.
type Watch struct {
	now func() time.Duration

	mu      sync.Mutex
	pending int
	// waiting is set from the start of a call until a call succeeds and no other is pending. since is
	// the later of that start and the last success.
	waiting bool
	since   time.Duration
	// failure is the error of the call that ended last, unless its caller had given up.
	failure error
}

// NewWatch returns a Watch that reads a monotonic clock.
func NewWatch(now func() time.Duration) *Watch { return &Watch{now: now} }

// Wrap returns a bucket whose calls the Watch observes.
func (w *Watch) Wrap(b Bucket) Bucket { return watched{b, w} }

// Waiting returns for how long calls have had no success, and why: the last failure, or else
// ErrSilent. It returns 0 and nil if nothing has been asked since the last success.
func (w *Watch) Waiting() (time.Duration, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.waiting {
		return 0, nil
	}
	waited := w.now() - w.since
	if w.failure != nil {
		return waited, w.failure
	}
	return waited, fmt.Errorf("%w for %s", ErrSilent, waited.Round(time.Second))
}

func (w *Watch) observe(ctx context.Context, call func() error) error {
	w.mu.Lock()
	w.pending++
	if !w.waiting {
		w.waiting, w.since = true, w.now()
	}
	w.mu.Unlock()
	err := call()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending--
	switch {
	case err != nil && ctx.Err() != nil:
		w.failure = nil
		return fmt.Errorf("no answer in time: %w", err)
	case errors.Is(err, ErrUnavailable), errors.Is(err, ErrDenied), errors.Is(err, ErrNoBucket):
		w.failure = err
	default:
		w.succeeded()
	}
	return err
}

// succeeded notes an answer of a working bucket. w.mu is held.
func (w *Watch) succeeded() { w.waiting, w.since, w.failure = w.pending > 0, w.now(), nil }

type watched struct {
	inner Bucket
	watch *Watch
}

// Put implements Bucket.
func (b watched) Put(ctx context.Context, key string, data []byte) error {
	return b.watch.observe(ctx, func() error { return b.inner.Put(ctx, key, data) })
}

// Get implements Bucket.
func (b watched) Get(ctx context.Context, key string, offset, length int64) (data []byte, err error) {
	err = b.watch.observe(ctx, func() (err error) {
		data, err = b.inner.Get(ctx, key, offset, length)
		return err
	})
	return data, err
}

// Delete implements Bucket.
func (b watched) Delete(ctx context.Context, key string) error {
	return b.watch.observe(ctx, func() error { return b.inner.Delete(ctx, key) })
}

// List implements Bucket. Each listed object counts as a success.
func (b watched) List(ctx context.Context, prefix string, each func(Info) error) error {
	return b.watch.observe(ctx, func() error {
		return b.inner.List(ctx, prefix, func(info Info) error {
			b.watch.mu.Lock()
			b.watch.succeeded()
			b.watch.mu.Unlock()
			return each(info)
		})
	})
}
