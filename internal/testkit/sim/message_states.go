package sim

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// A search may answer "unknown", but never something that contradicts the clients' history.

// historyBugs names the scenario that is written to catch each planted bug of a full history.
var historyBugs = map[fault.Bug]string{fault.EvictedMeansAcknowledged: "forgotten-removals"}

// overflowHistories runs the accountant alone, and so fast that its queues remove more than removal.MaxRanges
// ranges. At the pace of the seeds, no history gets that long.
func (w *world) overflowHistories() {
	c := &accountant{w: w, queues: accountedQueues()}
	w.actors = append(w.actors, c)
	c.begin()
	w.expect("the client has asked about a removal that the history has dropped", func() bool { return c.forgotten > 0 })
}

// askStates asks a random node for the states of a queue's newest messages and of some older ones, and
// searches its replica.
func (c *accountant) askStates(q *accountedQueue) {
	var offsets []record.Offset
	var before []accountedMessage
	for i := range min(q.stored, 8) {
		o := record.Offset(q.stored - 1 - i)
		if i >= 4 {
			o = record.Offset(c.w.clients.Int64N(q.stored))
		}
		offsets, before = append(offsets, o), append(before, *q.message(o))
	}
	c.use(q, func(b *broker.Broker, x *queues.Queue, reply func(func())) {
		c.search(b, x)
		x.Statuses(offsets, func(all []queues.Status, _ error) {
			reply(func() {
				for i := range all {
					if err := c.checkState(q, offsets[i], &before[i], &all[i]); err != nil {
						c.w.fail("offset %d of %s is reported as %+v, but %v", offsets[i], q.spec.Name, all[i], err)
					}
				}
			})
		})
	})
}

// checkState compares a message's state with its history before the request, and after the answer.
func (c *accountant) checkState(q *accountedQueue, o record.Offset, before *accountedMessage, s *queues.Status) error {
	m := q.message(o)
	switch s.Phase {
	case lease.PhaseUnknown:
		return nil
	case lease.PhaseRemoved:
		return c.checkRemoval(q, &s.Removal, o)
	case lease.PhaseAcknowledged:
		if !m.asked[queues.Accept] || m.cause != nil {
			return errors.New("no client has acknowledged it")
		}
		return nil
	case lease.PhaseSettled:
		if before.cause != nil {
			c.forgotten++
		}
		return nil
	}
	switch {
	case before.confirmed[queues.Accept] || before.cause != nil:
		return errors.New("it had left the queue")
	case before.confirmed[queues.Reject] && s.Phase != lease.PhaseDeadLettering:
		return errors.New("it was rejected")
	case s.Phase == lease.PhaseInFlight && m.deliveries+q.blindReceives == 0:
		return errors.New("no client has received it")
	case s.Phase == lease.PhaseDelayed:
		return errors.New("the queue delays nothing")
	}
	return nil
}

// search searches a queue's replica, a few matches at a time, for a text that all its messages have. Each
// offset must be found once, or be listed as unsearched.
func (c *accountant) search(b *broker.Broker, x *queues.Queue) {
	p := x.Partition().Replica()
	if p == nil {
		return
	}
	s := inspect.Search{
		Broker:     b,
		Schemas:    &inspect.Schemas{},
		Query:      inspect.Query{Text: "m"},
		MaxMatches: 4,
		MaxBytes:   math.MaxInt32,
		TimeIsUp:   func() bool { return false },
	}
	view := shard.View{Bounds: p.Bounds(), LocalStart: p.LocalStart()}
	found, unsearched, cursor := make([]int, view.High), []inspect.Unsearched(nil), &inspect.Cursor{}
	for done := false; !done; {
		part, err := s.Run(context.Background(), []inspect.Source{{Queue: x, View: view}}, cursor)
		if err != nil {
			panic(err)
		}
		for _, m := range part.Matches {
			found[m.Offset]++
		}
		unsearched, done = append(unsearched, part.Unsearched...), part.Done
	}
	for i, times := range found {
		o := record.Offset(i)
		if times > 1 || times == 0 && !slices.ContainsFunc(unsearched, func(u inspect.Unsearched) bool { return u.From <= o && o < u.To }) {
			c.w.fail("a search of %s has found offset %d %d times, and has left out only %+v", x.Name(), o, times, unsearched)
			return
		}
	}
}

// verifyStates asks the leaders for the final state of each message of the workers' queues.
func (w *world) verifyStates() {
	waiting := 0
	for _, plan := range w.queues.plans {
		var messages []*message
		var offsets []record.Offset
		for i := range w.queues.messages {
			if m := &w.queues.messages[i]; m.queue == plan && m.stored > 0 && !m.copied {
				messages, offsets = append(messages, m), append(offsets, m.stored-1)
			}
		}
		n := w.leaderOf(plan)
		if w.failure != nil || len(offsets) == 0 || n == nil || n.damaged || n.broker.Queue("", plan.name) == nil {
			continue
		}
		waiting++
		n.run(func() {
			n.broker.Queue("", plan.name).Statuses(offsets, func(all []queues.Status, _ error) {
				waiting--
				for i, s := range all {
					if !messages[i].mayEndAs(&s) {
						w.fail("offset %d of %s is reported as %+v; its history is %+v", offsets[i], plan.name, s, *messages[i])
					}
				}
			})
		})
	}
	for end := w.clock.Mono() + time.Second; waiting > 0 && w.failure == nil && w.clock.Mono() < end; {
		w.until(w.clock.Mono() + 10*time.Millisecond)
	}
}

// mayEndAs reports whether the workers' history allows a state, once they have stopped.
func (m *message) mayEndAs(s *queues.Status) bool {
	switch s.Phase {
	case lease.PhaseUnknown, lease.PhaseSettled:
		return true
	case lease.PhaseAcknowledged:
		return m.accepting && !m.rejected && !m.cancelled && m.dead == 0
	case lease.PhaseRemoved:
		why := s.Removal.Reason
		return !m.accepted &&
			(why == removal.Rejected && m.rejecting ||
				why == removal.DeliveryLimit && m.mayBeDeadLettered() || why == removal.Deleted && m.cancelling)
	case lease.PhaseDeadLettering:
		return !m.accepted && (m.rejecting || m.mayBeDeadLettered())
	}
	return !m.accepted && !m.rejected && !m.cancelled
}
