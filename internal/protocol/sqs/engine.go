package sqs

import (
	"context"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// Engine keeps the queues. The methods of an Engine and a Queue may be called from any
// goroutine. Those that return an error block until what they do is durable; their
// errors are the broker's, or an *aws.Error.
type Engine interface {
	// Cluster returns the id of the cluster, by which receipt handles and message ids
	// are its own.
	Cluster() [16]byte
	// Queue returns a queue that SQS can use, nil if there is none of this name.
	Queue(tenant, name string) Queue
	// Queues iterates over them, sorted by name.
	Queues(tenant string) iter.Seq[Queue]
	// Create creates a queue, and the tenant if need be, unless there is one of this
	// name already, which is returned. It refuses the name of a topic or a stream.
	Create(tenant, name string, c *Config) (q Queue, created bool, err error)
}

// Queue is a queue as SQS sees it.
type Queue interface {
	Name() string
	Tenant() string
	// ID is never reused.
	ID() record.PartitionID
	// IsTopic reports whether it is a topic or a Kinesis stream that is consumed as a queue.
	IsTopic() bool
	// Config returns what SQS alone must know. It is shared: read only.
	Config() *Config
	// Change changes it. fn gets a copy that it may change; it is called again if
	// somebody else was faster. An error of fn is returned, and nothing happens.
	Change(fn func(*Config) error) error
	Delete() error
	// Purge deletes every message that was sent before, also those in flight. Of a topic it
	// only skips those that are visible, and removes no record.
	Purge(by *aws.Call) error
	Counts() Counts
	// MessageSize returns the mean bytes of the queue's messages, 0 if none is visible. It does
	// not block, and may be slightly out of date.
	MessageSize() int

	// Send sends messages, each on its own, and answers when all are durable.
	Send(all []Outgoing) []Sent
	// Receive returns messages, none if there were none until spec.Wait had passed or
	// ctx was done.
	Receive(ctx context.Context, spec *Receive) ([]queues.Delivery, error)
	// Accept deletes messages that were received; strict refuses leases whose time has
	// passed. The errors are broker.ErrSettled, ErrLeaseOver and ErrLeaseLost.
	Accept(leases []queues.LeaseID, strict bool) []error
	// Extend sets new ends for leases, in order, and returns the outcome of each when all
	// are durable: broker.ErrTooLong if a message would be invisible for longer than
	// Amazon allows.
	Extend(all []Extension) []error
	// Progress tells how the move is that the queue's Config names.
	Progress() Progress
}

// Progress is how a queue is emptied.
type Progress struct {
	// Next is the offset after the last message.
	Next record.Offset
	// Left is how many messages have gone on to other queues, ever.
	Left int64
	// Running says that messages are yet to be moved. Lost says that they cannot be,
	// since there is no queue that they could go to.
	Running, Lost bool
}

// Counts are how many messages a queue has, by what they wait for.
type Counts struct{ Visible, InFlight, Delayed int64 }

// Outgoing is a message on its way into a queue.
type Outgoing struct {
	Record record.Record
	// Delay is for how many ms it is held back, negative if the queue decides.
	Delay int64
	// DedupKey, if it is not zero, keeps out another message with the same key for five
	// minutes.
	DedupKey [16]byte
	// Client is the request that sends it, nil for the server's own messages.
	Client shard.Client
}

// Sent is what became of it.
type Sent struct {
	// Offset is that of the first message with its key.
	Offset record.Offset
	Err    error
}

// Receive says what a receive wants.
type Receive struct {
	Max int
	// For and Wait are in ms.
	For, Wait int64
	// Attempt, if it is not "", names the receive: within five minutes the same one gets
	// the same messages.
	Attempt string
	// Authorize, if not nil, is called when rights change during the wait and when it ends. An
	// error ends the receive and is returned; messages that it had got stay in the queue.
	Authorize func() error
	// Arrived, if not nil, is called with the bytes of the messages as soon as they are received,
	// on any goroutine and before Receive returns. It must not block.
	Arrived func(bytes int)
}

// Extension is a new end for a lease.
type Extension struct {
	Lease queues.LeaseID
	For   int64 // ms from now on; 0 ends it
}
