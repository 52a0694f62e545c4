package broker

import (
	"context"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// The broker's operations take a callback, so that a connection can have many in flight
// without a goroutine for each. The functions here block until that callback is called. They
// must not be used on a shard's loop, or inside another callback.

// Await calls start(done), waits for done to be called, and returns the error passed to it.
// done must be called exactly once.
func Await(start func(done func(error))) error { return AwaitOn(nil, start) }

// AwaitOn is Await for code that also runs in the simulator; see clock.Parker.
func AwaitOn(c clock.Clock, start func(done func(error))) error {
	answered := make(chan error, 1)
	start(func(err error) { answered <- err })
	return clock.Receive(c, answered)
}

// AwaitValue is Await for an operation that has a result.
func AwaitValue[T any](start func(done func(T, error))) (T, error) {
	return AwaitValueContext(context.Background(), start)
}

// AwaitContext is Await, but returns ctx's error as soon as ctx is done. The operation then
// continues and may still take effect, so it must not use memory that the caller reuses.
func AwaitContext(ctx context.Context, start func(done func(error))) error {
	_, err := AwaitValueContext(ctx, func(done func(struct{}, error)) {
		start(func(err error) { done(struct{}{}, err) })
	})
	return err
}

// AwaitValueContext is AwaitContext for an operation that has a result.
func AwaitValueContext[T any](ctx context.Context, start func(done func(T, error))) (T, error) {
	type reply struct {
		value T
		err   error
	}
	answered := make(chan reply, 1)
	start(func(v T, err error) { answered <- reply{v, err} })
	select {
	case r := <-answered:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}
