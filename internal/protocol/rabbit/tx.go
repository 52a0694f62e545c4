package rabbit

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// In a transaction, publishes and settlements are deferred until the
// commit, which is answered when all are durable. As in RabbitMQ, only messages to the
// same queues are atomic; a queue that rejects its part fails the commit (406) without
// undoing the rest.

// transaction holds a channel's deferred operations.
type transaction struct {
	batches []*batch
	returns []message.Message
	settles []deferredSettle
	count   int
	bytes   int
}

// deferredSettle is a settlement waiting for the commit.
type deferredSettle struct {
	tag      uint64
	delivery delivery
	outcome  queues.Outcome
}

// Transactional reports whether EnableTransactions was called.
func (ch *Channel) Transactional() bool { return ch.tx != nil }

// EnableTransactions defers all further publishes and settlements until Commit.
func (ch *Channel) EnableTransactions() error {
	if ch.confirms.active() {
		return refusal.New(refusal.PreconditionFailed, "cannot switch from confirm to tx mode")
	}
	if ch.tx == nil {
		ch.flush()
		ch.beginTx()
	}
	return nil
}

func (ch *Channel) beginTx() {
	ch.tx = new(transaction)
	ch.releaseTransaction()
	ch.mu.Lock()
	ch.unacked.keep = true
	ch.mu.Unlock()
}

// publish defers the current message.
func (t *transaction) publish(ch *Channel, queues []*queues.Queue, f queues.BatchInfo, body []byte) error {
	// The message is routed now, even if bindings change before the commit.
	n := len(t.batches)
	if n == 0 || !t.batches[n-1].accepts(queues, f) || t.batches[n-1].builder.Size() >= maxBatchBytes {
		t.batches = append(t.batches, ch.newWholeBatch(queues, f))
		n++
	}
	if !t.batches[n-1].add(ch, body) {
		return t.publish(ch, queues, f, body) // into a new batch
	}
	t.count++
	t.bytes += len(body) + len(ch.content.Properties)
	return t.check()
}

// addReturn defers the return of a message.
func (t *transaction) addReturn(m *message.Message) {
	t.returns = append(t.returns, m.Clone())
	t.count++
	t.bytes += len(m.Body) + len(m.Properties)
}

// settle defers a settlement.
func (t *transaction) settle(tag uint64, d delivery, v queues.Outcome) {
	t.settles = append(t.settles, deferredSettle{tag, d, v})
	t.count++
}

// check refuses a transaction that has become too large.
func (t *transaction) check() error {
	if t.count > maxTransaction || t.bytes > maxTransactionBytes {
		return refusal.New(refusal.PreconditionFailed, "a transaction of more than %d messages or %d bytes", maxTransaction, maxTransactionBytes)
	}
	return nil
}

// Commit submits the transaction, waits until it is durable, and starts the next.
func (ch *Channel) Commit() error {
	t := ch.tx
	if t == nil {
		return refusal.New(refusal.PreconditionFailed, "channel is not transactional")
	}
	for i := range t.returns {
		ch.sendReturn(&t.returns[i])
	}
	errs := make([]error, len(t.batches))
	for i, b := range t.batches {
		b.onResult = func(err error) { errs[i] = err }
		ch.send(b)
	}
	ch.mu.Lock()
	for _, s := range t.settles {
		ch.settledLocked(s.delivery, s.outcome)
	}
	ch.unacked.keep = false
	ch.unacked.trim()
	ch.releaseHeldLocked()
	ch.mu.Unlock()
	var settled [settleOutcomes]error
	ch.flushSettles(&settled)
	ch.beginTx()
	ch.touch()
	ch.AwaitPending()
	if err := cmp.Or(settled[:]...); err != nil {
		return fmt.Errorf("the transaction's messages may be delivered again: %w", err)
	}
	for _, err := range errs {
		switch {
		case errors.Is(err, broker.ErrUnknownQueue), err == nil:
		case errors.Is(err, broker.ErrRejected):
			return refusal.New(refusal.PreconditionFailed, "partial tx completion")
		default:
			return err
		}
	}
	return nil
}

// Rollback discards the transaction, and starts the next.
func (ch *Channel) Rollback() error {
	t := ch.tx
	if t == nil {
		return refusal.New(refusal.PreconditionFailed, "channel is not transactional")
	}
	ch.mu.Lock()
	for _, s := range t.settles {
		ch.unacked.restore(s.tag, s.delivery)
	}
	ch.mu.Unlock()
	ch.beginTx()
	return nil
}
