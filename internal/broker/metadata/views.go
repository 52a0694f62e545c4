package metadata

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// publishTopic makes a topic, or its new state, visible. Like unpublishTopic and publishOnly it
// is called on the loop of the metadata group.
func (x *Metadata) publishTopic(t *topic.Topic) {
	view := x.viewOf(t)
	if t.Lease != nil {
		x.queues.Shown(view, t.Lease)
	}
	x.node.Show(view)
}

// viewOf returns the protocols' view of a topic, with its view under its Kafka name if that differs.
func (x *Metadata) viewOf(t *topic.Topic) *shard.Topic {
	view := x.view(t, t.Name)
	if name := t.KafkaName(); name != "" && name != t.Name {
		view.Hidden, view.Spelled = true, x.view(t, name)
	}
	return view
}

// view returns the protocols' view of a topic, under one of its names.
func (x *Metadata) view(t *topic.Topic, name string) *shard.Topic {
	view := &shard.Topic{
		Tenant: route.TenantName(t.Tenant), Name: name, ID: t.ID, UUID: t.UUID,
		Created: int64(t.Created), ProtocolAttributes: t.ProtocolAttributes, Resharded: t.Lineage, Mirror: t.Mirror, Trash: t.Trash,
		Config: t.Config, Settings: t.Settings, Partitions: make([]*shard.Partition, len(t.Partitions)), Attributes: t.Attributes,
		Hidden: t.Tenant != "", Validation: topic.ValidationOf(t.Config), Settled: x.machine.catalog.Settled(t.ID),
	}
	for i, at := range t.Partitions {
		view.Partitions[i] = x.node.Handle(at.ID, x.node.Shard(at.Shard))
	}
	if t.Lease != nil || t.Attributes != nil {
		view.Definition = DefinitionOf(t)
		view.Hidden = view.Hidden || t.Lease != nil && view.Definition.Exclusive || topic.ValidateName(name) != nil
	}
	return view
}

// unpublishTopic makes a deleted topic invisible.
func (x *Metadata) unpublishTopic(t *topic.Topic) {
	if t.Trash != nil {
		x.node.ShowInTrash(x.viewOf(t))
	} else {
		x.node.Topics.Hide(t.UUID)
	}
	x.deleted.add(t, x.node.Clock.Mono())
	x.node.Routes.Change()
	if t.Trash == nil {
		x.forgetTopic(t)
	} else if fault.On(fault.TrashForgetsOffsets) {
		x.groups.TopicDeleted(t.ID)
	}
}

// forgetTopic drops the offsets and the handles of a topic that is deleted permanently.
func (x *Metadata) forgetTopic(t *topic.Topic) {
	x.groups.TopicDeleted(t.ID)
	for _, at := range t.Partitions {
		x.node.DropRemote(at.ID)
		x.node.Forget(at.ID)
	}
}

// publishOnly makes the topics of a restored catalog, and no others, visible.
func (x *Metadata) publishOnly(c *topic.Catalog) {
	shown := x.node.Topics
	shown.NoteGap()
	for _, old := range slices.AppendSeq(shown.Trash(), shown.All()) {
		now := cmp.Or(c.ByUUID(old.UUID), c.InTrash(old.UUID))
		if now != nil && now.TrashCount == old.Settings.TrashCount {
			continue
		}
		shown.Hide(old.UUID) // also if it is back, since its name may be another
		if now != nil {
			shown.LeaveTrash(old.ID, now.TrashCount)
			continue
		}
		shown.LeaveTrash(old.ID, 0)
		for _, p := range old.Partitions {
			x.node.DropRemote(p.ID())
		}
	}
	for _, t := range c.Topics() {
		x.publishTopic(t)
	}
	for _, t := range c.Trashed() {
		x.node.ShowInTrash(x.viewOf(t))
	}
}
