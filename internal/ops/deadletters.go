package ops

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// DeadLetterQueues returns each queue that dead letters go to, with the queues that they
// come from.
func DeadLetterQueues(ctx context.Context, b *broker.Broker) map[*queues.Queue][]*queues.Queue {
	type way struct {
		exchange, key string
		keepKeys      bool
	}
	found := map[*queues.Queue][]*queues.Queue{}
	for tenant := range b.Metadata.Tenants() {
		router := b.Queues.NewRouter(tenant)
		router.Inside()
		known := map[way][]*queues.Queue{}
		for q := range b.ListQueues(tenant) {
			s := q.Settings()
			if s == nil || !s.DeadLetter {
				continue
			}
			w := way{s.DeadLetterExchange, s.DeadLetterKey, s.KeepKeys}
			if _, ok := known[w]; !ok {
				known[w] = deadLetterTargets(ctx, b, router, tenant, s)
			}
			for _, to := range known[w] {
				found[to] = append(found[to], q)
			}
		}
	}
	return found
}

// deadLetterTargets returns the queues that receive the dead letters of a queue with the
// settings s. If dead letters keep their routing keys, any queue reachable from the dead-letter
// exchange may receive them.
func deadLetterTargets(ctx context.Context, b *broker.Broker, r *queues.Router, tenant string, s *queues.QueueSettings) []*queues.Queue {
	if !s.KeepKeys {
		routes, err := r.Route([]byte(s.DeadLetterExchange), []byte(s.DeadLetterKey), nil)
		if err != nil {
			return nil // the exchange is gone
		}
		return slices.Clone(routes.Queues)
	}
	if s.DeadLetterExchange == "" {
		return nil // the default exchange routes the dead letters back to their source queue
	}
	bindings, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		b.Metadata.BindingsFrom(tenant, s.DeadLetterExchange, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return nil
	}
	var all []*queues.Queue
	seen := map[*queues.Queue]bool{}
	for x := range bindings {
		if q := b.Queue(tenant, x.Destination); q != nil && !x.ToExchange && !seen[q] {
			seen[q], all = true, append(all, q)
		}
	}
	return all
}

// ParkingQueues returns the final dead-letter queues, where messages wait for an operator.
// Queues that have a dead-letter target themselves are omitted: they are steps of a retry loop.
// A queue that is its own target, as under a policy for all queues, is no such step.
func ParkingQueues(ctx context.Context, b *broker.Broker) (final []*queues.Queue) {
	for _, p := range waitingPlaces(ctx, b) {
		if !p.chained {
			final = append(final, p.queue)
		}
	}
	return final
}

// waitingPlace is a queue in which the dead letters of its sources can stay.
type waitingPlace struct {
	queue   *queues.Queue
	sources []*queues.Queue
	// chained is set if the queue has a dead-letter target itself, but no message TTL. A dead letter loses
	// its own TTL, so only a consumer moves it on from there.
	chained bool
}

// waitingPlaces returns ParkingQueues and the chained targets.
func waitingPlaces(ctx context.Context, b *broker.Broker) (all []waitingPlace) {
	for q, sources := range DeadLetterQueues(ctx, b) {
		s := q.Settings()
		if final := s == nil || !s.DeadLetter || slices.Contains(sources, q); final || s.MessageTTL < 0 {
			all = append(all, waitingPlace{q, sources, !final})
		}
	}
	return all
}

func isDeadLetter(r *record.Record) bool {
	_, is := r.Headers.Get(deadletter.HeaderDeaths)
	return is
}

// wasConsumed reports whether a consumer has ever settled a message of a queue. Unlike the queue's stats, its
// account, which may be nil, outlasts a restart.
func wasConsumed(a *removal.Account) bool {
	return a != nil && a.Acknowledged+a.Removed.Of(removal.Rejected)+a.Removed.Of(removal.DeliveryLimit) > 0
}

// failedLetters returns the test for the dead letters in a chained target. A message that has last expired in a queue
// that nobody consumes comes from a retry or delay queue, and is ordinary work, unless the target has never had a
// consumer either, although a message has waited there for Checkup.MaxLag.
func (p *waitingPlace) failedLetters(ctx context.Context, c *checkup) (func(*record.Record) bool, error) {
	parts := []*shard.Partition{p.queue.Partition()}
	for _, q := range p.sources {
		parts = append(parts, q.Partition())
	}
	all, err := c.accounts(ctx, parts, shard.CountsOnly)
	if err != nil {
		return nil, err
	}
	own := all[0].Queue
	unused := own != nil && !wasConsumed(own) && own.Removed.Of(removal.Unknown)+p.queue.Stats().Unacked == 0
	if unused && c.meter.OldestMessage(ctx, p.queue) >= c.MaxLag {
		return isDeadLetter, nil
	}
	consumed := map[string]bool{}
	for i, q := range p.sources {
		s := q.Stats()
		consumed[q.Name()] = s.Consumers+s.Delivered > 0 || wasConsumed(all[i+1].Queue)
	}
	return func(r *record.Record) bool {
		history, _ := deadletter.Deaths(r) // a malformed history is a client's own header
		return len(history) > 0 && (history[0].Reason != "expired" || consumed[history[0].Queue])
	}, nil
}

