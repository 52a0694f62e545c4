package topics

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// ConsumedAsQueue reports whether a partition belongs to a topic, and AMQP or SQS clients have consumed it as a queue.
// At a node without a replica, Recount must come first.
func ConsumedAsQueue(q *queues.Queue) bool { return q.Definition() == nil && q.Settings() != nil }

// TopicBacklog returns what waits for the clients that consume a topic as a queue. It returns nil if there never were
// any, or a shard does not answer in time. It needs the right to describe the topic.
func (o *Operator) TopicBacklog(ctx context.Context, t *shard.Topic) *apitypes.Backlog {
	if t.Definition != nil || o.Authorize(access.Describe, access.Topic, t.Name) != nil {
		return nil
	}
	ctx, cancel := o.broker.WithTimeout(ctx, ops.RecountTime)
	defer cancel()
	parts := o.broker.QueuesOf(t.Tenant, t.Name)
	if ops.Recount(ctx, parts) != nil || !slices.ContainsFunc(parts, ConsumedAsQueue) {
		return nil
	}
	var b apitypes.Backlog
	for _, q := range parts {
		s := q.Stats()
		b.Ready, b.Unacked, b.Scheduled = b.Ready+s.Ready, b.Unacked+s.Unacked, b.Scheduled+s.Scheduled
		b.Consumers = max(b.Consumers, s.Consumers) // each consumes all partitions
		b.OldestSeconds = max(b.OldestSeconds, o.node.Meter().OldestMessage(ctx, q).Seconds())
	}
	if ctx.Err() != nil {
		return nil
	}
	return &b
}
