package redisgroups

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Keys is what the expiry of keys needs from the broker. The shards' loops call it concurrently, so it must not block.
type Keys struct {
	// IsRedisStream returns false for a topic that another protocol has created.
	IsRedisStream func(*shard.Topic) bool
	// Expire starts the deletion of a topic whose TTL has passed.
	Expire func(*shard.Topic)
}

// Expiry returns when a stream expires or has expired, as far as this node's replica knows, and otherwise 0. Unlike
// Inspect, it does not wait.
func (x *Groups) Expiry(p *shard.Partition) record.LogTime {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.expiries[p.ID()]
}

func (x *Groups) publishExpiry(id record.PartitionID, at record.LogTime) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if at == 0 {
		delete(x.expiries, id)
	} else {
		x.expiries[id] = at
	}
}

// expire deletes a topic whose TTL has passed, if this node leads the shard.
func (c *component) expire(due redisstream.Expiry) {
	p := c.shard.Partition(due.Partition)
	if !due.Repeated {
		c.expiredAt[due.Partition] = p.LastReplica().State().Settings().TrashCount
	}
	if t := p.Topic(); t != nil && t.Trash == nil && c.shard.Leads() && !t.Mirror.Phase.Closed() && !c.expiryCancelled(p) {
		c.x.keys.Expire(t)
	}
}

// expiryCancelled reports whether another protocol's topic has been in the trash since its TTL passed. No command can
// take back an expiry, so a restored topic would otherwise be deleted again within a second.
//
// expiredAt is not stored. If a restart falls between the second expiry of a restored topic and its deletion, the
// topic stays.
func (c *component) expiryCancelled(p *shard.Partition) bool {
	count, t := p.LastReplica().State().Settings().TrashCount, p.Topic()
	return (count.Trashed() || count != c.expiredAt[p.ID()]) && t != nil && !c.x.keys.IsRedisStream(t)
}

// stream returns a partition's stream state, without an expiry that was cancelled.
func (c *component) stream(p *shard.Partition) redisstream.Stream {
	st := c.state.Stream(p.ID())
	if st.Expired && c.expiryCancelled(p) {
		st.Expires, st.Expired = 0, false
	}
	return st
}
