package browse

import (
	"cmp"
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// TopicDetails describes a topic and its partitions.
type TopicDetails struct {
	Logs      []*Log
	KafkaName string
	// Created is in ms since the Unix epoch.
	Created    int64
	Partitions []Partition
	// Account, AsQueue and Expiry are as in apitypes.Topic.
	Account *apitypes.Account
	AsQueue *apitypes.Backlog
	Expiry  *apitypes.Expiry
	// Settings and the Warnings about them are empty unless MaySeeSettings is set.
	MaySeeSettings bool
	Settings       []Setting
	Warnings       []string
}

// Partition describes a partition of a topic.
type Partition struct {
	Number     int32
	Start, End int64
	Size       int64
	Shard      record.ShardID
	Leader     record.NodeID
	Open       int64 // records from the first open transaction on
	// TieredBytes are in object storage, and LocalBytes on the disk of one replica.
	TieredBytes, LocalBytes int64
}

// Setting is one of Kafka's topic settings.
type Setting struct {
	Name, Value, Default, Doc string
	// Changed is set if the topic has a value of its own. A setting that is not Honoured is only stored.
	Changed, Honoured bool
}

// TopicDetails describes a topic of the default vhost, and renews its logs' LastBounds. It needs the right to describe it.
func (o *Operator) TopicDetails(ctx context.Context, name string) (*TopicDetails, error) {
	t := o.broker.Metadata.TopicOf(o.Tenant, name)
	if t == nil || t.Definition != nil || o.Tenant != ops.DefaultVhost {
		return nil, missing("topic", name)
	}
	if err := o.Authorize(access.Describe, access.Topic, name); err != nil {
		return nil, err
	}
	if err := ops.FindSilentOf(ctx, o.broker, t.Partitions...).Err(); err != nil {
		return nil, err
	}
	views, err := o.broker.AwaitViews(ctx, t.Partitions, shard.Recent)
	if err != nil {
		return nil, err
	}
	d := &TopicDetails{
		KafkaName: cmp.Or(t.Spelled, t).Name, Created: t.Created, MaySeeSettings: o.MaySeeSettings(access.Topic, name),
		Account: o.TopicAccount(ctx, t), AsQueue: topics.For(o.Operator).TopicBacklog(ctx, t), Expiry: topics.For(o.Operator).TopicExpiry(ctx, t),
	}
	for i, p := range t.Partitions {
		v := &views[i]
		d.Logs = append(d.Logs, (*Log)(o.broker.QueueOf(p)))
		d.Partitions = append(d.Partitions, Partition{
			Number: p.Number(), Start: int64(v.Start), End: int64(v.High), Size: v.Bytes, Shard: p.Shard(), Leader: p.Leader(),
			Open: int64(v.High - v.Stable), TieredBytes: v.TieredBytes, LocalBytes: v.LocalBytes,
		})
	}
	if d.MaySeeSettings {
		d.Settings, d.Warnings = settingsOf(o.broker.Metadata, t), o.broker.Metadata.SettingWarnings(t)
	}
	return d, nil
}

// settingsOf lists all of a topic's settings, with the defaults of those that it has not changed.
func settingsOf(meta *metadata.Metadata, t *shard.Topic) (all []Setting) {
	brokers := meta.DynamicSettings()
	for d := range topic.EffectiveConfigDefs(meta.HasObjectStorage()) {
		s := Setting{Name: d.Name, Value: d.Default, Default: d.Default, Doc: d.Doc, Honoured: d.Honoured}
		if t.InheritsDefaults() {
			s.Value, s.Default = brokers.Default(d), brokers.Default(d)
		}
		if i := slices.IndexFunc(t.Config, func(c metadata.Config) bool { return c.Name == d.Name }); i >= 0 {
			s.Value, s.Changed = t.Config[i].Value, true
		}
		all = append(all, s)
	}
	return all
}

// Retention says which records a topic keeps.
type Retention struct {
	Compact bool
	// Ms and Bytes are negative if there is no such limit. Bytes applies to each partition.
	Ms, Bytes int64
}

// Retention returns the retention of a log's topic; visible is false if the principal may not see its settings.
func (o *Operator) Retention(l *Log) (r Retention, visible bool) {
	if !o.MaySeeSettings(access.Topic, l.Name()) {
		return r, false
	}
	s := l.queue().Topic().Settings
	if !s.Delete {
		return Retention{s.Compact, -1, -1}, true
	}
	return Retention{s.Compact, s.RetentionMs, s.RetentionBytes}, true
}
