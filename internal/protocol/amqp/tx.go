package amqp

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// tx.select, tx.commit, tx.rollback: publishes and settlements are deferred until the
// commit, which is answered when all are durable. As in RabbitMQ, only messages to the
// same queues are atomic; a queue that rejects its part fails the commit (406) without
// undoing the rest.

// transaction holds a channel's deferred operations.
type transaction struct {
	batches []*batch
	returns []returned
	settles []deferredSettle
	count   int
	bytes   int
}

type returned struct{ exchange, key, properties, body []byte }

// deferredSettle is a settlement waiting for the commit.
type deferredSettle struct {
	tag      uint64
	delivery delivery
	outcome  queues.Outcome
}

func txSelect(ch *channel, _ *wire.TxSelect) error {
	if ch.confirms.active() {
		return refuse(codePreconditionFailed, "cannot switch from confirm to tx mode")
	}
	if ch.tx == nil {
		ch.flush()
		ch.beginTx()
	}
	ch.reply(&wire.TxSelectOk{})
	return nil
}

func (ch *channel) beginTx() {
	ch.tx = new(transaction)
	ch.releaseTransaction()
	ch.mu.Lock()
	ch.unacked.keep = true
	ch.mu.Unlock()
}

// publish defers the current message.
func (t *transaction) publish(ch *channel, queues []*queues.Queue, f queues.BatchInfo, body []byte) error {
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
	t.bytes += len(body) + len(ch.content.properties)
	return t.check()
}

// addReturn defers the return of the current message.
func (t *transaction) addReturn(ch *channel, body []byte) {
	c := &ch.content
	m := message{exchange: c.exchange, key: c.key, properties: c.properties, body: body}
	m = m.clone()
	t.returns = append(t.returns, returned{m.exchange, m.key, m.properties, m.body})
	t.count++
	t.bytes += len(body) + len(c.properties)
}

// settle defers a settlement.
func (t *transaction) settle(tag uint64, d delivery, v queues.Outcome) {
	t.settles = append(t.settles, deferredSettle{tag, d, v})
	t.count++
}

// check refuses a transaction that has become too large.
func (t *transaction) check() error {
	if t.count > maxTransaction || t.bytes > maxTransactionBytes {
		return refuse(codePreconditionFailed, "a transaction of more than %d messages or %d bytes", maxTransaction, maxTransactionBytes)
	}
	return nil
}

func txCommit(ch *channel, _ *wire.TxCommit) error {
	t := ch.tx
	if t == nil {
		return refuse(codePreconditionFailed, "channel is not transactional")
	}
	for _, r := range t.returns {
		ch.sendReturn(r.exchange, r.key, r.properties, r.body)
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
	ch.awaitPending()
	if err := cmp.Or(settled[:]...); err != nil {
		return fmt.Errorf("the transaction's messages may be delivered again: %w", err)
	}
	for _, err := range errs {
		switch {
		case errors.Is(err, broker.ErrUnknownQueue), err == nil:
		case errors.Is(err, broker.ErrRejected):
			return refuse(codePreconditionFailed, "partial tx completion")
		default:
			return err
		}
	}
	ch.reply(&wire.TxCommitOk{})
	return nil
}

func txRollback(ch *channel, _ *wire.TxRollback) error {
	t := ch.tx
	if t == nil {
		return refuse(codePreconditionFailed, "channel is not transactional")
	}
	ch.mu.Lock()
	for _, s := range t.settles {
		ch.unacked.restore(s.tag, s.delivery)
	}
	ch.mu.Unlock()
	ch.beginTx()
	ch.reply(&wire.TxRollbackOk{})
	return nil
}

// confirm.select: every publish from now on is confirmed.
func confirmSelect(ch *channel, m *wire.ConfirmSelect) error {
	if ch.tx != nil {
		return refuse(codePreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.flushBatches() // earlier publishes get no sequence numbers
	ch.confirms.enable()
	if !m.NoWait {
		ch.reply(&wire.ConfirmSelectOk{})
	}
	return nil
}
