package healthcollector

import (
	"cmp"
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// queueSurvey has all declared queues, and the topics that are consumed as queues.
type queueSurvey struct {
	all []consumed
	// hidden has the partitions of declared queues in silent shards.
	hidden []*shard.Partition
}

// consumed is a declared queue, or a topic with the partitions that are consumed as queues.
type consumed struct {
	object health.Object
	use    health.Use
	parts  []part
}

// part is one partition of a queue or topic. Its accounts have their history if a check needs that.
type part struct {
	queue *queues.Queue
	stats queues.QueueStats
	// account is never nil, and log is nil for a declared queue.
	account, log *removal.Account
}

func topicObject(t *shard.Topic) health.Object {
	if t.Definition != nil {
		return health.Object{Kind: health.Queue, Vhost: t.Tenant, Name: t.Name}
	}
	return health.Object{Kind: health.Topic, Vhost: t.Tenant, Name: t.Name}
}

func (c *round) accounts(ctx context.Context, parts []*shard.Partition, d shard.Detail) ([]shard.Accounts, error) {
	return broker.AwaitValueContext(ctx, func(done func([]shard.Accounts, error)) { c.broker.Accounts(parts, d, shard.Recent, done) })
}

// selectedQueues returns the queues and topics that the request selects. It fails if a silent shard hides one.
func (c *round) selectedQueues() ([]consumed, error) {
	s, err := c.queues()
	if err != nil {
		return nil, err
	}
	for _, p := range s.hidden {
		if t := p.Topic(); t != nil && c.selects(t.Name) {
			return nil, c.silent().Of(p).Err()
		}
	}
	if c.Name == "" {
		return s.all, nil
	}
	return slices.DeleteFunc(slices.Clone(s.all), func(q consumed) bool { return q.object.Name != c.Name }), nil
}

func (c *round) surveyQueues(ctx context.Context) (*queueSurvey, error) {
	s, silent := new(queueSurvey), c.silent()
	var logs []*shard.Partition
	var owners []*shard.Topic
	for tenant := range c.broker.Metadata.Tenants() {
		for t := range c.broker.Metadata.TopicsOf(tenant) {
			for _, p := range t.Partitions {
				switch declared := t.Definition != nil; {
				case declared && t.Definition.IsStream():
				case silent.Hides(p):
					if declared {
						s.hidden = append(s.hidden, p)
					}
				case declared, c.broker.Remote(p.Shard()), topics.ConsumedAsQueue(c.broker.QueueOf(p)): // only its leader knows a remote one
					logs, owners = append(logs, p), append(owners, t)
				}
			}
		}
	}
	accounts, err := c.accountsWithLosses(ctx, logs)
	if err != nil {
		return nil, err
	}
	parts := make([]part, 0, len(logs))
	var last *shard.Topic
	for i, a := range accounts {
		if a.Queue == nil && owners[i].Definition == nil {
			continue
		}
		parts = append(parts, part{queue: c.broker.QueueOf(logs[i]), account: cmp.Or(a.Queue, &noAccount), log: a.Log})
		if owners[i] != last {
			last, s.all = owners[i], append(s.all, consumed{object: topicObject(owners[i]), parts: parts[len(parts)-1 : len(parts)-1]})
		}
		q := &s.all[len(s.all)-1]
		q.parts = q.parts[:len(q.parts)+1]
	}
	c.recount(ctx, parts)
	for i := range s.all {
		s.all[i].use = s.all[i].findUse()
	}
	return s, nil
}

var noAccount removal.Account

// accountsWithLosses returns the accounts of partitions. Only those of topics' workers and of queues that have lost
// messages have their history, which can be large.
func (c *round) accountsWithLosses(ctx context.Context, logs []*shard.Partition) ([]shard.Accounts, error) {
	all, err := c.accounts(ctx, logs, shard.CountsOnly)
	if err != nil {
		return nil, err
	}
	var again []*shard.Partition
	var places []int
	for i, a := range all {
		if q := a.Queue; q != nil && (a.Log != nil && len(q.Removed) > 0 || q.Removed.Of(removal.Retention)+dropped(q, removal.MaxLength) > 0) {
			again, places = append(again, logs[i]), append(places, i)
		}
	}
	detailed, err := c.accounts(ctx, again, shard.WithHistory)
	for i := range detailed {
		all[places[i]] = detailed[i]
	}
	return all, err
}

// recount sets the stats. Only a leader knows the consumers, and if it is slow, its last report is used.
func (c *round) recount(ctx context.Context, parts []part) {
	var asked []*queues.Queue
	for _, p := range parts {
		if p.account.Held > 0 || p.log != nil || p.queue.Settings() == nil { // a node without a replica learns the settings with the counts
			asked = append(asked, p.queue)
		}
	}
	ctx, cancel := c.broker.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	_ = ops.Recount(ctx, asked)
	for i := range parts {
		parts[i].stats = parts[i].queue.Stats()
	}
}

func (q *consumed) findUse() health.Use {
	first := &q.parts[0]
	if q.object.Kind == health.Queue {
		return ops.QueueUse(first.queue, first.account)
	}
	connected := slices.ContainsFunc(q.parts, func(p part) bool { return p.stats.Consumers > 0 })
	return health.Use{Paused: first.queue.IsMirror(), Discards: true, Consumed: connected || workersExpected(q.parts)}
}

// dropped counts the messages that were removed for a reason, and had no dead-letter target.
func dropped(a *removal.Account, why removal.Reason) int64 {
	for _, x := range a.Removed {
		if x.Reason == why && x.Outcome == removal.Dropped {
			return x.Messages
		}
	}
	return 0
}

// lastRemoval returns the time of the latest such removal in an account's history, or 0.
func lastRemoval(a *removal.Account, why removal.Reason, outcome removal.Outcome) (at record.LogTime) {
	for _, r := range a.History.Ranges {
		if r.Reason == why && r.Outcome == outcome {
			at = max(at, r.Until)
		}
	}
	return at
}

// workersExpected reports whether workers have acknowledged messages of a topic since its last purge. There is no group
// to delete, so a purge is how an operator says that they will not return.
func workersExpected(parts []part) bool {
	var acknowledged int64
	var purged *removal.Account
	var sincePurge []removal.Range // starts with the latest purge of any partition
	for _, p := range parts {
		acknowledged += p.account.Acknowledged
		for i, r := range p.account.History.Ranges {
			if r.Reason == removal.Purged && (sincePurge == nil || r.Until >= sincePurge[0].Until) {
				purged, sincePurge = p.account, p.account.History.Ranges[i:]
			}
		}
	}
	if purged == nil {
		return acknowledged > 0
	}
	for i := 1; i < len(sincePurge); i++ {
		if sincePurge[i].First > sincePurge[i-1].Last+1 { // a history omits what was acknowledged
			return true
		}
	}
	return purged.Received-purged.Held > int64(sincePurge[len(sincePurge)-1].Last)+1
}

// exists reports whether any vhost has a topic, queue or stream with the request's name.
func (c *round) exists() bool {
	for tenant := range c.broker.Metadata.Tenants() {
		if c.broker.Metadata.TopicOf(tenant, c.Name) != nil {
			return true
		}
	}
	return false
}
