package amqp

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// settling collects a burst's settlements, one list per outcome.
type settling [settleOutcomes][]queues.LeaseID

const settleOutcomes = 4

// add records a lease's outcome.
func (s *settling) add(v queues.Outcome, l queues.LeaseID) { s[v] = append(s[v], l) }

// flushSettles submits the settlements. If results is nil, acks are not awaited, since no reply
// confirms them. Otherwise results has the error of each outcome once awaitPending has returned.
func (ch *channel) flushSettles(results *[settleOutcomes]error) {
	for v := range ch.settling {
		leases := ch.settling[v]
		if len(leases) == 0 {
			continue
		}
		ch.settling[v] = leases[:0]
		if queues.Outcome(v) == queues.Accept && results == nil {
			ch.server.opts.Broker.Queues.Settle(ch.leaseSession(), queues.Accept, leases, nil)
			continue
		}
		if queues.Outcome(v) != queues.Accept {
			for _, l := range leases {
				ch.mayDeadLetter(l.Partition)
			}
		}
		done := ch.settleDone
		if results != nil {
			done = func(err error) {
				results[v] = err
				ch.finish(0)
			}
		}
		ch.begin(0)
		ch.server.opts.Broker.Queues.Settle(ch.leaseSession(), queues.Outcome(v), leases, done)
	}
}

// settleDone receives the result of a settlement. Errors are only logged: at worst the record
// is redelivered.
func (s *session) settleDone(err error) {
	if err != nil && !errors.Is(err, broker.ErrClosed) {
		s.server.log.Warn("settling deliveries", "client", s.client, "error", err)
	}
	s.finish(0)
}

// settle applies an outcome to one delivery tag, or to all tags up to that one. In a
// transaction the settlement is deferred until the commit, except for the requeue that
// basic.recover causes, as in RabbitMQ.
func (ch *channel) settle(tag uint64, multiple bool, v queues.Outcome) error {
	waits := ch.tx != nil && v != queues.Release
	ch.mu.Lock()
	defer ch.mu.Unlock()
	var stream *queues.Queue
	ok := ch.unacked.take(tag, multiple, func(tag uint64, d delivery) {
		if v != queues.Accept && d.consumer != nil && d.consumer.stream != nil {
			stream = d.consumer.queue
			return
		}
		if waits {
			ch.tx.settle(tag, d, v)
			return
		}
		ch.settledLocked(d, v)
	})
	if !ok {
		return refuse(codePreconditionFailed, "unknown delivery tag %d", tag)
	}
	if stream != nil {
		return unsupportedForStreams("basic.nack and basic.reject", stream)
	}
	if waits {
		return ch.tx.check()
	}
	ch.releaseHeldLocked()
	ch.touch()
	return nil
}

// settledLocked records a delivery's outcome and frees its prefetch slot.
func (ch *channel) settledLocked(d delivery, v queues.Outcome) {
	if v == queues.Accept {
		ch.counts.count(acknowledged)
	}
	if d.consumer == nil || d.consumer.stream == nil {
		ch.settling.add(v, d.lease)
	}
	if c := d.consumer; c != nil {
		c.countLocked(-1)
		ch.counted--
		c.requestCreditLocked()
	}
}
