package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// The equations of an account also hold with wrong reasons, so this file compares each reason with what the
// clients have done.

// audit reads a queue's account at a random node. It must include whatever was confirmed before.
func (c *accountant) audit(q *accountedQueue) {
	least := q.least()
	c.use(q, func(b *broker.Broker, x *queues.Queue, reply func(func())) {
		b.Accounts([]*shard.Partition{x.Partition()}, shard.WithHistory, shard.Fresh, func(all []shard.Accounts, err error) {
			if a := all[0].Queue; err == nil && a != nil {
				reply(func() { c.check(q, a, least) })
			}
		})
	})
}

// leastCounts are the lower bounds of an account.
type leastCounts struct {
	received, acknowledged, rejected, purged int64
	earlier                                  removal.Account
}

func (q *accountedQueue) least() leastCounts {
	l := leastCounts{received: q.stored, purged: q.purged, earlier: q.floor}
	for _, m := range q.messages {
		switch {
		case m.confirmed[queues.Accept]:
			l.acknowledged++
		case m.confirmed[queues.Reject] && !m.discarding:
			l.rejected++
		}
	}
	return l
}

// check compares an account with the client's history.
func (c *accountant) check(q *accountedQueue, a *removal.Account, least leastCounts) {
	err := errors.Join(q.checkCounts(a, least), checkHistoryAddsUp(a))
	for _, r := range a.History.Ranges {
		for o := r.First; o <= r.Last && err == nil; o++ {
			if err = c.checkRemoval(q, &r, o); err != nil {
				err = fmt.Errorf("offset %d is listed as %v %v: %w", o, r.Reason, r.Outcome, err)
			}
		}
	}
	if err != nil {
		c.w.fail("the account of %s: %v; it is %+v", q.spec.Name, err, *a)
	}
	q.floor = *a
}

func (q *accountedQueue) checkCounts(a *removal.Account, least leastCounts) error {
	var accepting int64
	for _, m := range q.messages {
		if m.asked[queues.Accept] {
			accepting++
		}
	}
	unknown := a.Removed.Of(removal.Unknown)
	switch {
	case a.Received < least.received || a.Received > q.sent:
		return fmt.Errorf("%d to %d messages were published", least.received, q.sent)
	case a.Acknowledged+unknown < least.acknowledged || a.Acknowledged > accepting:
		return fmt.Errorf("%d to %d messages were acknowledged", least.acknowledged, accepting)
	case a.Removed.Of(removal.Rejected)+unknown+a.Held < least.rejected: // a dead letter is held until it has arrived
		return fmt.Errorf("at least %d messages were rejected", least.rejected)
	case a.Removed.Of(removal.Purged)+unknown < least.purged:
		return fmt.Errorf("at least %d messages were purged", least.purged)
	case a.Acknowledged < least.earlier.Acknowledged ||
		slices.ContainsFunc(least.earlier.Removed, func(x removal.Count) bool { return a.Removed.Of(x.Reason) < x.Messages }):
		return fmt.Errorf("a counter has gone back from %+v", least.earlier)
	}
	return nil
}

// checkHistoryAddsUp compares the counters with a history that is complete.
func checkHistoryAddsUp(a *removal.Account) error {
	var listed removal.Counts
	for _, r := range a.History.Ranges {
		listed.Add(r.Reason, r.Outcome, r.Len())
	}
	if a.History.CompleteFrom == 0 && !slices.Equal(listed, a.Removed) {
		return fmt.Errorf("its history adds up to %v", listed)
	}
	return nil
}

// checkRemoval checks the cause that a history gives for one offset.
func (c *accountant) checkRemoval(q *accountedQueue, r *removal.Range, o record.Offset) error {
	m, s := q.message(o), &q.spec.Settings
	if m.cause == nil {
		m.cause = new(r.Cause)
		c.w.cover.Removals++
	}
	outcome, possible := q.outcome, false
	switch r.Reason {
	case removal.Expired:
		possible = s.MessageTTL >= 0 && c.wasDue(m, r, o, s.MessageTTL)
	case removal.MaxLength:
		possible = s.MaxLength >= 0 && q.sent > int64(o)+s.MaxLength
	case removal.Rejected:
		possible = m.asked[queues.Reject]
	case removal.DeliveryLimit:
		possible = s.DeliveryLimit >= 0 && m.deliveries+q.blindReceives > int(s.DeliveryLimit)
	case removal.Purged:
		outcome, possible = removal.NoOutcome, q.purges > 0
	case removal.Deleted:
		outcome, possible = removal.NoOutcome, m.discarding
	case removal.Retention:
		outcome, possible = removal.NoOutcome, s.Age > 0 && c.wasDue(m, r, o, s.Age)
	}
	switch {
	case !possible:
		return fmt.Errorf("that is early, or nothing has caused it: %+v", *m)
	case r.Outcome != outcome:
		return fmt.Errorf("the outcome must be %v", outcome)
	case *m.cause != r.Cause:
		return fmt.Errorf("it was listed as %+v before", *m.cause)
	case m.confirmed[queues.Accept]:
		return errors.New("it was acknowledged")
	case m.confirmed[queues.Reject] && r.Reason != removal.Rejected && r.Reason != removal.Deleted:
		return errors.New("it was rejected")
	}
	return nil
}

