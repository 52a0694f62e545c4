package checkup

import (
	"context"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/record"
)

// A round looks for the holders of at most maxHolderSearches partitions, each among its oldest maxHolderOffsets messages.
const (
	maxHolderSearches = 100
	maxHolderOffsets  = 64
)

// nameHolders adds the client that holds the oldest message to the findings of hung workers. It follows the judgement,
// because it asks a majority of the shard and all nodes, which a healthy queue should not cost.
func (c *round) nameHolders(ctx context.Context, found []health.Finding) {
	connections := sync.OnceValue(func() []amqp.ConnectionInfo { return ops.AMQPConnections(ctx, c.node) })
	limited, cancel := context.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	left := maxHolderSearches
	for i := range found {
		f := &found[i]
		if f.Cause != health.Hung || f.Object.Kind != health.Queue && f.Object.Kind != health.Topic {
			continue
		}
		for _, q := range c.broker.QueuesOf(f.Object.Vhost, f.Object.Name) {
			if left == 0 || q.Stats().Unacked == 0 {
				continue
			}
			left--
			if id := oldestHolder(limited, q); id.Node != 0 {
				client := ops.DescribeHolder(connections(), id, func(*amqp.ConnectionInfo) bool { return true })
				f.Evidence = append(f.Evidence, health.Fact{Name: "client", Value: client, Connection: true})
				break
			}
		}
	}
}

// oldestHolder returns the session that holds a queue's oldest message in flight. It is zero if the leader does not
// answer, and for the leases of SQS, which have no session.
func oldestHolder(ctx context.Context, q *queues.Queue) (none queues.SessionID) {
	bounds, _ := q.Partition().LastBounds()
	spans, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.Waiting(bounds.Start, bounds.Stable, done) })
	if err != nil {
		return none
	}
	var offsets []record.Offset
	for _, s := range spans {
		for o := s.First; o <= s.Last && len(offsets) < maxHolderOffsets; o++ {
			offsets = append(offsets, o)
		}
	}
	all, err := broker.AwaitValueContext(ctx, func(done func([]queues.Status, error)) { q.Statuses(offsets, done) })
	if err != nil {
		return none
	}
	for i := range all {
		if all[i].Holder.Node != 0 {
			return all[i].Holder
		}
	}
	return none
}
