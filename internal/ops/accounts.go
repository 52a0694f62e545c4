package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// AwaitAccounts returns the accounts of partitions, in their order; see broker.Broker.Accounts.
func AwaitAccounts(ctx context.Context, b *broker.Broker, parts []*shard.Partition, d shard.Detail) ([]shard.Accounts, error) {
	return broker.AwaitValueContext(ctx, func(done func([]shard.Accounts, error)) { b.Accounts(parts, d, shard.Recent, done) })
}

// account sums the accounts that choose takes from some partitions, which the caller has authorized. It returns
// nil if any of them is unknown, because a partial sum would look like lost messages.
func (o *Operator) account(ctx context.Context, parts []*shard.Partition, choose func(*shard.Accounts) *removal.Account) *apitypes.Account {
	ctx, cancel := o.broker.WithTimeout(ctx, RefreshTimeout)
	defer cancel()
	all, err := AwaitAccounts(ctx, o.broker, parts, shard.WithHistory)
	if err != nil || len(parts) == 0 {
		return nil
	}
	var sum removal.Account
	var recent []partitionRemoval
	for i, p := range parts {
		a := choose(&all[i])
		if a == nil {
			return nil
		}
		sum.Add(a)
		for _, r := range slices.Backward(a.History.Ranges) {
			recent = append(recent, partitionRemoval{p, r})
		}
	}
	out := &apitypes.Account{Received: sum.Received, Held: sum.Held, Acknowledged: sum.Acknowledged, Removed: []apitypes.Removed{}}
	for _, c := range sum.Removed {
		out.Removed = append(out.Removed, apitypes.Removed{Reason: c.Reason.String(), Outcome: c.Outcome.String(), Messages: c.Messages})
	}
	slices.SortStableFunc(recent, func(a, b partitionRemoval) int { return cmp.Compare(b.Until, a.Until) })
	for _, r := range recent[:min(len(recent), removal.MaxRanges)] {
		out.Recent = append(out.Recent, o.DescribeRemoval(r.from, r.Range))
	}
	return out
}

type partitionRemoval struct {
	from *shard.Partition
	removal.Range
}

// DescribeRemoval returns a partition's removed range in the form of the API. It names the range's target only if the
// principal may describe that.
func (o *Operator) DescribeRemoval(from *shard.Partition, r removal.Range) apitypes.Removal {
	out := apitypes.Removal{
		Removed:   apitypes.Removed{Reason: r.Reason.String(), Outcome: r.Outcome.String(), Messages: r.Len()},
		Partition: from.Number(), First: int64(r.First), Last: int64(r.Last),
		Since: time.UnixMilli(int64(r.Since)).UTC(), Until: time.UnixMilli(int64(r.Until)).UTC(),
	}
	if t := from.Topic(); t != nil {
		out.Topic = t.Name
	}
	t := o.broker.TopicOfPartition(r.Target)
	if t != nil && t.Tenant == o.Tenant && o.Authorize(access.Describe, access.Topic, t.Name) == nil {
		out.Target = t.Name
	}
	return out
}

// queueAccount returns the account of a queue. That of a stream, or of a topic that was never consumed as a
// queue, counts offsets.
func (o *Operator) queueAccount(ctx context.Context, q *queues.Queue) *apitypes.Account {
	return o.account(ctx, []*shard.Partition{q.Partition()}, func(a *shard.Accounts) *removal.Account { return cmp.Or(a.Queue, a.Log) })
}

// UncheckedTopicAccount returns the account of a topic's or stream's offsets. The caller has checked the permission.
func (o *Operator) UncheckedTopicAccount(ctx context.Context, t *shard.Topic) *apitypes.Account {
	return o.account(ctx, t.Partitions, func(a *shard.Accounts) *removal.Account { return cmp.Or(a.Log, a.Queue) })
}

// TopicAccount returns the account of a topic, or nil if it is unknown. It needs the right to describe the topic.
func (o *Operator) TopicAccount(ctx context.Context, t *shard.Topic) *apitypes.Account {
	if o.Authorize(access.Describe, access.Topic, t.Name) != nil {
		return nil
	}
	return o.UncheckedTopicAccount(ctx, t)
}

// GroupAccount returns the account of a share group, or nil for another kind. g must be the part that the
// principal may see, as Group and VisiblePart return it.
func (o *Operator) GroupAccount(ctx context.Context, g *Group) *apitypes.Account {
	if g.Kind != Share {
		return nil
	}
	var parts []*shard.Partition
	for _, p := range g.Positions {
		parts = append(parts, p.Log)
	}
	return o.account(ctx, parts, func(a *shard.Accounts) *removal.Account {
		if i := slices.IndexFunc(a.Shares, func(s shard.ShareAccount) bool { return s.Group == g.Name }); i >= 0 {
			return &a.Shares[i].Account
		}
		return &removal.Account{} // a member is assigned the partition, and has not read it yet
	})
}

// stuckDeadLetters says why a queue's dead letters wait, or returns "" if they do not.
func (o *Operator) stuckDeadLetters(ctx context.Context, q *queues.Queue) string {
	if q.Stats().DeadLettering == 0 {
		return ""
	}
	ctx, cancel := o.broker.WithTimeout(ctx, RecountTime)
	defer cancel()
	r, err := broker.AwaitValueContext(ctx, q.DeadLetterRefusal)
	if err != nil || r.Reason == nil {
		return ""
	}
	return "the oldest dead letter stays in the queue: " + r.Reason.Error()
}

// invalidStrategy returns a warning if a policy names an unknown dead-letter strategy.
func invalidStrategy(p *metadata.Policy) []string {
	const key = "dead-letter-strategy"
	_, named := p.Definition.Lookup(key)
	if strategy := p.Definition.Text(key); !named || strategy == "at-most-once" || strategy == "at-least-once" {
		return nil
	}
	return []string{fmt.Sprintf("the policy '%s' has no valid %s: use at-least-once or at-most-once", p.Name, key)}
}
