package ops

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// queue checks a permission on a queue, and returns the queue. A topic with one partition is a
// queue too.
func (o *Operator) queue(need access.Action, name string) (*queues.Queue, error) {
	if err := o.Authorize(need, access.Topic, name); err != nil {
		return nil, err
	}
	if q := o.broker.Queue(o.Tenant, name); q != nil {
		return q, o.checkLock(q)
	}
	if len(o.broker.QueuesOf(o.Tenant, name)) > 0 {
		return nil, Errorf(NotFound, "no queue '%s' in vhost '%s', but a topic", name, o.Tenant)
	}
	return nil, Errorf(NotFound, "no queue '%s' in vhost '%s'", name, o.Tenant)
}

// catchUp waits until this node's counts of a queue are current, or its leader fails to answer.
func catchUp(ctx context.Context, q *queues.Queue) error {
	return broker.AwaitContext(ctx, func(done func(error)) { q.CatchUp(func() { done(nil) }) })
}

// QueueType returns the value of apitypes.Queue.Type for a queue.
func QueueType(q *queues.Queue) string {
	switch _, bySQS := sqs.DefinitionOf(q); {
	case q.Definition() == nil:
		return apitypes.TypeTopic
	case q.IsStream():
		return apitypes.TypeStream
	case !bySQS:
		return apitypes.TypeQueue
	case q.OwnSettings().Grouped:
		return apitypes.TypeFIFO
	}
	return apitypes.TypeSQS
}

// summarizeQueue returns the short description of a queue that is used in lists of queues. The
// caller has renewed its bounds.
func (o *Operator) summarizeQueue(q *queues.Queue, silent Silent) apitypes.Queue {
	p := q.Partition()
	out := apitypes.Queue{
		Tenant:   q.Tenant(),
		Name:     q.Name(),
		Type:     QueueType(q),
		Durable:  true,
		Unknown:  silent.Hides(p),
		Mirrored: q.IsMirror(),
	}
	d := q.Definition()
	out.Topic = d == nil
	if !out.Topic {
		out.Durable, out.AutoDelete, out.Exclusive, out.Arguments = d.Durable, d.AutoDelete, d.Exclusive, DecodeArguments(d.Arguments)
	}
	if out.Unknown {
		return out
	}
	s, rates := q.Stats(), o.node.Sampler().Rates(q)
	bounds, _ := p.LastBounds()
	out.Ready = s.Ready
	out.Unacked = s.Unacked
	out.Scheduled = s.Scheduled
	out.Dying = s.DeadLettering
	out.Bytes = s.Bytes
	out.Consumers = s.Consumers
	out.Published, out.Delivered, out.Redelivered, out.Settled = s.Published, s.Delivered, s.Redelivered, s.Settled
	out.PublishRate, out.SettleRate, out.FirstOffset, out.NextOffset = rates.Published, rates.Settled, int64(bounds.Start), int64(bounds.High)
	if f := p.FailedRead(); f != nil {
		out.Stalled = fmt.Sprintf("at offset %d: %v", f.Offset, f.Err)
	}
	return out
}

// Queues lists the queues and streams that the principal may describe, sorted by name.
func (o *Operator) Queues(ctx context.Context) ([]apitypes.Queue, error) {
	var visible []*queues.Queue
	var parts []*shard.Partition
	for q := range o.broker.ListQueues(o.Tenant) {
		if o.Authorize(access.Describe, access.Topic, q.Name()) == nil {
			visible, parts = append(visible, q), append(parts, q.Partition())
		}
	}
	silent := FindSilent(ctx, o.broker)
	if err := silent.RenewBounds(ctx, o.broker, parts, shard.Cached); err != nil {
		return nil, err
	}
	list := []apitypes.Queue{}
	for _, q := range visible {
		list = append(list, o.summarizeQueue(q, silent))
	}
	return list, nil
}

// Queue describes a queue, with its settings.
func (o *Operator) Queue(ctx context.Context, name string) (apitypes.Queue, error) {
	q, err := o.queue(access.Describe, name)
	if err != nil {
		return apitypes.Queue{}, err
	}
	return o.describeQueue(ctx, q)
}

// RecountTime is how long a description waits for a queue's current settings and counts. During
// an outage it shows those of this node's replica, if there is one.
const RecountTime = time.Second

