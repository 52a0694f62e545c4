package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Topics returns the topics that the principal may describe, sorted by name. It omits queues and
// declared streams, although Kafka clients see those as topics too.
func (o *Operator) Topics(ctx context.Context) ([]apitypes.Topic, error) {
	var visible []*shard.Topic
	for t := range o.broker.Metadata.TopicsOf(o.Tenant) {
		if t.Definition == nil && o.Tenant == metadata.DefaultTenant && o.Authorize(access.Describe, access.Topic, t.Name) == nil {
			visible = append(visible, t)
		}
	}
	views, err := ops.RefreshShards(ctx, o.broker).Views(ctx, o.broker, broker.PartitionsOf(slices.Values(visible)))
	if err != nil {
		return nil, err
	}
	all := []apitypes.Topic{}
	for _, t := range visible {
		all = append(all, o.describeTopic(t, views))
	}
	return all, nil
}

// Topic describes a topic, which may be named by its own name or by its Kafka name.
func (o *Operator) Topic(ctx context.Context, name string) (apitypes.Topic, error) {
	t, err := o.KafkaTopic(access.Describe, name)
	if err != nil {
		return apitypes.Topic{}, err
	}
	views, err := ops.RefreshShards(ctx, o.broker).Views(ctx, o.broker, t.Partitions)
	if err != nil {
		return apitypes.Topic{}, err
	}
	d := o.describeTopic(t, views)
	if len(views) == len(t.Partitions) {
		d.Account, d.AsQueue, d.Expiry = o.UncheckedTopicAccount(ctx, t), o.TopicBacklog(ctx, t), o.TopicExpiry(ctx, t)
	}
	return d, nil
}

// describeTopic describes a topic. A partition without a view is unknown.
func (o *Operator) describeTopic(t *shard.Topic, views map[*shard.Partition]*shard.View) apitypes.Topic {
	d := apitypes.Topic{
		Name:           t.Name,
		KafkaName:      ops.KafkaNameOf(o.broker, t),
		Mirrored:       t.Mirror.Phase.Closed(),
		SettingsHidden: !o.MaySeeSettings(access.Topic, t.Name),
	}
	if !d.SettingsHidden {
		d.Settings, d.Warnings = map[string]string{}, o.broker.Metadata.SettingWarnings(t)
		for _, c := range t.Config {
			d.Settings[c.Name] = c.Value
		}
	}
	for _, p := range t.Partitions {
		part := apitypes.Partition{Partition: p.Number(), Shard: uint32(p.Shard()), Leader: uint64(p.Leader()), Unknown: views[p] == nil}
		if v := views[p]; v != nil {
			part.Start, part.End, part.Bytes, part.Tiered = int64(v.Start), int64(v.High), v.Bytes, describeTiered(v)
		}
		d.Partitions = append(d.Partitions, part)
	}
	return d
}

// KafkaTopic checks a permission, and returns an object that Kafka clients see. An object's own
// name takes precedence over another object's Kafka name.
func (o *Operator) KafkaTopic(a access.Action, name string) (*shard.Topic, error) {
	if err := o.Authorize(a, access.Topic, name); err != nil {
		return nil, err
	}
	t := cmp.Or(o.broker.Metadata.TopicOf(o.Tenant, name), o.broker.Metadata.Topic(name))
	if t == nil || o.Tenant != metadata.DefaultTenant || ops.KafkaNameOf(o.broker, t) == "" {
		return nil, ops.Errorf(ops.NotFound, "no topic '%s' in vhost '%s'", name, o.Tenant)
	}
	return t, nil
}

// CreateTopic creates a topic. It fails with Conflict if the name is taken.
func (o *Operator) CreateTopic(ctx context.Context, name string, spec apitypes.NewTopic) error {
	if err := o.Authorize(access.Create, access.Topic, name); err != nil {
		return err
	}
	if o.Tenant != metadata.DefaultTenant {
		return ops.Errorf(ops.Invalid, "topics can be created only in the vhost %s", metadata.DefaultTenant)
	}
	t := metadata.NewTopic{Name: name, Partitions: cmp.Or(spec.Partitions, -1), Replication: -1}
	for _, setting := range slices.Sorted(maps.Keys(spec.Settings)) {
		t.Config = append(t.Config, metadata.Config{Name: setting, Value: spec.Settings[setting]})
	}
	return ops.NewDefiner(o.broker, shard.ClientOf(ctx)).CreateTopic(ctx, t)
}

