package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// LossWarningTime is how long a loss is reported after it has ended.
const LossWarningTime = time.Hour

// checkLosses warns of groups that are missing records, and of the missed records and undeliverable dead
// letters of the last LossWarningTime. A deleted backlog may be no loss, so it keeps the rank of the lag that it was.
func checkLosses(ctx context.Context, c *checkup) report {
	groups, err := c.groups()
	if err != nil {
		return reportWarning("the losses are unknown: %v", err)
	}
	skipped, err := c.kinesisLosses(ctx)
	if err != nil {
		return reportWarning("the losses are unknown: %v", err)
	}
	undelivered := slices.Concat(c.subscriptionLosses(), skipped, c.rollbackLosses())
	if c.Name != "" && len(groups)+len(undelivered) == 0 && !c.hasQueue() && !c.hasSNSTopic() {
		return reportWarning("there is no group or queue %q", c.Name)
	}
	found, err := c.queueLosses(ctx)
	if err == nil {
		found, err = c.appendMoveLosses(ctx, found)
	}
	if err == nil {
		found, err = c.appendWorkerLosses(ctx, found)
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		if g := &groups[i]; g.Kind == Share {
			found, err = c.appendShareLosses(ctx, found, g)
		} else if g.MissedRecently(c.meter.Now()) {
			found = append(found, missedFinding(g, g.Missed))
		} else if n := g.DeletedBacklog; g.BacklogDeletedRecently(c.meter.Now()) {
			text := fmt.Sprintf("%q has missed %d unless it starts at the end (deleted before its first commit)", g.GroupID, n)
			found = append(found, finding{lagging, n, text})
		}
	}
	if err != nil {
		return reportWarning("the losses are unknown: %v", err)
	}
	return reportFindings(append(found, undelivered...), "none in the last hour")
}

func missedFinding(g *Group, n int64) finding {
	return finding{loss, n, fmt.Sprintf("%q has missed %d (%s)", g.GroupID, n, g.MissedReason())}
}

func undeliverableFinding(source string, a *removal.Account) finding {
	n := a.Removed.With(removal.Undeliverable)
	return finding{loss, n, fmt.Sprintf("%s has dropped %d (dead letters without a target)", source, n)}
}

// recent reports whether a log time, which may be 0, lies within LossWarningTime.
func (c *checkup) recent(at record.LogTime) bool {
	return c.meter.Now().Sub(timeOf(at)) < LossWarningTime
}

func (c *checkup) accounts(ctx context.Context, parts []*shard.Partition, d shard.Detail) ([]shard.Accounts, error) {
	return broker.AwaitValueContext(ctx, func(done func([]shard.Accounts, error)) { c.node.Broker().Accounts(parts, d, shard.Recent, done) })
}

// queueLosses returns a finding for each queue with a dead-letter target that has recently dropped dead letters.
func (c *checkup) queueLosses(ctx context.Context) (found []finding, _ error) {
	sources := deadLetterSources(c.node.Broker(), c.Name)
	var parts []*shard.Partition
	for _, q := range sources {
		parts = append(parts, q.Partition())
	}
	all, err := c.accounts(ctx, parts, shard.CountsOnly)
	if err != nil {
		return nil, err
	}
	for i, q := range sources {
		if a := all[i].Queue; a != nil && c.recent(a.UndeliverableAt) {
			found = append(found, undeliverableFinding(fmt.Sprintf("%q in vhost %q", q.Name(), q.Tenant()), a))
		}
	}
	return found, nil
}

// missedRecently reports whether retention has recently deleted messages that an account still held.
func (c *checkup) missedRecently(a *removal.Account) bool {
	return slices.ContainsFunc(a.History.Ranges, func(r removal.Range) bool { return r.Reason == removal.Retention && c.recent(r.Until) })
}

// appendShareLosses appends a share group's recent losses.
func (c *checkup) appendShareLosses(ctx context.Context, found []finding, g *Group) ([]finding, error) {
	var parts []*shard.Partition
	for i := range g.Positions {
		parts = append(parts, g.Positions[i].Log)
	}
	all, err := c.accounts(ctx, parts, shard.WithHistory)
	if err != nil {
		return nil, err
	}
	var sum removal.Account
	missed := false
	for _, partition := range all {
		if i := slices.IndexFunc(partition.Shares, func(s shard.ShareAccount) bool { return s.Group == g.Name }); i >= 0 {
			a := &partition.Shares[i].Account
			sum.Add(a)
			missed = missed || c.missedRecently(a)
		}
	}
	if missed {
		found = append(found, missedFinding(g, sum.Removed.Of(removal.Retention)))
	}
	if c.recent(sum.UndeliverableAt) {
		found = append(found, undeliverableFinding(fmt.Sprintf("share group %q", g.Name), &sum))
	}
	return found, nil
}
