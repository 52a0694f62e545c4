package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// GroupRef names a group in a request.
type GroupRef struct {
	Name string
	// Stream is the key of a Redis group's stream, and "" for the other kinds.
	Stream string
}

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

// MeasureGroups is like Groups, but returns the full measurements, and the silent shards whose
// groups are missing.
func (o *Operator) MeasureGroups(ctx context.Context) (all []Group, silent Silent, err error) {
	silent = o.refreshShards(ctx)
	measured, err := o.node.Meter().Groups(ctx, o.broker, silent)
	for i := range measured {
		if g := &measured[i]; o.MayDescribeGroup(g) {
			all = append(all, o.VisiblePart(g))
		}
	}
	return all, silent, err
}

// MayDescribeGroup reports whether lists and descriptions may show a group to the principal.
func (o *Operator) MayDescribeGroup(g *Group) bool {
	return g.Tenant == o.Tenant && (g.Kind != Redis || o.Authorize(access.Describe, access.Topic, g.Stream) == nil) &&
		o.authorizeGroup(access.Describe, GroupRef{Name: g.Name, Stream: g.Stream}) == nil
}

// VisiblePart returns a group without the topics that the principal may not describe, as Kafka's
// OffsetFetch omits them. Lag and pending records count only the other topics. It does not
// change g.
func (o *Operator) VisiblePart(g *Group) Group {
	shown := *g
	if g.Kind == Redis { // a Redis group is visible only with its stream
		return shown
	}
	known := map[string]bool{}
	hidden := func(topic string) bool {
		if _, ok := known[topic]; !ok {
			known[topic] = o.Authorize(access.Describe, access.Topic, topic) != nil
		}
		return known[topic]
	}
	shown.Positions = slices.DeleteFunc(slices.Clone(g.Positions), func(p Position) bool { return hidden(p.Topic) })
	shown.sumPositions()
	shown.Members = slices.Clone(g.Members)
	for i, m := range g.Members {
		shown.Members[i].Parts = slices.DeleteFunc(slices.Clone(m.Parts), func(part string) bool {
			return hidden(part[:max(strings.LastIndexByte(part, '/'), 0)])
		})
	}
	return shown
}

// Group measures the VisiblePart of one group. The principal must be allowed to read as a member
// of it.
func (o *Operator) Group(ctx context.Context, ref GroupRef) (*Group, error) {
	g, err := o.wholeGroup(ctx, ref)
	if err != nil {
		return nil, err
	}
	return new(o.VisiblePart(g)), nil
}

// wholeGroup is like Group, but includes the topics that the principal may not describe.
func (o *Operator) wholeGroup(ctx context.Context, ref GroupRef) (*Group, error) {
	id, err := o.groupID(ref)
	if err != nil {
		return nil, err
	}
	return o.measureGroup(ctx, id, o.refreshShards(ctx))
}

// currentGroup is wholeGroup for an operation that changes the group, and so must not act on old
// state.
func (o *Operator) currentGroup(ctx context.Context, ref GroupRef) (*Group, error) {
	id, err := o.groupID(ref)
	if err == nil {
		err = o.syncShards(ctx)
	}
	if err != nil {
		return nil, err
	}
	return o.measureGroup(ctx, id, nil)
}

// groupID checks that the principal may read as a member of a group, which need not exist. For a
// Redis group, permission to read the stream is enough.
func (o *Operator) groupID(ref GroupRef) (GroupID, error) {
	id := GroupID{Tenant: o.Tenant, Name: ref.Name}
	switch {
	case ref.Name == "":
		return id, Errorf(Invalid, "a group needs a name")
	case ref.Stream == "" && o.Tenant != metadata.DefaultTenant:
		return id, Errorf(NotFound, "no group '%s' in vhost '%s'; a Redis group needs its stream", ref.Name, o.Tenant)
	case ref.Stream == "":
		return id, o.Authorize(access.Consume, access.Group, ref.Name)
	}
	t, log, err := o.streamLog(access.Consume, ref.Stream)
	if err != nil {
		return id, err
	}
	id.Stream, id.Partition = t.Name, log.Number()
	return id, o.authorizeGroup(access.Consume, ref)
}