// wasDue reports whether a message had waited for the given number of ms when it was removed, by the log's own
// date of the removal and by the fastest clock. A log whose time goes back also moves that date.
func (c *accountant) wasDue(m *accountedMessage, r *removal.Range, o record.Offset, ms int64) bool {
	removed := r.Until
	if o == r.First {
		removed = r.Since
	}
	return min(int64(removed)+c.w.setBack.Milliseconds(), c.w.clock.Now().UnixMilli())+c.w.fastest.Milliseconds() >= int64(m.appended)+ms
}

// auditTopic reads the account of the bounded topic at a random node.
func (c *accountant) auditTopic() {
	c.w.ask(c.w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		p := partitionAt(b, boundedTopic, 0)
		if p == nil {
			return
		}
		b.Accounts([]*shard.Partition{p}, shard.WithHistory, shard.Recent, func(all []shard.Accounts, err error) {
			if a := all[0].Log; err == nil && a != nil {
				reply(func() { c.checkTopic(c.w.log(p.ID(), c.bounded, 0), a) })
			}
		})
	}, func() {})
}

// checkTopic checks that records were old enough to go by age, and that going by size has left enough.
func (c *accountant) checkTopic(l *partitionLog, a *removal.Account) {
	w, end := c.w, record.Offset(a.Received)
	err := checkHistoryAddsUp(a)
	for _, r := range a.History.Ranges {
		w.cover.Removals++
		var sent time.Duration
		if int(r.Last) < len(l.cells) && l.cells[r.Last].id != 0 {
			sent = w.records[l.cells[r.Last].id-1].at
		}
		removed := w.clock.Mono() - max(w.clock.Now().Sub(time.UnixMilli(int64(r.Until)))-w.setBack, 0) // see wasDue
		switch {
		case r.Reason == removal.Age && removed+w.fastest+time.Millisecond >= sent+l.topic.age:
		case r.Reason == removal.Size && l.mostBytes(r.Last+1, end) >= l.topic.retain:
		default:
			err = fmt.Errorf("%+v is early, or nothing has caused it; its last record was sent at %v", r, sent)
		}
	}
	if err != nil {
		w.fail("the account of %s: %v; it is %+v", l.name, err, *a)
	}
}

// verify checks the final accounts, and that the targets have exactly the messages that count as dead-lettered.
func (c *accountant) verify() {
	account := func(name string) *removal.Account {
		return c.w.finalAccounts(name, 0).Queue
	}
	for _, q := range c.queues {
		a := account(q.spec.Name)
		if a == nil {
			continue
		}
		c.check(q, a, q.least())
		if q.outcome != removal.DeadLettered {
			continue
		}
		least := a.Removed.With(removal.DeadLettered)
		most := least + a.Removed.Of(removal.Unknown) + a.Removed.Of(removal.Deleted) // Discard may overtake a rejection
		if q.spec.Settings.MessageTTL >= 0 || slices.ContainsFunc(c.w.nodes, func(n *node) bool { return n.damaged }) {
			most += a.Held // some may be on their way
		}
		if to := account(q.spec.Settings.DeadLetterKey); to != nil && (to.Received < least || to.Received > most) {
			c.w.fail("%s has %d dead letters; the account of %s is %+v", q.spec.Settings.DeadLetterKey, to.Received, q.spec.Name, *a)
		}
	}
}

// finalAccounts returns a partition's accounts at the leader of its shard.
func (w *world) finalAccounts(topic string, part int32) (a shard.Accounts) {
	if n := w.leader(record.MetadataShard); n != nil && partitionAt(n.broker, topic, part) != nil {
		n = w.leader(partitionAt(n.broker, topic, part).Shard())
		if n != nil && partitionAt(n.broker, topic, part) != nil {
			a, _ = w.accountsAt(n, partitionAt(n.broker, topic, part))
		}
	}
	return a
}

// verifyAccounts compares the share group's accounts with its workers' history. It follows shareHistory.verify,
// which has read the dead letters.
func (h *shareHistory) verifyAccounts() {
	for part := range h.topic.partitions {
		var letters, rejected, rejecting int64
		for o := range h.starts[part] {
			r := h.record(sharePlace{part, o})
			letters += int64(r.letters)
			if r.final != nil && !r.accepted {
				rejected++
			}
			if r.asked[lease.AckReject] && r.letters > 0 {
				rejecting++
			}
		}
		for _, a := range h.w.finalAccounts(h.topic.name, part).Shares {
			unknown, counted := a.Removed.Of(removal.Unknown), a.Removed.With(removal.DeadLettered)
			if n := a.Removed.Of(removal.Rejected); a.Held == 0 && a.Received == int64(h.starts[part]) &&
				(counted > letters || counted+unknown < letters || counted+unknown != a.Removed.Total() || n > rejecting || n+unknown < rejected) {
				h.w.fail("share group: partition %d has %d dead letters, %d to %d of them rejected, and the account %+v", part, letters, rejected, rejecting, a)
			}
		}
	}
}
