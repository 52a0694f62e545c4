package rabbit

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// settling collects a burst's settlements, one list per outcome.
type settling [settleOutcomes][]queues.LeaseID

const settleOutcomes = queues.ReleaseUnsent + 1

// add records a lease's outcome.
func (s *settling) add(v queues.Outcome, l queues.LeaseID) { s[v] = append(s[v], l) }

// flushSettles submits the settlements. If results is nil, acks are not awaited, since no reply
// confirms them. Otherwise results has the error of each outcome once AwaitPending has returned.
func (ch *Channel) flushSettles(results *[settleOutcomes]error) {
	ch.flushOutcome(queues.Accept, results)
	ch.flushRequeues(results)
	ch.flushOutcome(queues.Reject, results)
}

// flushRequeues is flushSettles for the deliveries that return to their queues. The channel's consumers
// can get credit again afterwards.
func (ch *Channel) flushRequeues(results *[settleOutcomes]error) {
	if len(ch.settling[queues.Release])+len(ch.settling[queues.ReleaseCounted])+len(ch.settling[queues.ReleaseUnsent]) == 0 {
		return
	}
	ch.flushOutcome(queues.Release, results)
	ch.flushOutcome(queues.ReleaseCounted, results)
	ch.flushOutcome(queues.ReleaseUnsent, results)
	ch.mu.Lock()
	ch.requeuing = false
	ch.mu.Unlock()
}

// flushOutcome is flushSettles for one outcome.
func (ch *Channel) flushOutcome(v queues.Outcome, results *[settleOutcomes]error) {
	leases := ch.settling[v]
	if len(leases) == 0 {
		return
	}
	ch.settling[v] = leases[:0]
	if v == queues.Accept && results == nil {
		ch.server.opts.Broker.Queues.Settle(ch.leaseSession(), queues.Accept, leases, nil)
		return
	}
	if v != queues.Accept {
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
	ch.server.opts.Broker.Queues.Settle(ch.leaseSession(), v, leases, done)
}

// settleDone receives the result of a settlement. Errors are only logged: at worst the record
// is redelivered.
func (s *Client) settleDone(err error) {
	if err != nil && !errors.Is(err, broker.ErrClosed) {
		s.log().Warn("settling deliveries", "client", s.address, "error", err)
	}
	s.finish(0)
}

// Settle applies an outcome to one delivery tag, or to all tags up to that one. In a
// transaction the settlement is deferred until the commit, except for queues.Release, which
// RabbitMQ's basic.recover applies at once.
func (ch *Channel) Settle(tag uint64, multiple bool, v queues.Outcome) error {
	if v == queues.Release && len(ch.settling[queues.ReleaseCounted]) > 0 {
		ch.flushRequeues(nil) // otherwise this delivery would be requeued, and redelivered, before the earlier ones
	}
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
		return refusal.New(refusal.PreconditionFailed, "unknown delivery tag %d", tag)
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
func (ch *Channel) settledLocked(d delivery, v queues.Outcome) {
	if v == queues.Accept {
		ch.counts.Count(stats.Acknowledged)
	}
	if d.consumer == nil || d.consumer.stream == nil {
		ch.settling.add(v, d.lease)
		ch.requeuing = ch.requeuing || v == queues.Release || v == queues.ReleaseCounted
	}
	if c := d.consumer; c != nil {
		c.countLocked(-1)
		ch.counted--
		c.requestCreditLocked()
	}
}

// SettleAnnotated is Settle for one delivery of a link, whose message keeps the annotations.
func (ch *Channel) SettleAnnotated(tag uint64, v queues.Outcome, annotations []byte) {
	ch.flushSettles(nil)
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.unacked.take(tag, false, func(_ uint64, d delivery) {
		ch.mayDeadLetter(d.lease.Partition)
		ch.begin(0)
		ch.Broker().Queues.SettleAnnotated(ch.leases, v, d.lease, annotations, func(err error) {
			if errors.Is(err, broker.ErrAnnotationsFull) { // a settlement has no answer that could say so
				ch.Post(func() { ch.fail(Settling, err) })
			}
			ch.settleDone(err)
		})
	})
}

// AcceptAtOnce accepts the delivery that is being sent, since the client will not answer it. Only
// ChannelProtocol.AppendDelivery may call it, for a queue's subscription without link credit.
func (c *Subscription) AcceptAtOnce(tag uint64) {
	ch := c.ch
	ch.unacked.take(tag, false, func(_ uint64, d delivery) {
		ch.counts.Count(stats.Acknowledged)
		ch.accepted = append(ch.accepted, d.lease)
		c.countLocked(-1)
		ch.counted--
		c.requestCreditLocked()
	})
}

// flushAcceptedLocked settles ch.accepted, once the outbox has taken those deliveries.
func (ch *Channel) flushAcceptedLocked() {
	if len(ch.accepted) > 0 {
		ch.Broker().Queues.Settle(ch.leases, queues.Accept, ch.accepted, nil)
		ch.accepted = ch.accepted[:0]
	}
}

// CountSkipped counts a delivery that the protocol has not passed on. Any goroutine may call it.
func (ch *Channel) CountSkipped() { ch.counts.Count(stats.Skipped) }
