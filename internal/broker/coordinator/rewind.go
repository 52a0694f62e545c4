package coordinator

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// A group's offsets are mostly in another shard than its partitions, and do not go back when that shard is
// recovered (ADR 56). So each shard's leader compares the recoveries in the metadata with those that its
// groups have followed, asks the recovered shard where its partitions continued, and logs a group.Rewind.
// The recovered shard keeps those ends, so the result does not depend on how late this happens.

// ShardRecovered implements shard.RecoveryWatcher.
func (g *groups) ShardRecovered() { g.followRecoveries() }

// followRecoveries begins the rewinds that are due, if this node leads.
func (g *groups) followRecoveries() {
	if !g.s.Leads() || g.s.Closed() {
		return
	}
	n := g.all.node
	for _, id := range n.RecoveredShards() {
		if !g.rewinding[id] && g.state.Rewound(id) < n.Recoveries(id) {
			g.rewind(id)
		}
	}
}

// rewind makes one attempt to follow a shard's recoveries. Whatever its outcome, followRecoveries looks again.
func (g *groups) rewind(id record.ShardID) {
	n, q := g.all.node, &shard.RecoveredEndsQuery{Since: g.state.Rewound(id)}
	g.rewinding[id] = true
	ended := func(any, error) {
		n.Clock.AfterFunc(shard.ResendDelay, func() {
			g.s.Post(func() {
				delete(g.rewinding, id)
				g.followRecoveries()
			})
		})
	}
	n.Query(id, q, shard.Fresh, func(err error) {
		g.s.Post(func() {
			// This node's catalog has the shard's topics only if its metadata has the shard's last recovery.
			if err != nil || q.Count != n.Recoveries(id) {
				ended(nil, err)
			} else if topics, complete := g.topicsOf(q.Ends); complete {
				c := &group.Rewind{Shard: id, After: q.Since, Count: q.Count, Topics: topics}
				g.s.ProposeOwn(shard.KindGroup, c.AppendTo(nil), ended)
			} else {
				ended(nil, nil)
			}
		})
	})
}

// topicsOf translates partitions' ends into the terms of groups. complete is false if a group has offsets in
// a topic that this node does not show: it will appear, or its offsets are about to be dropped.
func (g *groups) topicsOf(ends []shard.PartitionEnd) (topics []group.CommitTopic, complete bool) {
	n, index := g.all.node, map[record.TopicID]int{}
	for _, e := range ends {
		t, p := cmp.Or(n.Topics.ByID(e.Topic), n.Topics.InTrash(e.Topic)), n.PartitionByID(e.Partition)
		if t == nil || p == nil {
			if g.state.HasTopic(e.Topic) {
				return nil, false
			}
			continue
		}
		if shard.TenantKey(t.Tenant) != "" { // groups read only the default tenant's topics
			continue
		}
		i, listed := index[t.ID]
		if !listed {
			i, index[t.ID] = len(topics), len(topics)
			topics = append(topics, group.CommitTopic{Topic: t.ID, Name: cmp.Or(t.Spelled, t).Name})
		}
		topics[i].Partitions = append(topics[i].Partitions, group.CommitPartition{Partition: p.Number(), Offset: e.End})
	}
	return topics, true
}
