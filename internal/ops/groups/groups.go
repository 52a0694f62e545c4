package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Operator performs the operations on groups. The embedded Operator supplies the principal and the
// vhost, and decides every permission.
type Operator struct {
	*ops.Operator
	node   ops.Node
	broker *broker.Broker
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator { return &Operator{o, o.Node(), o.Node().Broker()} }

// Groups returns the groups of all kinds that the principal may describe, sorted by name. It fails
// while a shard is silent, because a caller would take a missing group for a deleted one.
func (o *Operator) Groups(ctx context.Context) ([]apitypes.Group, error) {
	measured, silent, err := o.MeasureGroups(ctx)
	if len(silent) > 0 {
		return nil, silent.Err()
	}
	all := []apitypes.Group{}
	for i := range measured {
		all = append(all, o.DescribeGroup(&measured[i]))
	}
	return all, err
}

// Group measures the VisiblePart of one group. The principal must be allowed to read as a member
// of it.
func (o *Operator) Group(ctx context.Context, ref ops.GroupRef) (*ops.Group, error) {
	g, err := o.wholeGroup(ctx, ref)
	if err != nil {
		return nil, err
	}
	return new(o.VisiblePart(g)), nil
}

// wholeGroup is like Group, but includes the topics that the principal may not describe.
func (o *Operator) wholeGroup(ctx context.Context, ref ops.GroupRef) (*ops.Group, error) {
	id, err := o.groupID(ref)
	if err != nil {
		return nil, err
	}
	return o.measureGroup(ctx, id, ops.RefreshShards(ctx, o.broker))
}

// currentGroup is wholeGroup for an operation that changes the group, and so must not act on old
// state.
func (o *Operator) currentGroup(ctx context.Context, ref ops.GroupRef) (*ops.Group, error) {
	id, err := o.groupID(ref)
	if err == nil {
		err = ops.SyncShards(ctx, o.broker)
	}
	if err != nil {
		return nil, err
	}
	return o.measureGroup(ctx, id, nil)
}

// groupID checks that the principal may read as a member of a group, which need not exist. For a
// Redis group, permission to read the stream is enough.
func (o *Operator) groupID(ref ops.GroupRef) (ops.GroupID, error) {
	id := ops.GroupID{Tenant: o.Tenant, Name: ref.Name}
	switch {
	case ref.Name == "":
		return id, ops.Errorf(ops.Invalid, "a group needs a name")
	case ref.Stream == "" && o.Tenant != metadata.DefaultTenant:
		return id, ops.Errorf(ops.NotFound, "no group '%s' in vhost '%s'; a Redis group needs its stream", ref.Name, o.Tenant)
	case ref.Stream == "":
		return id, o.Authorize(access.Consume, access.Group, ref.Name)
	}
	t, log, err := topics.For(o.Operator).StreamLog(access.Consume, ref.Stream)
	if err != nil {
		return id, err
	}
	id.Stream, id.Partition = t.Name, log.Number()
	return id, o.AuthorizeGroup(access.Consume, ref)
}

func (o *Operator) measureGroup(ctx context.Context, id ops.GroupID, silent ops.Silent) (*ops.Group, error) {
	g, found, err := o.node.Meter().Group(ctx, o.broker, id, silent)
	if !found {
		return nil, cmp.Or(err, ops.Errorf(ops.NotFound, "no group '%s' in vhost '%s'", id, o.Tenant))
	}
	return &g, nil
}

// CreateGroup creates a Redis group, or a Kafka consumer group with an offset in each partition
// of a topic. It fails with Conflict if the group exists. Share groups are created by their first
// member.
func (o *Operator) CreateGroup(ctx context.Context, ref ops.GroupRef, spec apitypes.NewGroup) error {
	if (ref.Stream == "") == (spec.Topic == "") {
		return ops.Errorf(ops.Invalid, "a new group needs either a topic or a Redis stream")
	}
	id, err := o.groupID(ref)
	if err == nil {
		err = ops.SyncShards(ctx, o.broker)
	}
	if err != nil {
		return err
	}
	exists := ops.Errorf(ops.Conflict, "the group '%s' exists already", id)
	if _, found, err := o.node.Meter().Group(ctx, o.broker, id, nil); found || err != nil {
		return cmp.Or(err, exists)
	}
	g, err := o.unreadGroup(ctx, id, ref, spec.Topic)
	if err != nil {
		return err
	}
	spec.To = cmp.Or(spec.To, "start")
	moves, err := o.planSeek(g, apitypes.Seek{Position: spec.Position})
	switch {
	case err != nil:
		return err
	case g.Kind == ops.Kafka:
		return o.commitOffsets(ctx, g.Name, moves)
	}
	err = o.positionRedisGroup(ctx, g.Name, &moves[0], false)
	if errors.Is(err, redisstream.ErrExists) {
		return exists
	}
	return err
}

// unreadGroup returns a group that does not exist yet, with its positions at the log start
// offsets of its stream or topic.
func (o *Operator) unreadGroup(ctx context.Context, id ops.GroupID, ref ops.GroupRef, topic string) (*ops.Group, error) {
	g := &ops.Group{GroupID: id, Kind: ops.Kafka}
	var logs []*shard.Partition
	if ref.Stream == "" {
		t, err := topics.For(o.Operator).KafkaTopic(access.Consume, topic)
		if err != nil {
			return nil, err
		}
		topic, logs = ops.KafkaNameOf(o.broker, t), t.Partitions
	} else {
		t, log, err := topics.For(o.Operator).StreamLog(access.Consume, ref.Stream)
		if err != nil {
			return nil, err
		}
		g.Kind, topic, logs = ops.Redis, t.Name, []*shard.Partition{log}
	}
	views, err := o.broker.AwaitViews(ctx, logs, shard.Recent)
	if err != nil {
		return nil, err
	}
	for i, log := range logs {
		start := int64(views[i].Start)
		g.Positions = append(g.Positions, ops.Position{
			Topic:  topic,
			Number: log.Number(),
			Log:    log,
			Start:  start,
			At:     start,
			End:    int64(views[i].High),
		})
	}
	return g, nil
}

// AlterGroup changes the settings of a Kafka consumer group or share group, which need not exist.
func (o *Operator) AlterGroup(ctx context.Context, ref ops.GroupRef, change apitypes.ConfigChange) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	alter := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Group, Name: ref.Name}, Changes: topics.ConfigChanges(change)}
	switch {
	case ref.Stream != "" || o.Tenant != metadata.DefaultTenant:
		return ops.Errorf(ops.Invalid, "Redis groups have no settings")
	case ref.Name == "" || len(alter.Changes) == 0:
		return ops.Errorf(ops.Invalid, "nothing to change: give a group, and settings to set or reset")
	}
	return broker.AwaitContext(ctx, func(done func(error)) { o.broker.Metadata.AlterSettings(shard.ClientOf(ctx), alter, false, done) })
}

