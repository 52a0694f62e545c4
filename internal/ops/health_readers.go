package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// This file finds the losses of the consumers that have neither a group nor a declared queue.

// kinesisLosses returns a finding for each stream whose readers have recently skipped deleted records.
func (c *checkup) kinesisLosses(ctx context.Context) (found []finding, _ error) {
	missed, err := kinesis.MissedRecords(ctx, c.node.Broker())
	for s, n := range missed {
		if c.Name == "" || c.Name == s.Name {
			found = append(found, finding{loss, n, fmt.Sprintf("a Kinesis reader of %q in vhost %q has missed at least %d (deleted before they were read)", s.Name, s.Tenant, n)})
		}
	}
	return found, err
}

// appendWorkerLosses appends a finding for each topic whose retention or trim has recently passed the clients that
// consume it as a queue.
func (c *checkup) appendWorkerLosses(ctx context.Context, found []finding) ([]finding, error) {
	topics, err := c.topicsWithQueueRemovals(ctx)
	for i := 0; i < len(topics) && err == nil; i++ {
		found, err = c.appendWorkerLoss(ctx, found, topics[i])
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

// appendWorkerLoss is appendWorkerLosses for one topic.
func (c *checkup) appendWorkerLoss(ctx context.Context, found []finding, t *shard.Topic) ([]finding, error) {
	consumed := slices.DeleteFunc(c.node.Broker().QueuesOf(t.Tenant, t.Name), func(q *queues.Queue) bool { return c.silent().Hides(q.Partition()) })
	if err := Recount(ctx, consumed); err != nil {
		return nil, err
	}
	inUse := slices.ContainsFunc(consumed, func(q *queues.Queue) bool { s := q.Stats(); return s.Consumers > 0 || s.Unacked > 0 })
	parts := make([]*shard.Partition, len(consumed))
	for i, q := range consumed {
		parts[i] = q.Partition()
	}
	all, err := c.accounts(ctx, parts, shard.WithHistory)
	n, at := missedByWorkers(all, inUse)
	if n == 0 || !c.recent(at) {
		return found, err
	}
	advice := ""
	if !inUse && workersExpected(all) {
		advice = "; none is connected: if they are retired, run 'polylog queue purge'"
	}
	text := fmt.Sprintf("the workers of topic %q in vhost %q have missed %d (deleted before acknowledgement%s)", t.Name, t.Tenant, n, advice)
	return append(found, finding{loss, n, text}), err
}

// missedByWorkers returns how many messages retention and trims have taken from a topic's workers, and the time of the
// loss. That is its latest increase while workers are connected or expected, and otherwise its start: a topic that
// nobody consumes any more would warn permanently.
func missedByWorkers(all []shard.Accounts, inUse bool) (n int64, at record.LogTime) {
	continues := inUse || workersExpected(all)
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
			if at = max(at, r.Since); continues {
				at = max(at, r.Until)
			}
		}
	}
	return n, at
}

// workersExpected reports whether workers have acknowledged messages of a topic since its last purge. There is no group
// to delete, so a purge is how an operator says that they will not return.
func workersExpected(all []shard.Accounts) bool {
	var acknowledged int64
	var sincePurge []removal.Range // starts with the latest purge of any partition
	for _, a := range all {
		if a.Queue == nil {
			continue
		}
		acknowledged += a.Queue.Acknowledged
		for i, r := range a.Queue.History.Ranges {
			if r.Reason == removal.Purged && (sincePurge == nil || r.Until >= sincePurge[0].Until) {
				sincePurge = a.Queue.History.Ranges[i:]
			}
		}
	}
	for i := 1; i < len(sincePurge); i++ {
		if sincePurge[i].First > sincePurge[i-1].Last+1 { // a history omits what was acknowledged
			return true
		}
	}
	return sincePurge == nil && acknowledged > 0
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
