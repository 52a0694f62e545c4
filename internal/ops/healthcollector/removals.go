package healthcollector

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// This file passes the accounts to the judge. It selects no reason, because health.Rulings decides what each means.

// reported tells whether a count can lead to a finding.
func reported(c removal.Count) bool {
	r := health.RulingOf(c.Reason, c.Outcome)
	return r != nil && r.Verdict != health.NoLoss
}

// addRemovals adds the accounts of the selected queues, and of the workers of topics.
func (c *round) addRemovals(ctx context.Context) error {
	all, err := c.selectedQueues()
	for i := range all {
		q := &all[i]
		r := health.Removals{Object: q.object, Use: q.use}
		for j := range q.parts {
			p := &q.parts[j]
			r.Acknowledged, r.Counts = r.Acknowledged+p.account.Acknowledged, append(r.Counts, p.removed()...)
			r.Connected = r.Connected || p.stats.Consumers+p.stats.Unacked > 0
			r.Busy = r.Busy || p.account.Held > 0 && p.stats.Unacked > 0 && p.stats.Ready > 0
		}
		if len(r.Counts) > 0 || r.Busy {
			r.Intent = c.intentOf(ctx, q, r.Counts)
			c.Removals = append(c.Removals, r)
		}
	}
	return err
}

// intentOf looks at the policies only if they can excuse a count, since that waits for the metadata group's loop.
func (c *round) intentOf(ctx context.Context, q *consumed, counts []health.Removed) (intent health.Intent) {
	first := q.parts[0].queue
	if isTemporary(first.Topic()) {
		intent = health.Temporary
	}
	needsPolicy := func(x health.Removed) bool {
		excuses := health.RulingOf(x.Reason, x.Outcome).Excuses
		return excuses&health.DropsHead != 0 && excuses&intent == 0
	}
	if slices.ContainsFunc(counts, needsPolicy) && ops.AsksForDropHead(ctx, c.broker, first) {
		intent |= health.DropsHead
	}
	return intent
}

// isTemporary reports whether a queue, which may be nil, ends with its client or belongs to one subscriber.
func isTemporary(t *shard.Topic) bool {
	return t != nil && t.Definition != nil && (t.Definition.Exclusive || t.Definition.AutoDelete || ops.IsSubscription(t.Name))
}

// datedCounts returns the reported counts of an account that has its history.
func datedCounts(a *removal.Account) (all []health.Removed) {
	for _, x := range a.Removed {
		if !reported(x) {
			continue
		}
		var at record.LogTime
		if x.Outcome == removal.Undeliverable {
			at = a.UndeliverableAt
		}
		for _, r := range a.History.Ranges {
			if r.Reason == x.Reason && r.Outcome == x.Outcome {
				at = max(at, r.Until)
			}
		}
		all = append(all, health.Removed{Count: x, At: ops.TimeOf(at)})
	}
	return all
}

// removed returns a partition's reported counts. A topic's workers have one reason for the messages that an operator has
// deleted one by one and for those that a trim has taken. Only the history of the log tells them apart.
func (p *part) removed() []health.Removed {
	all := datedCounts(p.account)
	if p.log == nil {
		return all
	}
	all = slices.DeleteFunc(all, func(x health.Removed) bool { return x.Reason == removal.Deleted })
	for _, r := range p.account.History.Ranges {
		if r.Reason != removal.Deleted {
			continue
		}
		if cut, found := p.log.History.Find(r.Last); found && cut.Reason == removal.Request && cut.Since <= r.Until {
			r.Reason = removal.Retention
		}
		all = append(all, health.Removed{Count: removal.Count{Reason: r.Reason, Messages: r.Len()}, At: ops.TimeOf(r.Until)})
	}
	return all
}

// shareRemovals adds the account of a share group.
func (c *round) shareRemovals(ctx context.Context, g *ops.Group) error {
	var parts []*shard.Partition
	for i := range g.Positions {
		parts = append(parts, g.Positions[i].Log)
	}
	all, err := c.accounts(ctx, parts, shard.WithHistory)
	if err != nil {
		return err
	}
	r := health.Removals{Object: groupObject(g.GroupID)}
	for _, partition := range all {
		if i := slices.IndexFunc(partition.Shares, func(s shard.ShareAccount) bool { return s.Group == g.Name }); i >= 0 {
			a := &partition.Shares[i].Account
			r.Acknowledged, r.Counts = r.Acknowledged+a.Acknowledged, append(r.Counts, datedCounts(a)...)
		}
	}
	if len(r.Counts) > 0 {
		c.Removals = append(c.Removals, r)
	}
	return nil
}

// addDeletions adds the queues that went to the trash with messages, and lists the logs whose backlog is not gone
// unnoticed. It omits the queues of silent shards.
func (c *round) addDeletions(ctx context.Context) error {
	logs := map[record.TopicID]bool{}
	for tenant := range c.broker.Metadata.Tenants() {
		for t := range c.broker.Metadata.TopicsOf(tenant) {
			logs[t.ID] = true
		}
	}
	var trashed []*shard.Topic
	var parts []*shard.Partition
	for _, t := range c.broker.Metadata.Trash() {
		if t.IsLog() {
			continue
		}
		logs[t.ID] = true
		if c.selects(t.Name) && c.node.Meter().Now().Sub(ops.TimeOf(t.Trash.At)) < health.NoteTime && !c.silent().Hides(t.Partitions[0]) {
			trashed, parts = append(trashed, t), append(parts, t.Partitions[0])
		}
	}
	if c.Name == "" {
		c.Logs = logs
	}
	accounts, err := c.accounts(ctx, parts, shard.CountsOnly)
	for i, a := range accounts {
		if t := trashed[i]; a.Queue != nil && a.Queue.Held > 0 {
			c.Deletions = append(c.Deletions, health.Deletion{Object: topicObject(t), Messages: a.Queue.Held, At: ops.TimeOf(t.Trash.At)})
		}
	}
	return err
}

// watchedLog returns the value of health.Reader.Log for a partition. A temporary queue is meant to end with its messages.
func watchedLog(p *shard.Partition) record.TopicID {
	if t := p.Topic(); t != nil && !isTemporary(t) {
		return t.ID
	}
	return 0
}
