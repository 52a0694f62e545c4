package aws

import (
	"errors"

	"github.com/polylog-mq/polylog/bench/load"
)

// Step is what one worker of a load.Loop repeats on a queue.
type Step func(q *Queue, worker int) (load.Step, error)

// Messages returns the result of a step that has handled n messages.
func Messages(requests, n int) load.Step {
	return load.Step{Requests: requests, Records: n, Bytes: n * MessageSize}
}

// Send returns a step that sends n messages.
func Send(n int) Step {
	return func(q *Queue, worker int) (load.Step, error) { return Messages(1, n), q.Clients[worker].Send(n) }
}

// Cycle returns a step that sends n messages, receives up to n and deletes them. The result counts
// the deleted messages.
func Cycle(n int) Step {
	return func(q *Queue, worker int) (load.Step, error) {
		c := q.Clients[worker]
		if err := errors.Join(c.Send(n), c.Poll(n)); err != nil {
			return load.Step{}, err
		}
		handles, err := c.Received()
		return Messages(3, len(handles)), errors.Join(err, c.Delete(handles))
	}
}
