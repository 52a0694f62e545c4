package rabbit

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// SubscriptionSpec describes a subscription. Its prefetch count is the channel's; see SetPrefetch.
type SubscriptionSpec struct {
	// Queue names a queue, stream or topic, or is ReplyQueue.
	Queue string
	// Tag must be unique in the channel.
	Tag string
	// NoLocal is ignored, as in RabbitMQ.
	NoAck, Exclusive, NoLocal bool
	// Arguments are x-priority and those of stream.go.
	Arguments field.Table
	// Link, if not nil, replaces the prefetch count by link credit.
	Link *LinkSpec
	// Check, if not nil, may refuse a source that the client is allowed to read.
	Check func(stream bool) error
	// Started runs before the first delivery, on any goroutine, while Subscribe waits.
	Started func(*Subscription)
}

// Subscribe starts a subscription.
func (ch *Channel) Subscribe(m *SubscriptionSpec) error {
	name, tag := m.Queue, m.Tag
	if ch.consumes(tag) {
		return refusal.New(refusal.NotAllowed, "attempt to reuse consumer tag '%s'", tag)
	}
	if name == ReplyQueue {
		return ch.consumeReplies(tag, m)
	}
	ch.consumed.Store(true)
	if err := ch.allows(access.Consume, access.Topic, name); err != nil {
		return err
	}
	where := fmt.Sprintf("queue '%s' in vhost '%s'", name, ch.tenant)
	ch.AwaitPending()
	queues, err := ch.queues(name)
	if err != nil {
		return err
	}
	ofStream := readsAsStream(queues[0], m.Arguments)
	if m.Check != nil {
		if err := m.Check(ofStream); err != nil {
			return err
		}
	}
	ch.logIgnoredOfConsumer(m, name, ofStream)
	if ofStream {
		return ch.consumeStream(queues, m, tag, where)
	}
	priority, err := consumerPriority(m.Arguments, declare.QueueType(field.Table(argumentsOf(queues[0]))), where)
	if err != nil {
		return err
	}
	q := queues[0]
	if len(ch.consumers) >= maxConsumers {
		return refusal.New(refusal.NotAllowed, "reached maximum (%d) of consumers per channel", maxConsumers)
	}
	if q.Definition() == nil {
		return ch.consumeTopic(queues, m, tag, priority)
	}
	if m.Exclusive && q.Settings().SingleActive {
		return refusal.New(refusal.AccessRefused, "queue '%s' in vhost '%s' in exclusive use", name, ch.tenant)
	}
	return ch.consume(q, m, tag, priority)
}

// consumes reports whether a consumer of the channel has this tag.
func (ch *Channel) consumes(tag string) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.consumers[tag] != nil || ch.replier != nil && ch.replier.tag == tag
}

// consume starts a consumer. m.Started precedes the first delivery.
func (ch *Channel) consume(q *queues.Queue, m *SubscriptionSpec, tag string, priority int32) error {
	c := ch.newConsumer(q, m.NoAck, tag)
	c.setOptions(m)
	ch.mu.Lock()
	want := max(c.wantLocked(), 0)
	c.credit, _ = c.affordableLocked(want)
	short := c.credit < want
	ch.consumers[tag] = c
	ch.mu.Unlock()
	err := ch.attachConsumer(c, m.Exclusive, priority, func() { m.Started(c) })
	if err != nil {
		ch.abortConsumer(c)
	} else if short {
		ch.mu.Lock()
		c.requestCreditLocked()
		ch.mu.Unlock()
	}
	return err
}

func (ch *Channel) newConsumer(q *queues.Queue, noAck bool, tag string) *Subscription {
	c := &Subscription{ch: ch, tag: []byte(tag), queue: q, noAck: noAck}
	c.guard = ch.NewGuard(c.authorize)
	if !noAck {
		c.prefetch = ch.prefetch
	}
	return c
}

// setOptions stores the subscription's options.
func (c *Subscription) setOptions(m *SubscriptionSpec) {
	c.exclusive = m.Exclusive
	if m.Link != nil {
		c.link = &link{LinkSpec: *m.Link}
	}
	if len(m.Arguments) > 0 {
		c.arguments = bytes.Clone(m.Arguments)
	}
}

