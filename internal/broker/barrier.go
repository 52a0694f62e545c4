package broker

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

var (
	// ErrUnavailable means that this node cannot reach a majority of its cluster, or of a shard. It comes with
	// ErrNotLeader if nothing happened, and with ErrUnknownFate otherwise. AMQP: 320, Redis:
	// CLUSTERDOWN, HTTP: 503.
	ErrUnavailable = shard.ErrUnavailable
	// ErrAbandoned means that the client disconnected while its request waited; the request had
	// no effect.
	ErrAbandoned = errors.New("the client disconnected while this node was out of contact with its cluster")
)

// Replicated reports whether other nodes can lead a shard, in which case this node's copy may
// be behind.
func (b *Broker) Replicated(id record.ShardID) bool { return b.node.Replicated(id) }

// ReadBarrier calls done once reads at this node see everything that the shard had committed
// before the call; see shard.Node.ReadBarrier. Errors: ErrUnavailable, ErrClosed.
func (b *Broker) ReadBarrier(id record.ShardID, done func(error)) { b.node.ReadBarrier(id, done) }

// Lookup calls find, which looks for a topic, queue, exchange, tenant, user, access key or
// permission at this node. If find reports false, Lookup waits until this node has applied
// every acknowledged metadata change and calls find again, so that an object created through
// another node is not reported as missing. With an error the answer is unknown: ErrUnavailable,
// ErrClosed. Lookup blocks, so it must not be called on a shard's loop.
func (b *Broker) Lookup(find func() bool) (found bool, err error) {
	found = find()
	if found || !b.Replicated(record.MetadataShard) {
		return found, nil
	}
	if err := b.Metadata.AwaitDefinitions(); err != nil {
		return false, err
	}
	return find(), nil
}

// AdmitRequest is called before a client's request is executed. It returns nil at once unless
// Metadata.Delayed reports a recent gap in this node's contact with the cluster. After such a
// gap the request may have waited in its socket for a long time, and the client may have
// continued at another node, so AdmitRequest returns ErrAbandoned if gone() reports that the
// client no longer waits. A node that is OutOfContact first waits for current definitions.
// Other errors: ErrUnavailable, ErrClosed. It blocks like Lookup.
func (b *Broker) AdmitRequest(gone func() bool) (err error) {
	if !b.Metadata.Delayed() {
		return nil
	}
	if b.Metadata.OutOfContact() {
		err = b.Metadata.AwaitDefinitions()
	}
	if gone() {
		return ErrAbandoned
	}
	return err
}

// AdmitChange is called before proposing a client's command that would undo later commands if
// it were applied late. It waits for the shard's read barrier, so that the command goes only to
// a leader that has just answered. If the barrier was slow, AdmitChange calls gone(), and
// returns ErrAbandoned if the client no longer waits. Other errors: ErrUnavailable, ErrClosed.
// It blocks like Lookup.
func (b *Broker) AdmitChange(id record.ShardID, gone func() bool) (err error) {
	if !b.Replicated(id) {
		return nil
	}
	began := b.node.Clock.Mono()
	if id == record.MetadataShard {
		err = b.Metadata.AwaitDefinitions()
	} else {
		err = AwaitOn(b.node.Clock, func(done func(error)) { b.ReadBarrier(id, done) })
	}
	if b.node.Clock.Mono()-began >= shard.AbandonDelay && gone() {
		return ErrAbandoned
	}
	return err
}
