package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// This file finds the losses of the consumers that have neither a group nor a declared queue.

// kinesisLosses returns a finding for each stream whose readers at this node have recently skipped deleted records.
func (c *checkup) kinesisLosses() (found []finding) {
	for _, p := range c.node.Protocols() {
		readers, ok := p.Clients.(KinesisReaders)
		if !ok {
			continue
		}
		for s, n := range readers.MissedRecords() {
			if c.Name == "" || c.Name == s.Name {
				found = append(found, finding{loss, n, fmt.Sprintf("a Kinesis reader of %q in vhost %q has missed at least %d (deleted before they were read)", s.Name, s.Tenant, n)})
			}
		}
	}
	return found
}

// appendWorkerLosses appends a finding for each topic whose retention or trim has recently passed the clients that
// consume it as a queue.
func (c *checkup) appendWorkerLosses(ctx context.Context, found []finding) ([]finding, error) {
	topics, err := c.topicsWithQueueRemovals(ctx)
	for i := 0; i < len(topics) && err == nil; i++ {
		var n int64
		t := topics[i]
		if n, err = c.missedByWorkers(ctx, t); n > 0 {
			found = append(found, finding{loss, n, fmt.Sprintf("the workers of topic %q in vhost %q have missed %d (deleted before acknowledgement)", t.Name, t.Tenant, n)})
		}
	}
	return found, err
}

// topicsWithQueueRemovals returns the topics that are consumed as queues, and have lost messages at any time.
func (c *checkup) topicsWithQueueRemovals(ctx context.Context) (topics []*shard.Topic, _ error) {
	b := c.node.Broker()
	var parts []*shard.Partition
	var owners []*shard.Topic
	for tenant := range b.Metadata.Tenants() {
		for t := range b.Metadata.TopicsOf(tenant) {
			if t.Definition != nil || c.Name != "" && c.Name != t.Name {
				continue
			}
			for _, p := range t.Partitions { // only its leader knows whether a remote partition is consumed
				if b.Remote(p.Shard()) && !c.silent().Hides(p) || !b.Remote(p.Shard()) && ConsumedAsQueue(b.QueueOf(p)) {
					parts, owners = append(parts, p), append(owners, t)
				}
			}
		}
	}
	all, err := c.accounts(ctx, parts, shard.CountsOnly)
	for i, a := range all {
		if a.Queue != nil && a.Queue.Removed.Of(removal.Retention)+a.Queue.Removed.Of(removal.Deleted) > 0 {
			topics = append(topics, owners[i])
		}
	}
	return slices.Compact(topics), err
}

// missedByWorkers returns how many messages retention and trims have taken from a topic's workers, or 0 if that was
// not recent. While no worker is connected or holds a message, only the start of a loss counts: a topic that was
// consumed only once would otherwise warn permanently, and there is no group to delete.
func (c *checkup) missedByWorkers(ctx context.Context, t *shard.Topic) (n int64, _ error) {
	consumed := slices.DeleteFunc(c.node.Broker().QueuesOf(t.Tenant, t.Name), func(q *queues.Queue) bool { return c.silent().Hides(q.Partition()) })
	if err := Recount(ctx, consumed); err != nil {
		return 0, err
	}
	inUse := slices.ContainsFunc(consumed, func(q *queues.Queue) bool { s := q.Stats(); return s.Consumers > 0 || s.Unacked > 0 })
	parts := make([]*shard.Partition, len(consumed))
	for i, q := range consumed {
		parts[i] = q.Partition()
	}
	all, err := c.accounts(ctx, parts, shard.WithHistory)
	recently := false
	for _, a := range all {
		if a.Queue == nil {
			continue
		}
		n += a.Queue.Removed.Of(removal.Retention)
		for _, r := range a.Queue.History.Ranges {
			if trimmed(&a, r) {
				n += r.Len()
			} else if r.Reason != removal.Retention {
				continue
			}
			recently = recently || c.recent(r.Since) || inUse && c.recent(r.Until)
		}
	}
	if !recently {
		return 0, err
	}
	return n, err
}

// trimmed reports whether a trim of the log has removed a range of its queue. The queue has the same reason for messages
// that an operator has deleted from it one by one, but then the log still had them.
func trimmed(a *shard.Accounts, r removal.Range) bool {
	if r.Reason != removal.Deleted || a.Log == nil {
		return false
	}
	cut, found := a.Log.History.Find(r.Last)
	return found && cut.Reason == removal.Request && cut.Since <= r.Until
}
