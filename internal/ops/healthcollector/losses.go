package healthcollector

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/intents"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

func observeLosses(ctx context.Context, c *round) (string, error) {
	groups, err := c.groups()
	before := len(c.Losses)
	if err == nil {
		err = cmp.Or(c.kinesisLosses(ctx), c.removals(), c.multiLosses(ctx))
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		if g := &groups[i]; g.Kind == ops.Share {
			err = c.shareRemovals(ctx, g)
		} else {
			c.groupLosses(g)
		}
	}
	if err != nil {
		return "", fmt.Errorf("the losses are unknown: %w", err)
	}
	if _, sign := c.node.Meter().Rollback.Status(c.node.Meter().Now()); sign.Text != "" && c.Name == "" {
		c.addLoss(health.OffsetsReused, c.self, 0, "%s", sign.Text).At = sign.At
	}
	if hasTopic := c.subscriptionLosses(); c.Name != "" && len(groups) == 0 && len(c.Losses) == before && !hasTopic && !c.exists() {
		return "", notFoundf("there is no group or queue %q", c.Name)
	}
	return "none in the last hour", nil
}

// kinesisLosses adds the streams whose readers have skipped deleted records. Their counters expire by themselves.
func (c *round) kinesisLosses(ctx context.Context) error {
	missed, err := kinesis.MissedRecords(ctx, c.broker)
	for s, n := range missed {
		if c.selects(s.Name) {
			l := c.addLoss(health.MessagesLost, health.Object{Kind: health.Stream, Vhost: s.Tenant, Name: s.Name}, n,
				"a Kinesis reader of %q in vhost %q has missed at least %d (deleted before they were read)", s.Name, s.Tenant, n)
			l.Cause, l.Ongoing = health.Retention, true
		}
	}
	return err
}

// subscriptionLosses adds the losses of SNS topics, and reports whether the request selects any such topic.
func (c *round) subscriptionLosses() (found bool) {
	for vhost := range c.broker.Metadata.Tenants() {
		for _, t := range c.broker.SNS.Topics(vhost) {
			found = found || c.selects(t.Name)
			c.topicLosses(vhost, t)
		}
	}
	return found
}

// topicLosses adds each subscription that drops its messages, once its topic has lost one. A request for a queue
// selects the topics that it subscribes to.
func (c *round) topicLosses(vhost string, t *sns.Topic) {
	counts := c.broker.Metadata.Unroutable(vhost, t.Name)
	undelivered := health.Unrouted(&counts, health.MessagesLost)
	n := undelivered + health.Unrouted(&counts, health.KeyUnroutable) // AMQP counts as dropped what reaches no queue at all
	if n == 0 && counts.OvertakenAt == 0 {
		return
	}
	subscriptions := slices.DeleteFunc(c.broker.SNS.Subscriptions(t), func(s sns.Subscription) bool {
		return !c.selects(t.Name) && s.Queue != c.Name
	})
	if !c.selects(t.Name) && len(subscriptions) == 0 {
		return
	}
	o, dropping := exchangeObject(vhost, t.Name), false
	if at := ops.TimeOf(record.LogTime(counts.OvertakenAt)); !at.IsZero() {
		c.addLoss(health.OrderBroken, o, 0, "the queues of the SNS topic %q in vhost %q may differ in their order "+
			"(at %s a message arrived after a later one of its group; the log names the queue)", t.Name, vhost, at.UTC().Format(time.RFC3339)).At = at
	}
	add := func(n int64, why string) *health.Loss {
		l := c.addLoss(health.MessagesLost, o, n, "the SNS topic %q in vhost %q has dropped %d (%s)", t.Name, vhost, n, why)
		l.Cause = health.NoQueue
		return l
	}
	for i := range subscriptions {
		if problem, lost := c.broker.SNS.SubscriptionProblem(&subscriptions[i]); lost && n > 0 {
			dropping, add(n, fmt.Sprintf("in the subscription of %q, %s", subscriptions[i].Queue, problem)).Ongoing = true, true
		}
	}
	if !dropping && counts.UndeliveredAt != 0 {
		add(undelivered, "while a subscription had no queue").At = time.UnixMilli(counts.UndeliveredAt)
	}
}

// multiLosses adds the marks of Redis transactions that may have been left incomplete, or were not isolated. They
// belong to no group or queue, and expire by themselves.
func (c *round) multiLosses(ctx context.Context) error {
	if c.Name != "" {
		return nil
	}
	keys, keysErr := broker.AwaitValueContext(ctx, c.broker.Items.InterruptedMoves)
	moves := map[string]int64{}
	for _, key := range keys {
		moves[key]++
	}
	for key, n := range moves {
		const text = "the Redis key %q may have lost %d (a MULTI was interrupted between a removal and a later write)"
		c.addLoss(health.MultiInterrupted, health.WholeCluster, n, text, key, n).Ongoing = true
	}
	splits, splitsErr := broker.AwaitValueContext(ctx, c.broker.Items.InterruptedSplits)
	for _, s := range splits {
		const text = "a Redis MULTI that got no reply from node %s at %s may have run only in part (it was interrupted between its commits)"
		c.addLoss(health.MultiInterrupted, health.WholeCluster, 0, text, s.Node, ops.TimeOf(s.At).UTC().Format(time.RFC3339)).Ongoing = true
	}
	overlaps, err := broker.AwaitValueContext(ctx, c.broker.Items.Overlaps)
	var pairs []string
	var latest record.LogTime
	for _, o := range overlaps {
		pairs, latest = append(pairs, fmt.Sprintf("%d and %d", uint64(o.First), uint64(o.Second))), max(latest, o.Minute)
	}
	slices.Sort(pairs)
	if len(pairs) > 0 {
		const text = "Redis transactions were not isolated between nodes %s, which had no connection, last at %s UTC " +
			"(if their clients share keys, writes may be lost or repeated: check those keys and the network)"
		c.addLoss(health.MultiNotIsolated, health.WholeCluster, 0, text,
			strings.Join(slices.Compact(pairs), ", "), ops.TimeOf(latest).UTC().Format("15:04")).Ongoing = true
	}
	return cmp.Or(keysErr, splitsErr, err, c.unfinishedMultis(ctx))
}

// unfinishedMultis adds the interrupted Redis transactions whose remaining writes wait, or were left out.
func (c *round) unfinishedMultis(ctx context.Context) error {
	skipped, skippedErr := broker.AwaitValueContext(ctx, c.broker.Items.SkippedSteps)
	for _, s := range skipped {
		const text = "an interrupted Redis MULTI was finished without its write to the key %q at %s (its user's rights or the key had changed)"
		c.addLoss(health.MultiInterrupted, health.WholeCluster, 1, text, s.Key, ops.TimeOf(s.At).UTC().Format(time.RFC3339)).Ongoing = true
	}
	now := c.node.Meter().Now()
	open, err := broker.AwaitValueContext(ctx, c.broker.Intents.List)
	open = slices.DeleteFunc(open, func(o intent.Open) bool { return now.Sub(ops.TimeOf(o.Progressed)) < intents.StallTime })
	if len(open) > 0 {
		oldest := slices.MinFunc(open, func(a, b intent.Open) int { return cmp.Compare(a.Progressed, b.Progressed) })
		const text = "stalled Redis transactions: %d; one of node %d last wrote at %s"
		c.addLoss(health.MultiDelayed, health.WholeCluster, int64(len(open)), text, len(open),
			uint64(oldest.Node), ops.TimeOf(oldest.Progressed).UTC().Format(time.RFC3339)).Ongoing = true
	}
	return cmp.Or(skippedErr, err)
}
