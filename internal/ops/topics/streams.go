package topics

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Streams returns the Kinesis streams and Redis streams that the principal may describe, sorted
// by name. It includes a topic only if Kinesis or Redis clients have stored settings or groups
// with it.
func (o *Operator) Streams(ctx context.Context) ([]apitypes.Stream, error) {
	silent := ops.RefreshShards(ctx, o.broker)
	hasGroups := map[record.TopicID]bool{}
	withGroups, err := silent.PartitionsWithGroups(ctx, o.broker)
	if err != nil {
		return nil, err
	}
	for _, log := range withGroups {
		if t := log.Topic(); t != nil {
			hasGroups[t.ID] = true
		}
	}
	all := []apitypes.Stream{}
	for t := range o.broker.Metadata.TopicsOf(o.Tenant) {
		if (ops.IsStream(t) || hasGroups[t.ID]) && o.Authorize(access.Describe, access.Topic, t.Name) == nil {
			s, err := o.summarizeStream(ctx, t, silent)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

// compactedWarning explains a count that only a read of the whole stream could correct.
const compactedWarning = "the number of entries includes those that compaction has removed; XLEN counts the remaining ones"

// countEntries sets the entries and bytes of a stream.
func (o *Operator) countEntries(ctx context.Context, t *shard.Topic, s *apitypes.Stream) error {
	if err := o.broker.RenewBounds(ctx, t.Partitions, shard.Recent); err != nil {
		return err
	}
	for _, log := range t.Partitions {
		// After another error the partition is being created or deleted, or is unreadable.
		entries, err := log.CountEntries(shard.CountRequest{}, nil)
		if errors.Is(err, broker.ErrUnavailable) {
			return err
		}
		bounds, _ := log.LastBounds()
		s.Entries, s.Bytes = s.Entries+entries.Len, s.Bytes+bounds.Bytes
		if entries.Compacted() {
			s.Warnings = []string{compactedWarning}
		}
	}
	return nil
}

func (o *Operator) summarizeStream(ctx context.Context, t *shard.Topic, silent ops.Silent) (apitypes.Stream, error) {
	s := apitypes.Stream{
		Name:      t.Name,
		Type:      apitypes.RedisStream,
		KafkaName: ops.KafkaNameOf(o.broker, t),
		Mirrored:  t.Mirror.Phase.Closed(),
		Unknown:   silent.Hides(t.Partitions...),
	}
	if !ops.IsStream(t) {
		s.Type = apitypes.TypeTopic
	}
	if !s.Unknown {
		if err := o.countEntries(ctx, t, &s); err != nil {
			return s, err
		}
	}
	if d, _ := kinesis.DefinitionOf(t); d != nil {
		s.Type, s.Mode, s.OpenShards = apitypes.KinesisStream, d.Mode, len(t.Lineage().Open)
		for _, c := range d.Consumers {
			s.Consumers = append(s.Consumers, c.Name)
		}
	}
	// Kinesis and RabbitMQ describe a stream with its retention. Kafka treats a topic's as a setting.
	switch {
	case !ops.IsStream(t) && !o.MaySeeSettings(access.Topic, t.Name):
		s.SettingsHidden = true
	case t.Settings.Delete:
		s.RetentionMs = new(t.Settings.RetentionMs)
	default:
		s.RetentionMs = new(int64(-1))
	}
	return s, nil
}

// Stream describes a stream with its shards, consumers and Redis groups. It also describes a topic that
// Streams does not list.
func (o *Operator) Stream(ctx context.Context, name string) (s apitypes.Stream, err error) {
	t, err := o.streamTopic(access.Describe, name)
	if err != nil {
		return s, err
	}
	silent := ops.RefreshShards(ctx, o.broker)
	if silent.Hides(t.Partitions...) {
		return s, silent.Of(t.Partitions...).Err()
	}
	if s, err = o.summarizeStream(ctx, t, silent); err != nil {
		return s, err
	}
	s.Account = o.UncheckedTopicAccount(ctx, t)
	warnings, err := o.SettingWarnings(ctx, t)
	if err != nil {
		return s, err
	}
	s.Warnings = append(s.Warnings, warnings...)
	withGroups, err := silent.PartitionsWithGroups(ctx, o.broker)
	if err != nil {
		return s, err
	}
	for _, log := range t.Partitions {
		if !slices.Contains(withGroups, log) {
			continue
		}
		groups, err := o.node.Meter().RedisGroups(ctx, o.broker, log)
		if err != nil {
			return s, err
		}
		for i := range groups {
			if g := &groups[i]; o.MayDescribeGroup(g) {
				s.Groups = append(s.Groups, o.DescribeGroup(g))
			}
		}
	}
	if s.Type == apitypes.KinesisStream {
		s.Shards, err = o.kinesisShards(ctx, t)
	} else if len(t.Partitions) == 1 && o.Authorize(access.Consume, access.Topic, name) == nil { // as for XINFO STREAM
		s.FirstID, s.LastID, err = entryIDRange(ctx, o.broker, t.Partitions[0])
	}
	return s, err
}

func (o *Operator) kinesisShards(ctx context.Context, t *shard.Topic) (all []apitypes.StreamShard, _ error) {
	for _, s := range kinesis.NewAdmin(ctx, o.broker, t).Shards() {
		d := apitypes.StreamShard{
			ID:        s.ID,
			Open:      s.Closed == 0,
			Parents:   s.ParentIDs,
			Partition: s.Partition,
			FirstKey:  s.FirstKey,
			LastKey:   s.LastKey,
		}
		if s.Partition != topic.NoPartition {
			extent, log, err := t.Extent(s.KinesisShard)
			if err != nil {
				return nil, err
			}
			d.Records = int64(max(extent.To-max(extent.From, log.LogStartOffset()), 0))
		}
		all = append(all, d)
	}
	return all, nil
}

// streamTopic checks a permission, and returns a stream or topic.
func (o *Operator) streamTopic(a access.Action, name string) (*shard.Topic, error) {
	if err := o.Authorize(a, access.Topic, name); err != nil {
		return nil, err
	}
	switch t := o.broker.Metadata.TopicOf(o.Tenant, name); {
	case t == nil:
		return nil, ops.Errorf(ops.NotFound, "no stream '%s' in vhost '%s'", name, o.Tenant)
	case t.Definition != nil && !t.Definition.IsStream():
		return nil, ops.Errorf(ops.Conflict, "'%s' is not a stream, but a queue", name)
	default:
		return t, nil
	}
}

// deletableStream returns a stream that the principal may trim or delete. A Kafka topic is a
// Conflict, even if Redis clients read it.
func (o *Operator) deletableStream(name string) (*shard.Topic, error) {
	t, err := o.streamTopic(access.Delete, name)
	if err == nil && !ops.IsStream(t) {
		return nil, ops.Errorf(ops.Conflict, "'%s' is not a stream, but a topic: use 'polylog topic trim' or 'polylog topic delete'", name)
	}
	return t, err
}

// CreateStream creates a stream. It fails with Conflict if the name is taken.
func (o *Operator) CreateStream(ctx context.Context, name string, spec apitypes.NewStream) error {
	if err := o.Authorize(access.Create, access.Topic, name); err != nil {
		return err
	}
	taken := ops.Errorf(ops.Conflict, "a stream, topic or queue called '%s' exists already", name)
	switch {
	case o.broker.Metadata.TopicOf(o.Tenant, name) != nil:
		return taken
	case spec.Type == apitypes.KinesisStream:
		d := kinesis.Definition{Name: name, Tenant: o.Tenant, Shards: cmp.Or(spec.Shards, 1), RetentionHours: spec.RetentionHours}
		return fromKinesis(d.Create(shard.ClientOf(ctx), o.broker))
	case spec.Type != apitypes.RedisStream:
		return ops.Errorf(ops.Invalid, "the type of a stream is kinesis or redis, not %q", spec.Type)
	case spec.StreamChange != apitypes.StreamChange{}:
		return ops.Errorf(ops.Invalid, "only Kinesis streams take shards and a retention in hours")
	}
	created, err := broker.AwaitValueContext(ctx, func(done func(bool, error)) {
		o.broker.CreateStream(shard.ClientOf(ctx), o.Tenant, name, func(_ *shard.Topic, created bool, err error) { done(created, err) })
	})
	if err == nil && !created {
		return taken
	}
	return err
}

// AlterStream reshards a Kinesis stream into shards of equal size, or changes its retention.
func (o *Operator) AlterStream(ctx context.Context, name string, change apitypes.StreamChange) error {
	if change == (apitypes.StreamChange{}) {
		return ops.Errorf(ops.Invalid, "nothing to change: give the number of shards or the retention")
	}
	if err := o.authorizeAlter(name, change.Shards != 0, change.RetentionHours != 0); err != nil {
		return err
	}
	return o.withKinesis(ctx, access.Describe, name, func(a kinesis.Admin) error { return a.Change(change.Shards, change.RetentionHours) })
}

// SplitShard splits an open shard of a Kinesis stream in two.
func (o *Operator) SplitShard(ctx context.Context, name string, split apitypes.ShardSplit) error {
	return o.withKinesis(ctx, access.Alter, name, func(a kinesis.Admin) error { return a.Split(split.Shard, split.HashKey) })
}

// MergeShards merges two adjacent open shards of a Kinesis stream, given in either order.
func (o *Operator) MergeShards(ctx context.Context, name string, merge apitypes.ShardMerge) error {
	return o.withKinesis(ctx, access.Alter, name, func(a kinesis.Admin) error { return a.Merge(merge.Shard, merge.Adjacent) })
}

// RegisterStreamConsumer registers a consumer of a Kinesis stream for enhanced fan-out.
func (o *Operator) RegisterStreamConsumer(ctx context.Context, name, consumer string) error {
	return o.withKinesis(ctx, access.Consume, name, func(a kinesis.Admin) error { return a.RegisterConsumer(consumer) })
}

// DeregisterStreamConsumer deletes a registered consumer of a Kinesis stream.
func (o *Operator) DeregisterStreamConsumer(ctx context.Context, name, consumer string) error {
	return o.withKinesis(ctx, access.Consume, name, func(a kinesis.Admin) error { return a.DeregisterConsumer(consumer) })
}

func (o *Operator) withKinesis(ctx context.Context, a access.Action, name string, change func(kinesis.Admin) error) error {
	t, err := o.streamTopic(a, name)
	if err != nil {
		return err
	}
	if d, _ := kinesis.DefinitionOf(t); d == nil {
		return ops.Errorf(ops.Conflict, "'%s' is not a Kinesis stream", name)
	}
	return fromKinesis(change(kinesis.NewAdmin(ctx, o.broker, t)))
}

// fromKinesis converts an error of package kinesis to an error with an ErrorKind.
func fromKinesis(err error) error {
	refusal, ok := errors.AsType[*aws.Error](err)
	switch {
	case !ok:
		return err
	case kinesis.IsNotFound(err):
		return ops.Errorf(ops.NotFound, "%s", refusal.Message)
	case kinesis.IsConflict(err):
		return ops.Errorf(ops.Conflict, "%s", refusal.Message)
	}
	return ops.Errorf(ops.Invalid, "%s", refusal.Message)
}

// TrimStream deletes all but the newest entries of each partition, and returns how many it
// deleted.
func (o *Operator) TrimStream(ctx context.Context, name string, trim apitypes.StreamTrim) (deleted int64, err error) {
	t, err := o.deletableStream(name)
	if err != nil {
		return 0, err
	}
	if trim.Keep < 0 {
		return 0, ops.Errorf(ops.Invalid, "the number of entries to keep must not be negative")
	}
	if err := ops.SyncShards(ctx, o.broker); err != nil {
		return 0, err
	}
	for _, log := range t.Partitions {
		entries, err := log.CountEntries(shard.CountRequest{Keep: &trim.Keep}, nil)
		if err != nil {
			return deleted, err
		}
		if surplus := entries.Len - trim.Keep; surplus > 0 {
			if _, err := broker.AwaitValueContext(ctx, func(done func(record.Offset, error)) {
				log.DeleteRecordsExactly(shard.ClientOf(ctx), entries.Kept, done)
			}); err != nil {
				return deleted, err
			}
			deleted += surplus
		}
	}
	return deleted, nil
}

// DeleteStream deletes a stream with its entries, consumers and Redis groups, into the trash unless permanent is set.
// The result is nil unless it went there.
func (o *Operator) DeleteStream(ctx context.Context, name string, permanent bool) (*apitypes.InTrash, error) {
	t, err := o.deletableStream(name)
	if err != nil {
		return nil, err
	}
	err = broker.AwaitContext(ctx, func(done func(error)) {
		o.broker.Metadata.DeleteQueue(o.DeletingClient(ctx, permanent), t, done)
	})
	if err != nil {
		return nil, err
	}
	return o.InTrash(t), nil
}
