package healthcollector

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

func observeDeadLetters(ctx context.Context, c *round) (string, error) {
	if err := c.silent().Err(); err != nil {
		return "", fmt.Errorf("the number of dead letters is unknown: %w", err)
	}
	before := len(c.Conditions)
	if err := c.deadLetterSources(ctx); err != nil {
		return "", fmt.Errorf("checking dead letters: %w", err)
	}
	shares, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) {
		c.broker.ShareGroups.SurveyShares(c.Name, done)
	})
	if err != nil {
		return "", fmt.Errorf("checking share groups: %w", err)
	}
	targets, err := c.targets()
	if err != nil {
		return "", fmt.Errorf("counting dead letters: %w", err)
	}
	var total int64
	archived := map[string]int64{}
	for _, s := range shares {
		archived[s.Group] += s.Archived
	}
	for group, n := range archived {
		total, c.DeadLetters = total+n, append(c.DeadLetters, health.DeadLetters{Object: shareObject(group), Failed: n})
	}
	// A chained target without dead letters may be a work queue, whose own target the caller has meant.
	exists := len(shares) > 0 || len(c.Conditions) > before
	for i := range targets {
		t := &targets[i]
		total, exists, c.DeadLetters = total+t.Failed, exists || !t.chained || t.Failed+t.Unread > 0, append(c.DeadLetters, t.DeadLetters)
	}
	if c.Name != "" && !exists {
		return "", notFoundf("there is no dead-letter queue %q, and no share group of that name", c.Name)
	}
	return fmt.Sprintf("%d waiting", total), nil
}

// deadLetterSources adds the queues and share groups whose dead-letter target is missing or refuses them. They rank
// first, because their messages appear in no dead-letter queue.
func (c *round) deadLetterSources(ctx context.Context) error {
	refused := func(o health.Object, source string, waiting int64, reason error) {
		c.add(health.DeadLettersRefused, o, "dead letters stay in %s: %d waiting (%v)", source, waiting, reason).Amount = waiting
	}
	all, err := c.selectedQueues()
	if err != nil {
		return err
	}
	for i := range all {
		o, first := all[i].object, all[i].parts[0].queue
		if s := first.Settings(); s == nil || !s.DeadLetter {
			continue
		}
		if target := ops.MissingTarget(c.broker, first); target != "" {
			c.add(health.DeadLetterTargetMissing, o, "the dead-letter %s of %q in vhost %q does not exist: %s",
				target, o.Name, o.Vhost, ops.FateOfDeadLetters(first))
		}
		for _, p := range all[i].parts {
			if p.stats.DeadLettering == 0 {
				continue
			}
			r, err := broker.AwaitValueContext(ctx, p.queue.DeadLetterRefusal)
			if err != nil {
				return err
			}
			if r.Reason != nil {
				refused(o, fmt.Sprintf("queue %q", o.Name), r.Waiting, r.Reason)
			}
		}
	}
	shares, err := broker.AwaitValueContext(ctx, c.broker.ShareGroups.ShareRefusals)
	for _, r := range shares {
		if c.selects(r.Group) {
			refused(shareObject(r.Group), fmt.Sprintf("share group %q on %q", r.Group, r.Topic), r.Waiting, r.Reason)
		}
	}
	return err
}

// target is a queue or partition that dead letters go to.
type target struct {
	health.DeadLetters
	queue *queues.Queue
	// chained is set if it has a dead-letter target other than itself.
	chained bool
}

func isChained(target *queues.Queue, sources []*queues.Queue) bool {
	s := target.Settings()
	return s != nil && s.DeadLetter && !slices.Contains(sources, target)
}

// retries reports whether a target's message TTL passes its dead letters on. A dead letter loses its own TTL.
func retries(target *queues.Queue, sources []*queues.Queue) bool {
	s := target.Settings()
	return s != nil && s.MessageTTL >= 0 && isChained(target, sources)
}

// retrying returns how many messages wait in the retry queues of each source.
func (c *round) retrying() map[*queues.Queue]int64 {
	waiting := map[*queues.Queue]int64{}
	for target, sources := range c.sources() {
		if retries(target, sources) {
			for _, q := range sources {
				waiting[q] += target.Stats().Ready
			}
		}
	}
	return waiting
}

