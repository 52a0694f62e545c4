package healthcollector

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file has the evidence that groups, sinks and queries have in common as the readers of a log.

// setAge completes a reader with the results of ops.Meter.Age.
func setAge(r *health.Reader, age time.Duration, err error) {
	switch {
	case err != nil:
		r.AgeError = err.Error()
	case age > 0:
		r.Age, r.Measured = age, true
	default: // only markers and aborted or deleted records are left
		r.Waiting = 0
	}
}

// findTransaction sets Blocked and Transaction for a reader whose next offset is given.
func (c *round) findTransaction(r *health.Reader, log *shard.Partition, next int64) {
	if bounds, _ := log.LastBounds(); bounds.Stable >= bounds.High {
		return
	}
	// The age comes from the same records, so an error shows there.
	if producer, blocked, _ := c.broker.QueueOf(log).BlockedBy(record.Offset(next)); blocked {
		r.Blocked, r.Transaction = true, c.transactions()[producer]
	}
}

// nameTransactions returns the transactional ids of open transactions by producer id. It omits the shards that fail.
func (c *round) nameTransactions(ctx context.Context) map[int64]string {
	names := map[int64]string{}
	for _, id := range c.silent().Answering(c.broker) {
		open, _ := broker.AwaitValueContext(ctx, func(done func([]coordinator.OpenTransaction, error)) {
			c.broker.Groups.OpenTransactions(id, done)
		})
		for _, t := range open {
			names[t.Producer] = t.ID
		}
	}
	return names
}

// allowBatching lets a sink hold its records for as long as it is configured to. Once it has read them all, their age
// says nothing, because a file that has just been opened can hold old records. Only its standstill then counts.
func allowBatching(r *health.Reader, p connect.SinkPosition) {
	if r.Blocked || p.Batching == 0 {
		return
	}
	r.Batching = p.Batching
	if p.ReadAll {
		r.Age = 0
	}
}

// sinksByGroup returns the running and the failed sinks by the groups to which they copy their positions.
func (c *round) sinksByGroup() map[string]*connect.Connector {
	sinks := map[string]*connect.Connector{}
	for _, x := range c.node.Connectors().All() {
		if name := x.Group(); name != "" && (x.State() == rest.Running || x.State() == rest.Failed) {
			sinks[name] = x
		}
	}
	return sinks
}

// sinkPartitions returns a sink's positions, or none if they are unknown. The check flows reports that.
func (c *round) sinkPartitions(ctx context.Context, x *connect.Connector) map[*shard.Partition]connect.SinkPosition {
	all := map[*shard.Partition]connect.SinkPosition{}
	positions, _ := c.node.Connectors().SinkPositions(ctx, x)
	for _, p := range positions {
		all[p.Partition] = p
	}
	return all
}