func (o *Operator) describeQueue(ctx context.Context, q *queues.Queue) (apitypes.Queue, error) {
	silent := FindSilentOf(ctx, o.broker, q.Partition())
	brief, cancel := o.broker.WithTimeout(ctx, RecountTime)
	defer cancel()
	// The effective settings come from this node's replica, which may not have the last change yet.
	_ = broker.AwaitContext(brief, func(done func(error)) { o.broker.ReadBarrier(q.Partition().Shard(), done) })
	_ = Recount(brief, []*queues.Queue{q})
	if err := silent.RenewBounds(ctx, o.broker, []*shard.Partition{q.Partition()}, shard.Recent); err != nil {
		return apitypes.Queue{}, err
	}
	out := o.summarizeQueue(q, silent)
	out.Settings = describeSettings(q)
	if target := MissingTarget(o.broker, q); target != "" {
		out.Warnings = []string{"the dead-letter " + target + " does not exist: " + FateOfDeadLetters(q)}
	}
	out.AtLeastOnce = q.AtLeastOnce()
	if !out.Unknown {
		out.DeadLettersStuck, out.Account = o.stuckDeadLetters(ctx, q), o.queueAccount(ctx, q)
	}
	ineffective, err := o.SettingWarnings(ctx, q.Topic())
	if err != nil {
		return out, err
	}
	out.Warnings = append(out.Warnings, ineffective...)
	if d, _ := sqs.DefinitionOf(q); d != nil {
		out.Attributes, out.Tags = d.Effective(), d.Tags
	}
	policies, err := broker.AwaitValueContext(ctx, func(done func([]*metadata.Policy, error)) {
		o.broker.PoliciesOf([]*queues.Queue{q}, func(user, operator []*metadata.Policy) { done(slices.Concat(user, operator), nil) })
	})
	for _, p := range policies {
		if p != nil {
			out.Policies = append(out.Policies, p.Name)
			out.Warnings = append(out.Warnings, invalidStrategy(p)...)
		}
	}
	return out, err
}

// DeclareQueue creates a queue, a stream or an SQS queue. If an equivalent one exists, created is
// false; one that differs is a Conflict.
func (o *Operator) DeclareQueue(ctx context.Context, name string, n *apitypes.NewQueue) (_ apitypes.Queue, created bool, err error) {
	if err := o.Authorize(access.Create, access.Topic, name); err != nil {
		return apitypes.Queue{}, false, err
	}
	var q *queues.Queue
	switch n.Type {
	case "", apitypes.TypeQueue, apitypes.TypeStream:
		q, created, err = o.declareAMQP(ctx, name, n)
	case apitypes.TypeSQS, apitypes.TypeFIFO:
		q, created, err = o.declareSQS(shard.ClientOf(ctx), name, n)
	default:
		err = Errorf(Invalid, "there is no queue type %q: use queue, stream or sqs", n.Type)
	}
	if err != nil {
		return apitypes.Queue{}, false, err
	}
	described, err := o.describeQueue(ctx, q)
	return described, created, err
}

// amqpQueueSpec validates the declaration of a queue or stream, and converts it.
func (o *Operator) amqpQueueSpec(d *Definer, name string, n *apitypes.NewQueue) (*broker.QueueSpec, error) {
	if err := declare.CheckQueueName(o.broker, o.Tenant, name); err != nil {
		return nil, FromAMQP(err)
	}
	arguments, stream := apitypes.Arguments{}, n.Type == apitypes.TypeStream
	maps.Copy(arguments, n.Arguments)
	if stream {
		arguments["x-queue-type"] = "stream"
	}
	switch {
	case len(n.Tags) > 0:
		return nil, Errorf(Invalid, "only SQS queues have tags")
	case len(n.Settings) > 0 && arguments["x-queue-type"] == "stream":
		return nil, errStreamSettings
	}
	table, err := FieldTable(n.Table, arguments)
	if err != nil {
		return nil, err
	}
	q := route.Queue{Durable: n.Durable || stream, AutoDelete: n.AutoDelete, Arguments: table}
	if n.Table != nil {
		return queueSpecOf(o.broker, o.Tenant, name, &q)
	}
	return d.QueueSpec(o.Tenant, name, q)
}

// declareAMQP declares a queue or stream as an AMQP client would.
func (o *Operator) declareAMQP(ctx context.Context, name string, n *apitypes.NewQueue) (_ *queues.Queue, created bool, err error) {
	d := NewDefiner(o.broker, o.UserClient(ctx))
	spec, err := o.amqpQueueSpec(d, name, n)
	if err != nil {
		return nil, false, err
	}
	if err := o.applySettings(&spec.Settings, n.Settings); err != nil {
		return nil, false, err
	}
	if err := o.RequireRights(spec.Needs()); err != nil {
		return nil, false, err
	}
	q, created, err := d.DeclareQueue(ctx, spec)
	if err == nil && !created {
		err = o.hasSettings(q, n.Settings)
	}
	return q, created, err
}

