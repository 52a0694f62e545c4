package healthcollector

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// observeQueues adds the readers that have met a malformed batch, and the full queues that are not meant to be full.
func observeQueues(ctx context.Context, c *round) (string, error) {
	if c.Name != "" && !c.exists() {
		return "", notFoundf("there is no queue %q", c.Name)
	}
	all, err := c.selectedQueues()
	if err != nil {
		return "", fmt.Errorf("the lengths of the queues are unknown: %w", err)
	}
	for _, f := range c.broker.FailedReads() {
		if t := f.Partition.Topic(); errors.Is(f.Err, broker.ErrMalformed) && t != nil && c.selects(t.Name) {
			c.add(health.BatchMalformed, topicObject(t), "%s", storage.StalledRead(f))
		}
	}
	for i := range all {
		q, p := &all[i], &all[i].parts[0]
		if q.object.Kind != health.Queue {
			continue
		}
		if o, full := ops.OverflowOf(ctx, c.broker, p.queue, p.stats); full {
			x := c.add(health.QueueFull, q.object, "%q in vhost %q is full and %s", q.object.Name, q.object.Vhost, o.Effect)
			x.Amount = p.stats.Ready
			if o.Harm == apitypes.HarmLoss {
				x.Code = health.QueueOverflowing
			}
			if p.queue.Settings().Overflow == lease.DropHead { // refusals stop publishers, whoever reads
				x.Use = q.use
			}
		}
	}
	return "none is unexpectedly full", nil
}

// observeRedrives adds a queue whose latest operation at this node has failed and is still listed, and
// a shard's drain that cannot go on, whichever node has started it.
func observeRedrives(_ context.Context, c *round) (string, error) {
	s, err := c.queues()
	if err != nil {
		return "", fmt.Errorf("checking redrives: %w", err)
	}
	drains := func(q *queues.Queue) bool { s := q.Settings(); return s != nil && s.Drain.Below > 0 }
	for _, p := range s.hidden {
		if drains(c.broker.QueueOf(p)) {
			return "", fmt.Errorf("checking redrives: %w", c.silent().Of(p).Err())
		}
	}
	failures := c.node.Operations().Failures()
	for i := range s.all {
		if q := s.all[i].parts[0].queue; drains(q) && q.Draining() == queues.DrainStuck && failures[q] == "" {
			failures[q] = "its destination was deleted, or refuses the next message"
		}
	}
	for q, why := range failures {
		if t := q.Topic(); t != nil {
			c.add(health.RedriveStopped, topicObject(t), "moving messages out of %q in vhost %q has stopped (%s)", t.Name, t.Tenant, why)
		}
	}
	return "none has failed", nil
}
