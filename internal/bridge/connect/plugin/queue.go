package plugin

import (
	"context"
	"time"
)

// QueueSink is a Sink that can also consume queues, which the setting "queues" of its class then
// names. Such a connector has a task for each queue.
type QueueSink interface {
	// RunQueue runs a task until ctx ends or an error occurs.
	RunQueue(ctx context.Context, task QueueTask) error
}

// QueueTask is an ordinary consumer of one queue, so the queue's retries, rate limit and dead letters
// apply. Messages that are not settled when the run ends return to the queue.
type QueueTask interface {
	Task
	// Queue returns the queue's name and its id, which differs between two queues that had the same name.
	Queue() (name string, id [16]byte)
	// Receive returns messages until limit of them are unsettled. It waits at most for the given time, and
	// may return none earlier. A message is valid until it is settled. Messages that cannot be
	// converted are dead-lettered, and those that a transform drops are acknowledged.
	Receive(ctx context.Context, limit int, wait time.Duration) ([]*SinkRecord, error)
	// Settle ends the delivery of a message. The queue learns of it at the next Receive or Sleep. cause
	// says why the message was refused; only DeadLetter needs it.
	Settle(message *SinkRecord, outcome Outcome, cause error)
}

// Outcome is the end of a delivery from a queue.
type Outcome uint8

// The outcomes.
const (
	// Ack removes the message.
	Ack Outcome = iota
	// Retry returns the message as a failed attempt, which counts toward the queue's delivery limit.
	Retry
	// Release returns the message without counting the attempt, as in an outage.
	Release
	// DeadLetter sends the message to the connector's dead-letter topic, or else to the queue's target. If
	// there is neither, and errors.tolerance is none, the message stays and the next Receive or Sleep fails.
	DeadLetter
)
