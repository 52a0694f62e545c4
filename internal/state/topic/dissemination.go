package topic

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Dissemination. Every change to a topic must reach each shard that holds some of its
// partitions. Define commands deliver the pending topics in revision order, each topic once and
// in its current state. A Define applies only at the shard's exact current revision, so that
// one number protects the shard from repeated, superseded and late commands.
//
// Waiting requests are answered as soon as the shard reports that it has applied a Define
// (Heard). The metadata log records that slightly later (Confirm), in an entry that is written
// anyway. If the Confirm is lost, the Define is resent and the shard gives the same answer.

// changes queues the topic changes that a shard has not confirmed, in order. An entry is stale
// if its topic has changed again, in which case the topic has a later entry.
type changes struct {
	entries []change
	// sweepAt is the length at which stale entries are swept out.
	sweepAt int
}

type change struct {
	revision Revision
	topic    ID
}

// announce queues the latest change of t for its shards.
func (c *Catalog) announce(t *Topic) {
	n := 0
	for i := range c.shards {
		c.shards[i].queue.sweep(c)
	}
	for _, s := range c.shardsOf(t) {
		s.queue.entries = append(s.queue.entries, change{t.Revision, t.ID})
		n++
	}
	c.waiting[t.ID] = n
}

// shardsOf returns the shards that hold partitions of t, ascending.
func (c *Catalog) shardsOf(t *Topic) []*shard {
	holds := make(map[record.ShardID]bool, len(c.shards))
	for _, p := range t.Partitions {
		holds[p.Shard] = true
	}
	list := make([]*shard, 0, len(holds))
	for i := range c.shards {
		if holds[c.shards[i].id] {
			list = append(list, &c.shards[i])
		}
	}
	return list
}

// sweep drops stale entries whenever the queue has doubled since the last sweep, so that the
// queue stays small if a topic is altered repeatedly while a shard is unavailable.
func (q *changes) sweep(c *Catalog) {
	if len(q.entries) < max(q.sweepAt, 64) {
		return
	}
	kept := q.entries[:0]
	for _, e := range q.entries {
		if c.live(e) {
			kept = append(kept, e)
		}
	}
	q.entries = kept
	q.sweepAt = 2 * len(kept)
}

// live reports whether the entry stands for the topic's last change.
func (c *Catalog) live(e change) bool {
	t := c.topics[e.topic]
	return t != nil && t.Revision == e.revision
}

// Pending returns the next Define for shard s, or false if the shard has applied everything.
// The command is idempotent; resend it until Heard reports it as applied. Only one should be in
// flight per shard.
func (c *Catalog) Pending(s record.ShardID) (*Define, bool) {
	sh := c.shard(s)
	if sh == nil || len(sh.queue.entries) == 0 {
		return nil, false
	}
	cmd := &Define{After: sh.heard}
	partitions := 0
	for _, e := range sh.queue.entries {
		if e.revision <= sh.heard || !c.live(e) {
			continue
		}
		d := definition(c.topics[e.topic], s)
		partitions += len(d.Partitions)
		if n := len(cmd.Topics); n == definesPerCommand || n > 0 && partitions > partitionsPerCommand {
			break
		}
		cmd.Topics = append(cmd.Topics, d)
		cmd.Revision = e.revision
	}
	return cmd, len(cmd.Topics) > 0
}

// definition is topic t as shard s needs it.
func definition(t *Topic, s record.ShardID) Definition {
	d := Definition{Topic: t.ID, Revision: t.Revision, Dropped: t.erased()}
	if !d.Dropped {
		d.Settings = t.Settings
	}
	for i, p := range t.Partitions {
		if p.Shard != s {
			continue
		}
		pd := PartitionDefinition{ID: p.ID, FirstEpoch: p.FirstEpoch}
		if t.Lineage != nil {
			pd.Generation = t.Lineage.Generations[i]
		}
		d.Partitions = append(d.Partitions, pd)
	}
	return d
}

// Settled reports whether every shard with partitions of the topic has applied the topic's last
// change. It returns true for an unknown id, because a deleted topic's tombstone is removed
// once it is settled.
func (c *Catalog) Settled(id ID) bool {
	if c.waiting[id] == 0 {
		return true
	}
	t := c.topics[id]
	return !slices.ContainsFunc(t.Partitions, func(p Placement) bool { return c.shard(p.Shard).heard < t.Revision })
}

// Unsettled returns, by id, the topics for which the log lacks a shard's confirmation of the
// last change. Settled can be true earlier, because it also counts confirmations not yet logged.
func (c *Catalog) Unsettled() []*Topic {
	topics := make([]*Topic, 0, len(c.waiting))
	for _, id := range slices.Sorted(maps.Keys(c.waiting)) {
		topics = append(topics, c.topics[id])
	}
	return topics
}

// Heard records a shard's report that it has reached a revision, and returns the topics that
// became settled. It changes no logged or checkpointed state.
func (c *Catalog) Heard(s record.ShardID, r Revision) (settled []*Topic) {
	sh := c.shard(s)
	before := sh.heard
	sh.heard = max(before, r)
	for _, e := range sh.queue.entries {
		if e.revision > r {
			break
		}
		if e.revision > before && c.live(e) && c.Settled(e.topic) {
			settled = append(settled, c.topics[e.topic])
		}
	}
	return settled
}

// Unconfirmed appends to dst a Confirm for each revision that was reported to Heard but is not
// logged yet.
func (c *Catalog) Unconfirmed(dst []Confirm) []Confirm {
	for i := range c.shards {
		if sh := &c.shards[i]; sh.heard > sh.confirmed {
			dst = append(dst, Confirm{sh.id, sh.heard})
		}
	}
	return dst
}

// confirm applies a Confirm, so that all replicas know the shard's revision. The caller has
// passed that revision to Heard.
func (c *Catalog) confirm(cmd *Confirm) (settled []*Topic) {
	sh := c.shard(cmd.Shard)
	if cmd.Revision <= sh.confirmed {
		return nil
	}
	page.Touch(c.pages, rootPage)
	sh.confirmed = cmd.Revision
	done := 0
	for _, e := range sh.queue.entries {
		if e.revision > cmd.Revision {
			break
		}
		done++
		if !c.live(e) {
			continue
		}
		c.waiting[e.topic]--
		if c.waiting[e.topic] > 0 {
			continue
		}
		t := c.topics[e.topic]
		delete(c.waiting, e.topic)
		settled = append(settled, t)
		if t.erased() {
			c.forget(t)
		}
	}
	sh.queue.entries = sh.queue.entries[done:]
	return settled
}

// forget removes a tombstone that every shard has confirmed.
func (c *Catalog) forget(t *Topic) {
	c.touchTopic(t.ID, 0, len(t.Partitions))
	c.touchProtocolAttributes(t)
	c.touchAlias(t)
	c.touchMirror(t)
	c.touchTrash(t)
	c.touchLineage(t)
	delete(c.topics, t.ID)
	c.partitions -= len(t.Partitions)
	for _, p := range t.Partitions {
		c.shard(p.Shard).partitions--
	}
}
