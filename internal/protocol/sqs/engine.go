package sqs

import (
	"context"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// Engine stores the queues. Engine and Queue are safe for concurrent use. Methods that return
// an error block until their effect is durable; the error is the broker's, or an *aws.Error.
type Engine interface {
	// Cluster returns the cluster id, which makes receipt handles and message ids unique to the
	// cluster.
	Cluster() [16]byte
	// Queue returns a queue that SQS can use, nil if there is none of this name.
	Queue(tenant, name string) Queue
	// Partitions returns how many partitions the object of this name has, 0 if there is none.
	Partitions(tenant, name string) int
	// Queues iterates over a tenant's queues, sorted by name.
	Queues(tenant string) iter.Seq[Queue]
	// Create creates a queue, and its tenant if needed. If the queue already exists, Create
	// returns it with false as the second result. It fails if a topic or a stream has the name.
	Create(client shard.Client, tenant, name string, c *Config) (q Queue, created bool, err error)
}

// Queue is a queue as SQS sees it.
type Queue interface {
	Name() string
	Tenant() string
	// ID is never reused.
	ID() record.PartitionID
	// IsTopic reports whether it is a topic or a Kinesis stream that is consumed as a queue.
	IsTopic() bool
	// Config returns the queue's SQS settings. They are shared and read-only.
	Config() *Config
	// Change applies fn to a copy of the Config and stores it. After a concurrent change, fn is
	// called again. If fn fails, nothing changes and its error is returned.
	Change(client shard.Client, fn func(*Config) error) error
	Delete(client shard.Client) error
	// Purge deletes every message sent earlier, including those in flight. For a topic it only
	// skips the visible messages, and removes no record.
	Purge(by *aws.Call) error
	// Counts fails if the queue's shard is unavailable.
	Counts() (Counts, error)
	// MessageSize returns the mean bytes of the queue's messages, 0 if none is visible. It does
	// not block, and may be slightly out of date.
	MessageSize() int

	// Send sends messages, each on its own, and answers when all are durable.
	Send(ctx context.Context, all []Outgoing) []Sent
	// Receive returns the available messages. If there are none, it waits until spec.Wait has
	// passed or ctx is done, and may then return none.
	Receive(ctx context.Context, spec *Receive) ([]queues.Delivery, error)
	// Accept deletes messages that were received. If the boolean is true, it refuses expired
	// and superseded leases. The errors are broker.ErrSettled, ErrLeaseOver and ErrLeaseLost.
	Accept(leases []queues.LeaseID, strict bool) []error
	// Extend sets new deadlines for leases, in order, and returns the outcome of each when all
	// are durable: broker.ErrTooLong if a message would be invisible for longer than Amazon
	// allows.
	Extend(client shard.Client, all []Extension) []error
	// Progress returns the progress of the move task in the queue's Config.
	Progress() Progress
	// End returns the offset after the last message.
	End() (record.Offset, error)
}

// Progress is the state of a message move task.
type Progress struct {
	// Left is the total number of messages that have ever moved to other queues.
	Left int64
	// Running is set while messages remain to be moved. Lost is set if they cannot be, because
	// their target queue does not exist.
	Running, Lost bool
}

// Counts are a queue's message counts by state.
type Counts struct{ Visible, InFlight, Delayed int64 }

// Outgoing is a message on its way into a queue.
type Outgoing struct {
	Record record.Record
	// Delay is for how many ms it is held back, negative if the queue decides.
	Delay int64
	// DedupKey, if not zero, deduplicates messages with the same key for five minutes.
	DedupKey [16]byte
	// Client is the request that sends it, nil for the server's own messages.
	Client shard.Client
}

// Sent is the result of sending a message.
type Sent struct {
	// Offset is the message's offset; for a duplicate, the original's.
	Offset record.Offset
	Err    error
}

// Receive holds the parameters of a receive.
type Receive struct {
	Max int
	// For is the visibility timeout and Wait the long-poll time, in ms.
	For, Wait int64
	// Attempt is the ReceiveRequestAttemptId, or "". A receive that repeats the id within five
	// minutes gets the same messages.
	Attempt string
	// Authorize, if not nil, is the decision of the receive's guard. If it fails, the receive
	// returns that error, and any messages already taken return to the queue.
	Authorize func() error
	// Arrived, if not nil, is called with the bytes of the messages as soon as they are received,
	// on any goroutine and before Receive returns. It must not block.
	Arrived func(bytes int)
}

// Extension is a new deadline for a lease.
type Extension struct {
	Lease queues.LeaseID
	For   int64 // new visibility timeout in ms; 0 ends the lease
}
