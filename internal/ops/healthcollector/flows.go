package healthcollector

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func observeFlows(ctx context.Context, c *round) (string, error) {
	hasExchange, hasQuery := c.unroutable(), c.queryReaders()
	hasGroup := c.unassignedPartitions("flows")
	err := cmp.Or(c.queueFlows(ctx), c.removals(), c.addDeletions(ctx))
	hasSink, failed := c.sinkReaders(ctx)
	if err = cmp.Or(err, failed); err != nil {
		return "", fmt.Errorf("the flows are unknown: %w", err)
	}
	if c.Name != "" && !hasExchange && !hasQuery && !hasSink && !hasGroup && len(c.Deletions) == 0 && !c.exists() {
		return "", notFoundf("there is no queue, topic, exchange, group, query or connector %q", c.Name)
	}
	return "queues, sinks and queries keep up", nil
}

func (c *round) queueFlows(ctx context.Context) error {
	all, err := c.selectedQueues()
	if err != nil {
		return err
	}
	targets, err := c.targets()
	if err != nil {
		return err
	}
	parked := map[*queues.Queue]int64{}
	for i := range targets {
		parked[targets[i].queue] = targets[i].Failed + targets[i].Unread
	}
	if err := c.renewTopics(ctx, all); err != nil {
		return err
	}
	streams, err := c.streamReaders(ctx)
	if err != nil {
		return err
	}
	retrying, leased := c.retrying(), c.findLeases(ctx, all)
	c.Readers = slices.Grow(c.Readers, len(all))
	for i := range all {
		q := &all[i]
		for j := range q.parts {
			p := &q.parts[j]
			if p.queue.IsMirror() { // nobody can read a closed copy, whatever its source's rules expect
				continue
			}
			r := c.queueReader(ctx, q, p, parked[p.queue])
			r.Outcomes.Retrying = retrying[p.queue]
			if p.hasLeases() {
				l, known := leased[p.queue]
				r.Leased, r.LeasesUnknown = l.leased, !known
				if parked[p.queue] == 0 {
					r.Returned = l.returned
				}
			}
			if q.object.Kind == health.Topic && r.Waiting == 0 {
				c.addWithheld(&r, p.queue)
			}
			c.Readers = append(c.Readers, r)
		}
		c.Readers = append(c.Readers, streams[q.object]...)
		delete(streams, q.object)
	}
	for _, readers := range streams {
		c.Readers = append(c.Readers, readers...)
	}
	return nil
}

// renewTopics renews the bounds of the topics that have workers.
func (c *round) renewTopics(ctx context.Context, all []consumed) error {
	var logs []*shard.Partition
	for i := range all {
		if q := &all[i]; q.object.Kind == health.Topic {
			for j := range q.parts {
				logs = append(logs, q.parts[j].queue.Partition())
			}
		}
	}
	return c.broker.RenewBounds(ctx, logs, shard.Recent)
}

// addWithheld adds the records that an open transaction keeps from a topic's workers. A queue's stats omit them.
func (c *round) addWithheld(r *health.Reader, q *queues.Queue) {
	bounds, _ := q.Partition().LastBounds()
	c.findTransaction(r, q.Partition(), int64(bounds.Stable))
	if r.Blocked {
		r.Waiting = int64(bounds.High - bounds.Stable)
		age, err := c.node.Meter().Age(q, bounds.Stable)
		setAge(r, age, err)
	}
}

func (c *round) queueReader(ctx context.Context, q *consumed, p *part, parked int64) health.Reader {
	r := health.Reader{
		Object: q.object, Use: q.use, Log: watchedLog(p.queue.Partition()),
		Consumers: p.stats.Consumers, Deliveries: p.stats.Delivered, LastSeen: p.queue.Usage().Polled,
		Passed: p.account.Received - p.account.Held + p.stats.Unacked, Progress: ops.Settled(p.account),
		Outcomes: health.Outcomes{
			Acknowledged: p.account.Acknowledged, Expired: p.account.Removed.Of(removal.Expired),
			Rejected: p.account.Removed.Of(removal.Rejected) + p.account.Removed.Of(removal.DeliveryLimit),
			Dropped:  dropped(p.account, removal.Rejected) + dropped(p.account, removal.DeliveryLimit),
		},
	}
	if parked == 0 { // an operator who looks at dead letters returns them
		r.Redeliveries = p.stats.Redelivered
	}
	if q.object.Kind == health.Topic {
		r.Topic, r.Partition = q.object.Name, p.queue.Partition().Number()
	}
	if p.account.Held == 0 { // its stats were not renewed
		return r
	}
	r.Waiting, r.InFlight = max(p.stats.Ready-parked, 0), p.stats.Unacked
	// The time of a message's append includes its delay, and the oldest message may be a dead letter.
	s := p.queue.Settings()
	misleading := parked > 0 || p.stats.Scheduled > 0 || s != nil && s.Delay > 0
	r.Grouped = s != nil && s.Grouped // its messages leave out of order, so counts do not give their age
	if r.Waiting > 0 && !misleading && (r.Grouped || c.node.Monitor().NeedsAge(&r)) {
		r.Age = c.node.Meter().OldestMessage(ctx, p.queue)
		r.Measured = r.Age > 0
	}
	return r
}

func exchangeObject(vhost, name string) health.Object {
	return health.Object{Kind: health.Exchange, Vhost: vhost, Name: cmp.Or(name, access.DefaultExchange)}
}

// unroutable adds the exchanges that have dropped messages, and reports whether the request selects any exchange.
func (c *round) unroutable() (found bool) {
	meta := c.broker.Metadata
	for vhost := range meta.Tenants() {
		for x := range meta.Exchanges(vhost) {
			o := exchangeObject(vhost, x.Name)
			if !c.selects(o.Name) {
				continue
			}
			found = true
			counts := meta.Unroutable(vhost, x.Name)
			dropped := health.Unrouted(&counts, health.KeyUnroutable)
			if dropped == 0 {
				continue
			}
			u := health.Unroutable{
				Object:  o,
				Direct:  x.Name == "" || x.Type == "direct",
				Dropped: dropped,
				Key:     counts.Key,
				At:      time.UnixMilli(counts.Time),
			}
			if u.Direct {
				router := c.broker.Queues.NewRouter(vhost)
				router.Inside()
				routes, err := router.Route([]byte(x.Name), []byte(u.Key), nil)
				u.Routable = err == nil && len(routes.Queues) > 0
			} else if x.Type == "fanout" { // a subscription without a queue belongs to the check losses
				u.Routable = meta.CountBindings(x) > 0
			}
			c.Unroutable = append(c.Unroutable, u)
		}
	}
	return found
}
