package clock

import (
	"context"
	"reflect"
	"time"
)

// Scheduler runs tasks that block. Code that starts all its goroutines and does all its waiting
// through a Scheduler can run in the simulator, which runs one task at a time. Such code must
// not hold a mutex while it waits. All methods may be called concurrently.
type Scheduler interface {
	// Now returns a time for measuring durations; a jump of the wall clock does not affect them.
	Now() time.Time
	// Go starts a task.
	Go(task func())
	// WithTimeout is context.WithTimeout.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Wait blocks until it has received from one of the signals, and returns true, or until ctx
	// is done.
	Wait(ctx context.Context, signals ...<-chan struct{}) bool
}

// Goroutines is the Scheduler of a real process.
type Goroutines struct{}

// Now implements Scheduler.
func (Goroutines) Now() time.Time { return time.Now() }

// Go implements Scheduler.
func (Goroutines) Go(task func()) { go task() }

// WithTimeout implements Scheduler.
func (Goroutines) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// Wait implements Scheduler.
func (Goroutines) Wait(ctx context.Context, signals ...<-chan struct{}) bool {
	cases := []reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(ctx.Done())}}
	for _, s := range signals {
		cases = append(cases, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(s)})
	}
	chosen, _, _ := reflect.Select(cases)
	return chosen > 0
}