// DeleteQueue deletes a queue with its bindings, into the trash unless permanent is set. It returns how many
// messages it held, in any state.
func (o *Operator) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty, permanent bool) (apitypes.Count, error) {
	q, err := o.queue(access.Delete, name)
	if err != nil {
		return apitypes.Count{}, err
	}
	t := q.Topic()
	n, err := broker.AwaitValueContext(ctx, func(done func(int64, error)) {
		o.broker.DeleteQueueOrCopy(o.DeletingClient(ctx, permanent), q, ifUnused, ifEmpty, done)
	})
	if err != nil {
		return apitypes.Count{}, err
	}
	return apitypes.Count{Messages: max(n, 0), Unknown: n == broker.UnknownCount, Trash: o.InTrash(t)}, nil
}

// ErrStream is the reason why a stream is not purged.
var ErrStream = errors.New("a stream, whose messages are removed only by retention or trimming")

// PurgeQueue deletes a queue's ready messages. A stream cannot be purged: that is a Conflict.
func (o *Operator) PurgeQueue(ctx context.Context, name string) (apitypes.Purged, error) {
	q, err := o.queue(access.Consume, name)
	if err != nil {
		return apitypes.Purged{}, err
	}
	if q.IsStream() {
		return apitypes.Purged{}, Errorf(Conflict, "nothing was purged: '%s' is %w", name, ErrStream)
	}
	if err := o.broker.AdmitChange(q.Partition().Shard(), func() bool { return ctx.Err() != nil }); err != nil {
		return apitypes.Purged{}, err
	}
	n, err := broker.AwaitValueContext(ctx, func(done func(int64, error)) { q.Purge(shard.ClientOf(ctx), done) })
	return apitypes.Purged{Messages: n, Retained: q.Definition() == nil}, err
}

// EmptyQueue is like PurgeQueue, but also deletes the messages that are in flight, scheduled or
// being dead-lettered, as SQS's PurgeQueue does. The count is taken just before the deletion.
func (o *Operator) EmptyQueue(ctx context.Context, name string) (apitypes.Purged, error) {
	q, err := o.queue(access.Consume, name)
	if err != nil {
		return apitypes.Purged{}, err
	}
	if q.IsStream() || q.Definition() == nil {
		return o.PurgeQueue(ctx, name)
	}
	if err := catchUp(ctx, q); err != nil {
		return apitypes.Purged{}, err
	}
	s := q.Stats()
	err = broker.AwaitContext(ctx, func(done func(error)) { o.broker.EmptyQueue(shard.ClientOf(ctx), q, done) })
	return apitypes.Purged{Messages: s.Held()}, err
}

// Scheduled lists up to limit scheduled messages of a queue that are due at or after from, in ms
// since the Unix epoch.
func (o *Operator) Scheduled(ctx context.Context, name string, from int64, limit int) ([]apitypes.Scheduled, error) {
	q, err := o.queue(access.Describe, name)
	if err != nil {
		return nil, err
	}
	waiting, err := broker.AwaitValueContext(ctx, func(done func([]queues.Scheduled, error)) { q.Scheduled(from, limit, done) })
	list := []apitypes.Scheduled{}
	for _, x := range waiting {
		list = append(list, apitypes.Scheduled{At: x.At, Offset: int64(x.Offset), Level: x.Priority})
	}
	return list, err
}

// CancelScheduled deletes a scheduled message.
func (o *Operator) CancelScheduled(ctx context.Context, name string, x apitypes.Scheduled) error {
	return o.reschedule(ctx, name, x, (*queues.Queue).CancelScheduled)
}

// DeliverNow makes a scheduled message ready.
func (o *Operator) DeliverNow(ctx context.Context, name string, x apitypes.Scheduled) error {
	return o.reschedule(ctx, name, x, (*queues.Queue).DeliverNow)
}

func (o *Operator) reschedule(
	ctx context.Context,
	name string,
	x apitypes.Scheduled,
	change func(*queues.Queue, shard.Client, queues.Scheduled, func(error)),
) error {
	q, err := o.queue(access.Consume, name)
	if err != nil {
		return err
	}
	return broker.AwaitContext(ctx, func(done func(error)) {
		change(q, shard.ClientOf(ctx), queues.Scheduled{At: x.At, Offset: record.Offset(x.Offset), Priority: x.Level}, done)
	})
}