// authorizeGroup checks a permission on a group. Permission on a stream covers its Redis groups, so
// only a deny rule applies to those.
func (o *Operator) authorizeGroup(a access.Action, ref GroupRef) error {
	if ref.Stream == "" {
		return o.Authorize(a, access.Group, ref.Name)
	}
	r := access.Resource{Type: access.Group, Name: ref.Name, Naming: access.RedisKey}
	if o.Tenant != metadata.DefaultTenant {
		r.Tenant = o.Tenant
	}
	if o.RequireAdministrator() != nil && o.broker.Metadata.Denies(o.Who, a, r) {
		return Errorf(Denied, "a rule denies %s the right to %s the group '%s'", o.Who, a, ref.Name)
	}
	return nil
}

func (o *Operator) measureGroup(ctx context.Context, id GroupID, silent Silent) (*Group, error) {
	g, found, err := o.node.Meter().Group(ctx, o.broker, id, silent)
	if !found {
		return nil, cmp.Or(err, Errorf(NotFound, "no group '%s' in vhost '%s'", id, o.Tenant))
	}
	return &g, nil
}

// DescribeGroup returns a measured group in the form of the API.
func (o *Operator) DescribeGroup(g *Group) apitypes.Group {
	d := apitypes.Group{
		Name: g.Name, Kind: string(g.Kind), Stream: g.StreamKey(), State: "Stable", Lag: g.Lag, LagSeconds: g.Behind.Seconds(),
		Missed: g.Missed, DeletedBacklog: g.DeletedBacklog, Pending: g.Pending, PendingSeconds: g.PendingFor.Seconds(), DeadLetters: g.Archived,
		LagCompacted: g.Compacted, Members: []apitypes.GroupMember{}, Partitions: []apitypes.GroupPartition{},
	}
	if g.Rebalancing {
		d.State = "Rebalancing"
	} else if len(g.Members) == 0 {
		d.State = "Empty"
	}
	for _, m := range g.Members {
		d.Members = append(d.Members, apitypes.GroupMember{ID: m.ID, Client: m.Client, Host: m.Host, Pending: m.Pending, LastSeen: m.Seen.UTC()})
	}
	for _, p := range g.Positions {
		d.Partitions = append(d.Partitions, apitypes.GroupPartition{
			Topic: p.Topic, Partition: p.Number, Committed: p.Committed(), End: p.End, Lag: p.Lag, LagSeconds: p.Behind.Seconds(), Missed: p.Missed, Client: p.Member,
		})
	}
	d.SettingsHidden = g.Kind != Redis && !o.MaySeeSettings(access.Group, g.Name)
	if g.Kind != Redis && !d.SettingsHidden {
		d.Settings = map[string]string{}
		for _, s := range o.broker.Metadata.DynamicSettings().Of(dynamic.Resource{Level: dynamic.Group, Name: g.Name}) {
			d.Settings[s.Name] = s.Value
		}
	}
	return d
}

// CreateGroup creates a Redis group, or a Kafka consumer group with an offset in each partition
// of a topic. It fails with Conflict if the group exists. Share groups are created by their first
// member.
func (o *Operator) CreateGroup(ctx context.Context, ref GroupRef, spec apitypes.NewGroup) error {
	if (ref.Stream == "") == (spec.Topic == "") {
		return Errorf(Invalid, "a new group needs either a topic or a Redis stream")
	}
	id, err := o.groupID(ref)
	if err == nil {
		err = o.syncShards(ctx)
	}
	if err != nil {
		return err
	}
	exists := Errorf(Conflict, "the group '%s' exists already", id)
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
	case g.Kind == Kafka:
		return o.commitOffsets(ctx, g.Name, moves)
	}
	if err = o.positionRedisGroup(ctx, g.Name, &moves[0], false); errors.Is(err, redisstream.ErrExists) {
		return exists
	}
	return err
}

