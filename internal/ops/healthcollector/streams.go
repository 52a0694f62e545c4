package healthcollector

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// streamReaders returns a reader for each AMQP consumer of an expected stream or topic. Only their connections know their
// positions, so all nodes are asked, which a log without an expectation should not cost.
func (c *round) streamReaders(ctx context.Context) (map[health.Object][]health.Reader, error) {
	expected := c.expectedLogs()
	if len(expected) == 0 {
		return nil, nil
	}
	consumers := ops.StreamConsumers(ctx, c.node)
	var logs []*shard.Partition
	for _, t := range expected {
		logs = append(logs, t.Partitions[0])
	}
	if err := c.broker.RenewBounds(ctx, logs, shard.Recent); err != nil {
		return nil, err
	}
	all := map[health.Object][]health.Reader{}
	for _, t := range expected {
		o, log := topicObject(t), t.Partitions[0]
		bounds, _ := log.LastBounds()
		for _, x := range consumers[t.ID] {
			next := max(x.Next, int64(bounds.Start))
			r := health.Reader{
				Object: o, Subscription: x.Name, Consumers: 1, Passed: next, Progress: x.Next - x.Unacked,
				Waiting: max(int64(bounds.Stable)-next, 0), InFlight: x.Unacked,
			}
			if r.Waiting > 0 {
				age, err := c.node.Meter().Age(c.broker.QueueOf(log), record.Offset(next))
				setAge(&r, age, err)
			}
			all[o] = append(all[o], r)
		}
		if o.Kind == health.Queue && len(all[o]) == 0 && bounds.High > bounds.Start && !c.mayHaveGroups(t) {
			x := condition(health.ReaderBehind, o, "stream %q in vhost %q has had no consumer for %s", o.Name, o.Vhost, health.Lasting)
			x.Cause = health.NoConsumer
			c.Stalls = append(c.Stalls, health.Stall{Condition: x})
		}
	}
	return all, nil
}

// expectedLogs returns the selected logs that have an expectation, and that an AMQP consumer can read as a stream.
func (c *round) expectedLogs() (all []*shard.Topic) {
	expects := health.Expects(ops.HealthRules(c.broker))
	for tenant := range c.broker.Metadata.Tenants() {
		for t := range c.broker.Metadata.TopicsOf(tenant) {
			if t.IsLog() && len(t.Partitions) == 1 && !t.Mirror.Phase.Closed() && c.selects(t.Name) && expects(topicObject(t)) {
				all = append(all, t)
			}
		}
	}
	return all
}

// mayHaveGroups reports whether a group reads a log, or whether that is unknown.
func (c *round) mayHaveGroups(t *shard.Topic) bool {
	groups, err := c.allGroups()
	return err != nil || slices.ContainsFunc(groups, func(g ops.Group) bool { return g.Reads(t) })
}
