package broker

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrUnavailable means that this node cannot reach a majority of its cluster. It comes with
	// ErrNotLeader if nothing happened, and with ErrUnknownFate otherwise. AMQP: 320, Redis:
	// CLUSTERDOWN, HTTP: 503.
	ErrUnavailable = shard.ErrUnavailable
	// ErrAbandoned means that the client left while its request waited; nothing happened.
	ErrAbandoned = errors.New("the client disconnected while this node was out of contact with its cluster")
)

// Replicated reports whether other nodes can lead a shard, so that this node's state of it
// may be behind.
func (b *Broker) Replicated(id record.ShardID) bool { return b.node.Replicated(id) }

// ReadBarrier calls done once reads at this node see all that a shard had committed
// before; see shard.Node.ReadBarrier. ErrUnavailable, ErrClosed.
func (b *Broker) ReadBarrier(id record.ShardID, done func(error)) { b.node.ReadBarrier(id, done) }

// Lookup calls find, which looks for a topic, queue, exchange, tenant, user, access key or
// permission at this node. If find reports false, Lookup passes the metadata barrier and
// calls it again, so that nothing that another node has acknowledged is reported as missing.
// With an error the answer is unknown: ErrUnavailable, ErrClosed. Lookup blocks, so it must
// not be called on a shard's loop.
func (b *Broker) Lookup(find func() bool) (found bool, err error) {
	if found = find(); found || !b.Replicated(record.MetadataShard) {
		return found, nil
	}
	if err := b.AwaitDefinitions(); err != nil {
		return false, err
	}
	return find(), nil
}

// AdmitRequest is called before a client's request is carried out. It returns nil at once
// unless the node is Interrupted. The request may then have lain in its socket for long, so
// AdmitRequest waits for current definitions, and returns ErrAbandoned if gone reports that
// the client no longer waits: it may have continued at another node. ErrUnavailable,
// ErrClosed. It blocks like Lookup.
func (b *Broker) AdmitRequest(gone func() bool) (err error) {
	if !b.Interrupted() {
		return nil
	}
	if b.OutOfContact() {
		err = b.AwaitDefinitions()
	}
	if gone() {
		return ErrAbandoned
	}
	return err
}
