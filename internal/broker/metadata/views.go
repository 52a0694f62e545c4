package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// publishTopic makes a topic, or its new state, visible. Like unpublishTopic and publishOnly it
// is called on the loop of the metadata group.
func (x *Metadata) publishTopic(t *topic.Topic) {
	view := x.view(t, t.Name)
	if name := t.KafkaName(); name != "" && name != t.Name {
		view.Hidden, view.Spelled = true, x.view(t, name)
	}
	if t.Lease != nil {
		x.queues.Shown(view, t.Lease)
	}
	x.node.Show(view)
}

// view returns the protocols' view of a topic, under one of its names.
func (x *Metadata) view(t *topic.Topic, name string) *shard.Topic {
	view := &shard.Topic{
		Tenant: route.TenantName(t.Tenant), Name: name, ID: t.ID, UUID: t.UUID,
		Created: int64(t.Created), ProtocolAttributes: t.ProtocolAttributes, Resharded: t.Lineage, Mirror: t.Mirror,
		Config: t.Config, Settings: t.Settings, Partitions: make([]*shard.Partition, len(t.Partitions)), Attributes: t.Attributes,
		Hidden: t.Tenant != "", Validation: topic.ValidationOf(t.Config), Settled: x.machine.catalog.Settled(t.ID),
	}
	for i, at := range t.Partitions {
		view.Partitions[i] = x.node.Handle(at.ID, x.node.Shard(at.Shard))
	}
	if t.Lease != nil || t.Attributes != nil {
		view.Definition = definitionOf(t)
		view.Hidden = view.Hidden || t.Lease != nil && view.Definition.Exclusive || topic.ValidateName(name) != nil
	}
	return view
}

// unpublishTopic makes a deleted topic invisible.
func (x *Metadata) unpublishTopic(t *topic.Topic) {
	x.node.Topics.Hide(t.UUID)
	x.deleted.add(t, x.node.Clock.Mono())
	x.node.Routes.Change()
	x.groups.TopicDeleted(t.ID)
	for _, at := range t.Partitions {
		x.node.DropRemote(at.ID)
		x.node.Forget(at.ID)
	}
}

// publishOnly makes these topics, and no others, visible.
func (x *Metadata) publishOnly(topics []*topic.Topic) {
	x.node.Topics.NoteGap()
	keep := make(map[[16]byte]bool, len(topics))
	for _, t := range topics {
		keep[t.UUID] = true
	}
	for t := range x.node.Topics.All() {
		if !keep[t.UUID] {
			x.node.Topics.Hide(t.UUID)
			for _, p := range t.Partitions {
				x.node.DropRemote(p.ID())
			}
		}
	}
	for _, t := range topics {
		x.publishTopic(t)
	}
}