// surveyTargets returns the targets that the request selects.
func (c *round) surveyTargets(ctx context.Context) (all []target, _ error) {
	s, err := c.queues()
	if err != nil {
		return nil, err
	}
	sourcesOf := c.sources()
	if len(sourcesOf) == 0 {
		return nil, nil
	}
	surveyed := make(map[*queues.Queue]*consumed, len(s.all))
	for i := range s.all {
		surveyed[s.all[i].parts[0].queue] = &s.all[i]
	}
	var unsurveyed []*queues.Queue
	for q, sources := range sourcesOf {
		t := q.Topic()
		if t == nil || !c.selects(t.Name) || c.silent().Hides(q.Partition()) {
			continue
		}
		x := target{queue: q, chained: isChained(q, sources)}
		x.Object, x.Retries = topicObject(t), retries(q, sources)
		all = append(all, x)
		if surveyed[q] == nil {
			unsurveyed = append(unsurveyed, q)
		}
	}
	if err := ops.Recount(ctx, unsurveyed); err != nil {
		return nil, err
	}
	for i := range all {
		t := &all[i]
		stats := t.queue.Stats()
		t.Consumers = stats.Consumers
		if stats.Ready <= 0 || !t.Parks() {
			continue
		}
		var sources []*consumed
		for _, q := range sourcesOf[t.queue] {
			if surveyed[q] != nil {
				sources = append(sources, surveyed[q])
			}
		}
		if err := c.countFailed(t, stats, sources); err != nil {
			return nil, err
		}
		if err := c.findLatest(ctx, t, sources); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// failureReasons has the values of health.Failure.Reason.
var failureReasons = map[removal.Reason]string{
	removal.Rejected:      "was rejected",
	removal.DeliveryLimit: "reached the delivery limit",
	removal.Expired:       "expired",
	removal.MaxLength:     "exceeded the max length",
}

// findLatest sets Latest from the histories of the sources that countFailed has named.
func (c *round) findLatest(ctx context.Context, t *target, sources []*consumed) error {
	if t.Failed == 0 {
		return nil
	}
	sources = slices.DeleteFunc(sources, func(q *consumed) bool { return !slices.Contains(t.Sources, q.object.Name) })
	parts := make([]*shard.Partition, len(sources))
	for i, q := range sources {
		parts[i] = q.parts[0].queue.Partition()
	}
	accounts, err := c.accounts(ctx, parts, shard.WithHistory)
	for i, a := range accounts {
		for _, r := range cmp.Or(a.Queue, &noAccount).History.Ranges {
			why, at := failureReasons[r.Reason], ops.TimeOf(r.Until)
			delayed := r.Reason == removal.Expired && !sources[i].use.Consumed
			if why != "" && !delayed && r.Outcome == removal.DeadLettered && r.Target == t.queue.ID() && !at.Before(t.Latest.At) {
				t.Latest = health.Failure{Source: sources[i].object.Name, Reason: why, At: at}
			}
		}
	}
	return err
}

// countFailed sets Failed, Unread and Sources.
func (c *round) countFailed(t *target, stats queues.QueueStats, sources []*consumed) error {
	delays, state := map[string]bool{}, letterState{left: stats.Published - stats.Ready}
	var delayed int64
	for _, q := range sources {
		n, waited := ops.DeadLettered(q.parts[0].account, q.use)
		delayed += waited
		state.failures += n
		if n > 0 {
			t.Sources = append(t.Sources, q.object.Name)
		}
		delays[q.object.Name] = !q.use.Consumed
	}
	if state.failures == 0 && delayed > 0 { // a work queue behind delay queues
		return nil
	}
	count, known := c.counted[t.queue.ID()]
	if known && count.holds(state) {
		count = count.grownTo(stats.Ready, state)
	} else {
		failed := func(r *record.Record) bool {
			history, err := deadletter.Deaths(r)
			if err != nil || len(history) == 0 { // a malformed history is a client's own header
				return false
			}
			return history[0].Reason != "expired" || !delays[history[0].Queue]
		}
		var err error
		if count, err = countDeadLetters(t.queue, stats.Ready, failed); err != nil {
			return err
		}
		count.letterState = state
	}
	c.counts[t.queue.ID()], t.Failed = count, count.failed
	if state.failures > 0 {
		t.Unread = count.unread
	}
	return nil
}
