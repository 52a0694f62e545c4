package stallfree

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// Scheduler returns a scheduler whose time and timeouts follow Clock.
func Scheduler() clock.Scheduler { return newScheduler(Clock()) }

type scheduler struct {
	clock.Goroutines
	clock  clock.Clock
	origin time.Time // the time at monotonic time 0
}

func newScheduler(c clock.Clock) *scheduler {
	return &scheduler{clock: c, origin: c.Now().Add(-c.Mono())}
}

// Now implements clock.Scheduler.
func (s *scheduler) Now() time.Time { return s.origin.Add(s.clock.Mono()) }

// WithTimeout implements clock.Scheduler. The context reports no deadline of its own, because a stall moves it.
func (s *scheduler) WithTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	timeout := s.clock.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return &timeoutContext{Context: ctx, value: parent.Value}, func() {
		timeout.Stop()
		cancel(nil)
	}
}

// timeoutContext turns the cause of a cancellation into the error of a timeout.
type timeoutContext struct {
	context.Context //nolint:containedctx // it is a context itself
	value           func(key any) any
}

// Err implements context.Context.
func (c *timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// Value implements context.Context. It skips the embedded context, which derived contexts would otherwise
// find, and whose error they would inherit.
func (c *timeoutContext) Value(key any) any { return c.value(key) }