// attachConsumer registers a consumer at the broker, with its current credit. The callback, if
// not nil, runs before the first delivery.
func (ch *Channel) attachConsumer(c *Subscription, exclusive bool, priority int32, joined func()) error {
	spec := &queues.ConsumerSpec{
		Session: ch.leaseSession(), Exclusive: exclusive, NoAck: c.noAck, Priority: priority, Credit: int32(c.credit),
		Guard: c.guard, Deliver: c.deliver, Cancelled: c.cancelled,
	}
	var err error
	ch.await(func(done func()) {
		c.queue.Consume(spec, func(b *queues.Consumer, e error) {
			err = e
			if err == nil {
				ch.mu.Lock()
				c.broker = b
				c.requestCreditLocked()
				ch.mu.Unlock()
				if joined != nil {
					joined()
				}
			}
			done()
		})
	})
	switch {
	case errors.Is(err, broker.ErrExclusive):
		return refusal.New(refusal.AccessRefused, "queue '%s' in vhost '%s' in exclusive use", c.queue.Name(), ch.tenant)
	case errors.Is(err, broker.ErrUnknownQueue):
		return refusal.NoQueue(c.queue.Name(), ch.tenant)
	}
	return err
}

// argumentsOf returns the arguments that a queue was declared with.
func argumentsOf(q *queues.Queue) route.Table {
	if d := q.Definition(); d != nil {
		return d.Arguments
	}
	return nil
}

// consumerPriority validates a consumer's arguments for the queue type and returns
// x-priority, by default 0.
func consumerPriority(args field.Table, kind, where string) (int32, error) {
	if _, ok := args.Get(argOffset); ok {
		return 0, refusal.New(refusal.PreconditionFailed, "invalid arg '%s' for %s of queue type rabbit_%s_queue", argOffset, where, kind)
	}
	v, ok := args.Get("x-priority")
	if !ok {
		return 0, nil
	}
	n, ok := v.Int()
	if !ok {
		return 0, refusal.New(refusal.PreconditionFailed, "invalid arg 'x-priority' for %s: \"expected integer, got %s\"",
			where, field.TypeName(v.Tag))
	}
	n = min(max(n, math.MinInt32), math.MaxInt32)
	return int32(n), nil
}

// Cancel stops a subscription. Its deliveries stay unacknowledged. An unknown tag is ignored.
func (ch *Channel) Cancel(tag string) {
	if r := ch.replier; r != nil && r.tag == tag {
		ch.server.replies.remove(r)
		ch.replier = nil
	}
	ch.mu.Lock()
	c := ch.consumers[tag]
	delete(ch.consumers, tag)
	if c != nil {
		c.each(func(p *Subscription) { p.ended = true })
	}
	ch.mu.Unlock()
	if c != nil && c.stream != nil {
		c.stopStream()
	}
	if c != nil && c.broker != nil {
		ch.endBurst()
		ch.cancelParts(c)
		ch.dropHeld(c)
		ch.deleteIfUnused(c.queue)
	}
}

// deleteIfUnused deletes an auto-delete queue that has no consumers left. The broker would
// delete it asynchronously anyway; deleting it here ensures that it is gone before the
// connection's next request.
func (ch *Channel) deleteIfUnused(q *queues.Queue) {
	if d := q.Definition(); d == nil || !d.AutoDelete || q.Deleted() {
		return
	}
	ch.await(func(done func()) {
		ch.server.opts.Broker.DeleteQueue(shard.NoClient, q, true, false, func(int64, error) { done() })
	})
}

// RandomName generates a unique random name.
func RandomName(prefix string) string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}

// SetPrefetch limits the unacknowledged deliveries of each subscription that starts from now on; 0
// means no limit.
func (ch *Channel) SetPrefetch(n int) { ch.prefetch = n }

// SetSharedPrefetch immediately limits the unacknowledged deliveries of the whole channel.
func (ch *Channel) SetSharedPrefetch(n int) {
	ch.mu.Lock()
	ch.setLimitLocked(n)
	ch.mu.Unlock()
	ch.touch()
}

func (ch *Channel) setLimitLocked(n int) {
	ch.limit = n
	ch.releaseHeldLocked()
	for _, c := range ch.consumers {
		c.retractLocked()
		c.requestCreditLocked()
	}
}