// RedriveGroup delivers a share group's dead letters to that group again, and returns how many.
func (o *Operator) RedriveGroup(ctx context.Context, name string) (int64, error) {
	if err := o.RequireAdministrator(); err != nil {
		return 0, err
	}
	read, err := broker.AwaitValueContext(ctx, func(done func([]sharegroups.Offset, error)) { o.broker.ShareGroups.ShareOffsets(name, done) })
	if err != nil {
		return 0, err
	}
	if len(read) == 0 || name == "" || o.Tenant != metadata.DefaultTenant {
		return 0, ops.Errorf(ops.NotFound, "no share group '%s' in vhost '%s'", name, o.Tenant)
	}
	return broker.AwaitValueContext(ctx, func(done func(int64, error)) { o.broker.ShareGroups.RedriveShares(shard.ClientOf(ctx), name, done) })
}

// DeleteGroup deletes a group with its offsets. A Kafka group must have no members.
func (o *Operator) DeleteGroup(ctx context.Context, ref ops.GroupRef) error {
	if err := o.AuthorizeGroup(access.Delete, ref); err != nil {
		return err
	}
	g, err := o.currentGroup(ctx, ref)
	if err != nil {
		return err
	}
	if g.Kind != ops.Redis {
		return broker.AwaitContext(ctx, func(done func(error)) { o.broker.DeleteGroup(shard.ClientOf(ctx), g.Name, done) })
	}
	_, err = o.proposeToStream(ctx, g.Positions[0].Log, &redisstream.Destroy{In: redisAddress(g)})
	return err
}

// DeleteGroupOffsets deletes a Kafka group's offsets for one topic, which the principal must be
// allowed to read. No member of a consumer group may subscribe to the topic, and a share group
// must have no members.
func (o *Operator) DeleteGroupOffsets(ctx context.Context, name, topic string) error {
	if topic == "" {
		return ops.Errorf(ops.Invalid, "name the topic whose offsets are to be deleted")
	}
	if err := o.AuthorizeGroup(access.Delete, ops.GroupRef{Name: name}); err != nil {
		return err
	}
	g, err := o.currentGroup(ctx, ops.GroupRef{Name: name})
	if err != nil {
		return err
	}
	t, err := topics.For(o.Operator).KafkaTopic(access.Consume, topic)
	if err != nil {
		return err
	}
	offsets := group.DeleteTopic{Topic: t.ID, Name: ops.KafkaNameOf(o.broker, t)}
	if !slices.ContainsFunc(g.Positions, func(p ops.Position) bool { return p.Topic == offsets.Name }) {
		return ops.Errorf(ops.NotFound, "the group '%s' has no offsets for the topic '%s'", name, topic)
	}
	if g.Kind == ops.Share {
		return o.changeShareGroup(ctx, name, func(finished func(error)) {
			o.broker.ShareGroups.DeleteShareOffsets(shard.ClientOf(ctx), name, t, finished)
		})
	}
	for _, p := range t.Partitions {
		offsets.Partitions = append(offsets.Partitions, p.Number())
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Groups.RemoveOffsets(shard.ClientOf(ctx),
			&group.DeleteOffsets{Group: name, Topics: []group.DeleteTopic{offsets}}, func(each []error, err error) {
				done(cmp.Or(err, errors.Join(each...)))
			})
	})
}

// changeShareGroup runs a change of an empty share group's offsets, which must not block.
func (o *Operator) changeShareGroup(ctx context.Context, name string, change func(finished func(error))) error {
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Groups.WhileShareGroupEmpty(shard.ClientOf(ctx), name, coordinator.KeepGroup, change, done)
	})
}
