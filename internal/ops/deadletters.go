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
	"github.com/polylog-mq/polylog/internal/record"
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
func ParkingQueues(ctx context.Context, b *broker.Broker) []*queues.Queue {
	final, _ := waitingPlaces(ctx, b)
	return final
}

// waitingPlaces returns ParkingQueues, and the chained targets: those that have a dead-letter target
// themselves, but no message TTL. A dead letter loses its own TTL, so only a consumer moves it on from there.
func waitingPlaces(ctx context.Context, b *broker.Broker) (final, chained []*queues.Queue) {
	for q, sources := range DeadLetterQueues(ctx, b) {
		switch s := q.Settings(); {
		case s == nil || !s.DeadLetter || slices.Contains(sources, q):
			final = append(final, q)
		case s.MessageTTL < 0:
			chained = append(chained, q)
		}
	}
	return final, chained
}

func isDeadLetter(r *record.Record) bool {
	_, is := r.Headers.Get(deadletter.HeaderDeaths)
	return is
}

// isFailedLetter is isDeadLetter without the messages that have last expired. In a chained target those
// are ordinary work, which comes from a retry or delay queue.
func isFailedLetter(r *record.Record) bool {
	history, _ := deadletter.Deaths(r) // a malformed history is a client's own header
	return len(history) > 0 && history[0].Reason != "expired"
}

// countWaitingLetters is countDeadLetters for a result of waitingPlaces. A chained target that has
// consumers is a step of a retry loop, and counts as empty.
func countWaitingLetters(q *queues.Queue, chained bool) (n int64, partial bool, err error) {
	switch {
	case !chained:
		return countDeadLetters(q, isDeadLetter)
	case q.Stats().Consumers > 0:
		return 0, false, nil
	}
	return countDeadLetters(q, isFailedLetter)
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
// read, all messages count. partial is set if older messages were neither read nor counted.
func countDeadLetters(q *queues.Queue, counts func(*record.Record) bool) (n int64, partial bool, err error) {
	ready := q.Stats().Ready
	if ready <= 0 {
		return 0, false, nil
	}
	log, err := q.Partition().Log()
	if err != nil {
		return 0, false, err
	}
	r := q.Browse(max(log.LastStable()-maxCountedRecords, 0))
	r.NoWait = true
	defer r.Close()
	var letters, records int64
	for bytes := 0; bytes < maxCountedBytes && records < maxCountedRecords; {
		more, err := r.Fill()
		if errors.Is(err, broker.ErrCold) || errors.Is(err, broker.ErrBucket) {
			return ready, false, nil
		}
		if err != nil && !q.Deleted() {
			return 0, false, err
		}
		if !more {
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
		return ready, false, nil
	}
	return min(letters, ready), records < ready, nil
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