// AlterTopic changes a topic's settings and adds partitions. It validates both before it changes
// either.
func (o *Operator) AlterTopic(ctx context.Context, name string, change apitypes.TopicChange) error {
	if err := o.authorizeAlter(name, change.Partitions != 0, len(change.Set)+len(change.Reset) > 0); err != nil {
		return err
	}
	t, err := o.KafkaTopic(access.Describe, name)
	if err != nil {
		return err
	}
	alter := []metadata.AlterTopic{{UUID: t.UUID, Changes: ConfigChanges(change.ConfigChange)}}
	grow := []metadata.GrowTopic{{Name: ops.KafkaNameOf(o.broker, t), Partitions: change.Partitions}}
	if len(alter[0].Changes) == 0 && change.Partitions == 0 {
		return ops.Errorf(ops.Invalid, "nothing to change: give partitions, or settings to set or reset")
	}
	for _, validateOnly := range []bool{true, false} {
		if len(alter[0].Changes) > 0 {
			err = ops.AwaitTopicResult(ctx, func(done func([]metadata.TopicResult)) {
				o.broker.Metadata.AlterTopics(shard.ClientOf(ctx), alter, validateOnly, done)
			})
		}
		if err == nil && change.Partitions != 0 {
			err = ops.AwaitTopicResult(ctx, func(done func([]metadata.TopicResult)) {
				o.broker.Metadata.CreatePartitions(shard.ClientOf(ctx), grow, validateOnly, done)
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ConfigChanges returns a request's changes of settings: those that it sets, by name, and then those that it resets.
func ConfigChanges(c apitypes.ConfigChange) (changes []metadata.ConfigChange) {
	for _, name := range slices.Sorted(maps.Keys(c.Set)) {
		changes = append(changes, metadata.ConfigChange{Op: metadata.ConfigSet, Name: name, Value: c.Set[name]})
	}
	for _, name := range c.Reset {
		changes = append(changes, metadata.ConfigChange{Op: metadata.ConfigDelete, Name: name})
	}
	return changes
}

// PurgeTopic deletes all records of a topic, one partition at a time.
func (o *Operator) PurgeTopic(ctx context.Context, name string) error {
	t, err := o.KafkaTopic(access.Delete, name)
	if err != nil {
		return err
	}
	for _, p := range t.Partitions {
		_, err := broker.AwaitValueContext(ctx, func(done func(record.Offset, error)) { p.DeleteRecords(shard.ClientOf(ctx), -1, done) })
		if err != nil {
			return fmt.Errorf("purging partition %d: %w", p.Number(), err)
		}
	}
	return nil
}

// TrimTopic deletes the records before an offset, one partition at a time, and returns by how many
// offsets the log start offsets advanced. An offset beyond the end of every selected partition is
// Invalid, because it is almost certainly a mistake.
func (o *Operator) TrimTopic(ctx context.Context, name string, trim apitypes.TopicTrim) (deleted int64, err error) {
	t, err := o.KafkaTopic(access.Delete, name)
	if err != nil {
		return 0, err
	}
	selected, before := t.Partitions, record.Offset(trim.Before)
	if len(trim.Partitions) > 0 {
		selected = nil
	}
	for _, number := range slices.Compact(slices.Sorted(slices.Values(trim.Partitions))) {
		if number < 0 || int(number) >= len(t.Partitions) {
			return 0, ops.Errorf(ops.NotFound, "the topic '%s' has no partition %d", name, number)
		}
		selected = append(selected, t.Partitions[number])
	}
	views, err := o.broker.AwaitViews(ctx, selected, shard.Fresh)
	if err != nil {
		return 0, err
	}
	if before < 0 || !slices.ContainsFunc(views, func(v shard.View) bool { return before <= v.High }) {
		return 0, ops.Errorf(ops.Invalid, "offset %d is negative, or beyond the end of every selected partition of '%s'", before, name)
	}
	for i, p := range selected {
		start, keep := views[i].Start, min(before, views[i].High)
		_, err := broker.AwaitValueContext(ctx, func(done func(record.Offset, error)) { p.DeleteRecordsExactly(shard.ClientOf(ctx), keep, done) })
		if err != nil {
			return deleted, fmt.Errorf("trimming partition %d: %w", p.Number(), err)
		}
		deleted += int64(max(keep-start, 0))
	}
	return deleted, nil
}

// DeleteTopic deletes a topic with its records, into the trash unless permanent is set.
// The result is nil unless it went there.
func (o *Operator) DeleteTopic(ctx context.Context, name string, permanent bool) (*apitypes.InTrash, error) {
	t, err := o.KafkaTopic(access.Delete, name)
	if err != nil {
		return nil, err
	}
	err = ops.AwaitTopicResult(ctx, func(done func([]metadata.TopicResult)) {
		o.broker.Metadata.DeleteTopics(o.DeletingClient(ctx, permanent), []metadata.TopicRef{{UUID: t.UUID}}, done)
	})
	if err != nil {
		return nil, err
	}
	return o.InTrash(t), nil
}

// describeTiered says where a partition's records are. It returns nil if none is in object storage.
func describeTiered(v *shard.View) *apitypes.TieredPartition {
	if v.TieredEnd == 0 {
		return nil
	}
	return &apitypes.TieredPartition{End: int64(v.TieredEnd), Bytes: v.TieredBytes, LocalStart: int64(v.LocalStart), LocalBytes: v.LocalBytes}
}

// authorizeAlter checks the permissions to change a topic's or stream's partitions and its
// settings, which are separate in Kafka and Kinesis.
func (o *Operator) authorizeAlter(name string, partitions, settings bool) (err error) {
	if partitions || !settings {
		err = o.Authorize(access.Alter, access.Topic, name)
	}
	if err == nil && settings {
		err = o.Authorize(access.AlterConfigs, access.Topic, name)
	}
	return err
}
