package metadata

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Hooks is the metadata's internal API for the shards, the queues, the coordinator, SNS and
// package broker. It is safe for concurrent use.
type Hooks struct{ meta *Metadata }

// Open recovers the metadata group and opens it on the node's host. The shards in its catalog
// are added to the node. q and g are notified of changes that affect them.
func (h Hooks) Open(q Queues, g Groups, s SNS) error {
	h.meta.queues, h.meta.groups, h.meta.sns = q, g, s
	if err := h.meta.machine.Join(h.meta.machine); err != nil {
		return fmt.Errorf("opening the metadata group: %w", err)
	}
	if atomicptr.Load(&h.meta.members) == nil { // nothing was restored: the node awaits a snapshot
		h.meta.node.PublishSlots(h.meta.machine.catalog)
		h.meta.machine.publish()
	}
	return nil
}

// IsRestrictedLink is frozen.Protections.RestrictsLink.
func (h Hooks) IsRestrictedLink(tenant, name string) bool {
	return h.meta.frozen.RestrictsLink(tenant, name)
}

// Group returns the Raft group.
func (h Hooks) Group() *replica.Group { return h.meta.machine.Group() }

// Post runs fn on the group's loop.
func (h Hooks) Post(fn func()) { h.meta.machine.Post(fn) }

// ShardLed sends the pending definitions to a shard that this node has begun to lead.
func (h Hooks) ShardLed(id record.ShardID) { h.Post(func() { h.meta.machine.send(id) }) }

// Gone calls done with the ids that belong to deleted topics. Ids are never reused, so these
// are the assigned ids that no topic has.
func (h Hooks) Gone(ids []record.TopicID, done func(gone []record.TopicID)) {
	h.Post(func() {
		var gone []record.TopicID
		for _, id := range ids {
			if h.meta.machine.catalog.Gone(id) {
				gone = append(gone, id)
			}
		}
		done(gone)
	})
}

// HoldsExpiry reports whether the cluster is paused after a restore.
func (h Hooks) HoldsExpiry() bool { return h.meta.Backup().Paused }

// Owner returns the route.Owner for a session of this node, or with 0 for the node's
// incarnation.
func (h Hooks) Owner(session uint64) route.Owner { return h.meta.owner(session) }

func (x *Metadata) owner(session uint64) route.Owner {
	return route.Owner{Node: x.node.ID, Incarnation: x.incarnation.Load(), Number: session}
}

// SettingsFor passes done the settings of a partition's lease set, nil if its topic is
// not known.
func (h Hooks) SettingsFor(p *shard.Partition, done func(*lease.Settings)) {
	m := h.meta.machine
	m.Post(func() {
		view := p.Topic()
		if view == nil {
			done(nil)
			return
		}
		t := m.catalog.ByID(view.ID)
		if t == nil || t.Deleted {
			done(nil)
			return
		}
		done(m.topicSettings(t))
	})
}