// unreadGroup returns a group that does not exist yet, with its positions at the log start
// offsets of its stream or topic.
func (o *Operator) unreadGroup(ctx context.Context, id GroupID, ref GroupRef, topic string) (*Group, error) {
	g := &Group{GroupID: id, Kind: Kafka}
	var logs []*shard.Partition
	if ref.Stream == "" {
		t, err := o.kafkaTopic(access.Consume, topic)
		if err != nil {
			return nil, err
		}
		topic, logs = o.kafkaNameOf(t), t.Partitions
	} else {
		t, log, err := o.streamLog(access.Consume, ref.Stream)
		if err != nil {
			return nil, err
		}
		g.Kind, topic, logs = Redis, t.Name, []*shard.Partition{log}
	}
	views, err := o.broker.AwaitViews(ctx, logs, shard.Recent)
	if err != nil {
		return nil, err
	}
	for i, log := range logs {
		start := int64(views[i].Start)
		g.Positions = append(g.Positions, Position{Topic: topic, Number: log.Number(), Log: log, Start: start, At: start, End: int64(views[i].High)})
	}
	return g, nil
}

// AlterGroup changes the settings of a Kafka consumer group or share group, which need not exist.
func (o *Operator) AlterGroup(ctx context.Context, ref GroupRef, change apitypes.ConfigChange) error {
	if err := o.RequireAdministrator(); err != nil {
		return err
	}
	alter := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Group, Name: ref.Name}, Changes: configChanges(change)}
	switch {
	case ref.Stream != "" || o.Tenant != metadata.DefaultTenant:
		return Errorf(Invalid, "Redis groups have no settings")
	case ref.Name == "" || len(alter.Changes) == 0:
		return Errorf(Invalid, "nothing to change: give a group, and settings to set or reset")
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
		return 0, Errorf(NotFound, "no share group '%s' in vhost '%s'", name, o.Tenant)
	}
	return broker.AwaitValueContext(ctx, func(done func(int64, error)) { o.broker.ShareGroups.RedriveShares(shard.ClientOf(ctx), name, done) })
}

// DeleteGroup deletes a group with its offsets. A Kafka group must have no members.
func (o *Operator) DeleteGroup(ctx context.Context, ref GroupRef) error {
	if err := o.authorizeGroup(access.Delete, ref); err != nil {
		return err
	}
	g, err := o.currentGroup(ctx, ref)
	if err != nil {
		return err
	}
	if g.Kind != Redis {
		return broker.AwaitContext(ctx, func(done func(error)) { o.broker.DeleteGroup(shard.ClientOf(ctx), g.Name, done) })
	}
	_, err = o.proposeToStream(ctx, g.Positions[0].Log, &redisstream.Destroy{In: g.redisAddress()})
	return err
}

// DeleteGroupOffsets deletes a Kafka group's offsets for one topic, which the principal must be
// allowed to read. No member of a consumer group may subscribe to the topic, and a share group
// must have no members.
func (o *Operator) DeleteGroupOffsets(ctx context.Context, name, topic string) error {
	if topic == "" {
		return Errorf(Invalid, "name the topic whose offsets are to be deleted")
	}
	if err := o.authorizeGroup(access.Delete, GroupRef{Name: name}); err != nil {
		return err
	}
	g, err := o.currentGroup(ctx, GroupRef{Name: name})
	if err != nil {
		return err
	}
	t, err := o.kafkaTopic(access.Consume, topic)
	if err != nil {
		return err
	}
	offsets := group.DeleteTopic{Topic: t.ID, Name: o.kafkaNameOf(t)}
	if !slices.ContainsFunc(g.Positions, func(p Position) bool { return p.Topic == offsets.Name }) {
		return Errorf(NotFound, "the group '%s' has no offsets for the topic '%s'", name, topic)
	}
	if g.Kind == Share {
		if err := broker.AwaitContext(ctx, func(done func(error)) { o.broker.Groups.CheckShareGroupEmpty(name, done) }); err != nil {
			return err
		}
		return broker.AwaitContext(ctx, func(done func(error)) { o.broker.ShareGroups.DeleteShareOffsets(shard.ClientOf(ctx), name, t, done) })
	}
	for _, p := range t.Partitions {
		offsets.Partitions = append(offsets.Partitions, p.Number())
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Groups.RemoveOffsets(shard.ClientOf(ctx), &group.DeleteOffsets{Group: name, Topics: []group.DeleteTopic{offsets}}, func(each []error, err error) {
			done(cmp.Or(err, errors.Join(each...)))
		})
	})
}