// count is countDeadLetters for a queue whose counts are current. A chained target that has consumers is a
// step of a retry loop, and counts as empty. unread is 0 if no source has ever dead-lettered a message.
func (p *waitingPlace) count(ctx context.Context, c *checkup) (n, unread int64, err error) {
	if s := p.queue.Stats(); s.Ready <= 0 || p.chained && s.Consumers > 0 {
		return 0, 0, nil
	}
	if err := Recount(ctx, p.sources); err != nil {
		return 0, 0, err
	}
	counts := isDeadLetter
	if p.chained {
		if counts, err = p.failedLetters(ctx, c); err != nil {
			return 0, 0, err
		}
	}
	n, unread, err = countDeadLetters(p.queue, counts)
	if !slices.ContainsFunc(p.sources, func(q *queues.Queue) bool { return q.Stats().Letters > 0 }) {
		unread = 0
	}
	return n, unread, err
}

// countDeadLetters reads at most the newest maxCountedRecords records of a queue, and stops
// after about maxCountedBytes.
const (
	maxCountedRecords = 10_000
	maxCountedBytes   = 16 << 20
)

// countDeadLetters returns how many of a queue's ready messages were dead-lettered; clients may
// also publish to a dead-letter target. Messages beyond the read limit are counted only if all
// the messages read were dead letters. Health does not depend on the bucket: if it would have to be
// read, all messages count. unread is the number of messages that were neither read nor counted.
func countDeadLetters(q *queues.Queue, counts func(*record.Record) bool) (n, unread int64, err error) {
	ready := q.Stats().Ready
	log, err := q.Partition().Log()
	if err != nil {
		return 0, 0, err
	}
	from := max(log.LastStable()-maxCountedRecords, 0)
	r := q.Browse(from)
	r.NoWait = true
	defer r.Close()
	var letters, records int64
	whole := false
	for bytes := 0; bytes < maxCountedBytes && records < maxCountedRecords; {
		more, err := r.Fill()
		if errors.Is(err, broker.ErrCold) || errors.Is(err, broker.ErrBucket) {
			return ready, 0, nil
		}
		if err != nil && !q.Deleted() {
			return 0, 0, err
		}
		if !more {
			whole = from <= log.LogStartOffset()
			break
		}
		bytes += r.Buffered()
		for rec := r.Take(); rec != nil; rec = r.Take() {
			if records++; counts(rec) {
				letters++
			}
		}
	}
	if letters == records && letters > 0 {
		return ready, 0, nil
	}
	if !whole { // otherwise the missing messages were consumed meanwhile
		unread = max(ready-records, 0)
	}
	return min(letters, ready), unread, nil
}

// missingTarget describes a queue's dead-letter target, such as "queue 'failed'", if it does not exist. Otherwise it
// returns "". The target of a mirror's copy does not count, since nothing is dead-lettered before the copy opens.
func missingTarget(b *broker.Broker, q *queues.Queue) string {
	s := q.Settings()
	if s == nil { // this node has no replica, and knows only the declaration
		s = new(q.OwnSettings())
	}
	switch {
	case !s.DeadLetter || q.IsMirror():
	case s.DeadLetterExchange != "":
		if b.Metadata.Exchange(q.Tenant(), s.DeadLetterExchange) == nil {
			return "exchange '" + s.DeadLetterExchange + "'"
		}
	case !s.KeepKeys && b.Metadata.TopicOf(q.Tenant(), s.DeadLetterKey) == nil:
		return "queue '" + s.DeadLetterKey + "'"
	}
	return ""
}

// fateOfDeadLetters says what happens to the dead letters of a queue whose target is missing.
func fateOfDeadLetters(q *queues.Queue) string {
	if q.OwnSettings().ReceiveLimit > 0 {
		return "messages are delivered again and again until you create it"
	}
	if q.AtLeastOnce() {
		return "dead letters wait in the queue until you create it"
	}
	return "dead letters are dropped until you create it"
}

// missingTargets returns a finding for each queue or topic whose dead-letter target does not exist. A non-empty name
// limits the result to the queue of that name.
func missingTargets(b *broker.Broker, name string) (found []finding) {
	for _, q := range deadLetterSources(b, name) {
		if target := missingTarget(b, q); target != "" && q.Partition().Number() == 0 {
			text := fmt.Sprintf("the dead-letter %s of %q in vhost %q does not exist: %s", target, q.Name(), q.Tenant(), fateOfDeadLetters(q))
			found = append(found, finding{stoppedFlow, math.MaxInt64, text})
		}
	}
	return found
}
