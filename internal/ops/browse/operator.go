package browse

import (
	"context"
	"iter"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Operator performs the operations that open and read logs. The embedded Operator supplies the principal and the
// vhost, and decides every permission.
type Operator struct {
	*ops.Operator
	node   ops.Node
	broker *broker.Broker
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator { return &Operator{o, o.Node(), o.Node().Broker()} }

// Object says what a name stands for.
type Object struct {
	Name string
	// Type is apitypes.TypeQueue, TypeStream or TypeTopic.
	Type string
	// IsTopic and IsStream are as for a Log. IsQueue is set if OpenQueue finds the object.
	IsTopic, IsStream, IsQueue bool
}

func objectOf(t *shard.Topic) Object {
	d := t.Definition
	return Object{
		Name:     t.Name,
		Type:     ops.ObjectType(t),
		IsTopic:  d == nil,
		IsStream: d != nil && d.IsStream(),
		IsQueue:  len(t.Partitions) == 1,
	}
}

// Lookup returns what a name in the vhost stands for; the Object is zero unless it is found. It needs no right on
// the object, so that a form can check a name that it refers to.
func (o *Operator) Lookup(name string) (x Object, found bool) {
	t := o.broker.Metadata.TopicOf(o.Tenant, name)
	if t == nil {
		return x, false
	}
	return objectOf(t), true
}

// Open returns the partitions of a topic, queue or stream, if the principal may perform an action on it.
func (o *Operator) Open(need access.Action, name string) ([]*Log, error) {
	parts := o.broker.QueuesOf(o.Tenant, name)
	if len(parts) == 0 {
		return nil, missing("topic or queue", name)
	}
	if err := o.Authorize(need, access.Topic, name); err != nil {
		return nil, err
	}
	return logsOf(parts), nil
}

// OpenQueue is Open for a queue, a stream or a topic with one partition.
func (o *Operator) OpenQueue(need access.Action, name string) (*Log, error) {
	q := o.broker.Queue(o.Tenant, name)
	if q == nil {
		return nil, missing("queue", name)
	}
	if err := o.Authorize(need, access.Topic, name); err != nil {
		return nil, err
	}
	return (*Log)(q), nil
}

func missing(what, name string) error {
	return ops.Errorf(ops.NotFound, "there is no %s called %q", what, name)
}

// ListQueues returns the queues and streams that the principal may describe, sorted by name.
func (o *Operator) ListQueues() (all []*Log) {
	for q := range o.broker.ListQueues(o.Tenant) {
		if o.Authorize(access.Describe, access.Topic, q.Name()) == nil {
			all = append(all, (*Log)(q))
		}
	}
	return all
}

// ListTopics returns the topics that the principal may describe, sorted by name.
func (o *Operator) ListTopics() (all []Object) {
	for t := range o.broker.Metadata.TopicsOf(o.Tenant) {
		if t.Definition == nil && o.Authorize(access.Describe, access.Topic, t.Name) == nil {
			all = append(all, objectOf(t))
		}
	}
	return all
}

// FindSilent returns the shards whose figures are unknown; see ops.Silent.
func (o *Operator) FindSilent(ctx context.Context) ops.Silent { return ops.FindSilent(ctx, o.broker) }

// RequireAnswer returns an Unavailable error if any of the logs lies in a silent shard.
func (o *Operator) RequireAnswer(ctx context.Context, logs ...*Log) error {
	return ops.FindSilentOf(ctx, o.broker, partitionsOf(logs)...).Err()
}

// RenewBounds makes the logs' LastBounds recent.
func (o *Operator) RenewBounds(ctx context.Context, logs []*Log) error {
	return o.broker.RenewBounds(ctx, partitionsOf(logs), shard.Recent)
}

// RenewAllBounds prepares LastBounds for a list of the vhost's logs, except those in silent shards. It accepts cached bounds.
func (o *Operator) RenewAllBounds(ctx context.Context, silent ops.Silent) error {
	return silent.RenewBounds(ctx, o.broker, broker.PartitionsOf(o.broker.Metadata.TopicsOf(o.Tenant)), shard.Cached)
}

// AwaitRecords waits until one of a topic's logs has a record at or after the offset that next has for its number,
// or until the timeout, and renews their LastBounds. It fails only if ctx ends.
func (o *Operator) AwaitRecords(ctx context.Context, logs []*Log, next map[int32]record.Offset, timeout time.Duration) error {
	wanted := make([]shard.Interest, len(logs))
	for i, l := range logs {
		wanted[i] = shard.Interest{Partition: l.partition(), Seen: next[l.Number()], Stable: true}
	}
	woken := make(chan struct{}, 1) // one Wait wakes once
	w := o.broker.NewWaiter(func() { woken <- struct{}{} })
	defer w.Cancel()
	w.Wait(wanted, 1, timeout)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-woken:
		return nil
	}
}

// Decoder returns a decoder with the log's current schemas.
func (o *Operator) Decoder(l *Log) *inspect.Decoder {
	return o.node.Searches().Schemas.Decoder(o.broker, l.queue())
}

// WatchSchemas returns a channel that is closed, and replaced, when an attached schema may have changed.
func (o *Operator) WatchSchemas() <-chan struct{} {
	_, changed := o.broker.Metadata.WatchParameters()
	return changed
}

// OldestMessage returns how long the first message of a queue has waited, or 0 if that is unknown.
func (o *Operator) OldestMessage(ctx context.Context, l *Log) time.Duration {
	return o.node.Meter().OldestMessage(ctx, l.queue())
}

// SourceConsumers returns the number of consumers of a queue whose dead letters are in target, which a redrive would
// reach. The right to read the dead letters is enough.
func (o *Operator) SourceConsumers(target *Log, source string) int64 {
	q := o.broker.Queue(o.Tenant, source)
	if q == nil || o.Authorize(access.Consume, access.Topic, target.Name()) != nil {
		return 0
	}
	return q.Stats().Consumers
}

// Source is a binding that leads to a queue.
type Source struct{ Exchange, Key string }

// Sources returns up to limit of the bindings that lead to a queue.
func (o *Operator) Sources(ctx context.Context, l *Log, limit int) ([]Source, error) {
	return broker.AwaitValueContext(ctx, func(done func([]Source, error)) {
		o.broker.Metadata.BindingsTo(o.Tenant, l.Name(), false, func(all iter.Seq[metadata.Binding]) {
			var list []Source
			for b := range all {
				if len(list) == limit {
					break
				}
				list = append(list, Source{b.Source, b.Key})
			}
			done(list, nil)
		})
	})
}

// Send sets a record's timestamp, and writes it to the topic, queue or stream that a log belongs to. It needs the
// right to produce, and returns once the record is committed. It reports whether a FIFO queue skipped a duplicate.
func (o *Operator) Send(ctx context.Context, to *Log, rec *record.Record) (duplicate bool, err error) {
	if err := o.Authorize(access.Produce, access.Topic, to.Name()); err != nil {
		return false, err
	}
	rec.Timestamp = o.broker.Now().UnixMilli()
	return ops.SendRecord(ctx, o.broker, to.queue(), rec)
}
