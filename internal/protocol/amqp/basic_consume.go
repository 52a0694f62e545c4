package amqp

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
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// basic.consume starts a consumer. It supports the argument x-priority; stream.go handles the
// arguments of stream consumers. The no-local flag is accepted and ignored, as in RabbitMQ.
func basicConsume(ch *channel, m *wire.BasicConsume) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	tag := cleanName(m.ConsumerTag)
	if tag == "" {
		tag = serverName("amq.ctag-")
	}
	if ch.consumes(tag) {
		return refuse(codeNotAllowed, "attempt to reuse consumer tag '%s'", tag)
	}
	if name == replyQueue {
		return ch.consumeReplies(tag, m)
	}
	ch.consumed.Store(true)
	if err := ch.allows(access.Consume, access.Topic, name); err != nil {
		return err
	}
	where := fmt.Sprintf("queue '%s' in vhost '%s'", name, ch.tenant)
	ch.awaitPending()
	queues, err := ch.queues(name)
	if err != nil {
		return err
	}
	ofStream := readsAsStream(queues[0], m.Arguments)
	ch.logIgnoredOfConsumer(m, name, ofStream)
	if ofStream {
		return ch.consumeStream(queues, m, tag, where)
	}
	priority, err := consumerPriority(m.Arguments, queueType(wire.Table(argumentsOf(queues[0]))), where)
	if err != nil {
		return err
	}
	q := queues[0]
	if len(ch.consumers) >= maxConsumers {
		return refuse(codeNotAllowed, "reached maximum (%d) of consumers per channel", maxConsumers)
	}
	if q.Definition() == nil {
		return ch.consumeTopic(queues, m, tag, priority)
	}
	if m.Exclusive && q.Settings().SingleActive {
		return refuse(codeAccessRefused, "queue '%s' in vhost '%s' in exclusive use", name, ch.tenant)
	}
	return ch.consume(q, m, tag, priority)
}

// consumes reports whether a consumer of the channel has this tag.
func (ch *channel) consumes(tag string) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.consumers[tag] != nil || ch.replier != nil && ch.replier.tag == tag
}

// consume starts a consumer. consume-ok precedes the first delivery.
func (ch *channel) consume(q *queues.Queue, m *wire.BasicConsume, tag string, priority int32) error {
	c := ch.newConsumer(q, m.NoAck, tag)
	c.setOptions(m)
	ch.mu.Lock()
	want := max(c.wantLocked(), 0)
	c.credit, _ = c.affordableLocked(want)
	short := c.credit < want
	ch.consumers[tag] = c
	ch.mu.Unlock()
	err := ch.attachConsumer(c, m.Exclusive, priority, func() {
		if !m.NoWait {
			ch.reply(&wire.BasicConsumeOk{ConsumerTag: c.tag})
		}
	})
	if err != nil {
		ch.abortConsumer(c)
	} else if short {
		ch.mu.Lock()
		c.requestCreditLocked()
		ch.mu.Unlock()
	}
	return err
}

func (ch *channel) newConsumer(q *queues.Queue, noAck bool, tag string) *consumer {
	c := &consumer{ch: ch, tag: []byte(tag), queue: q, noAck: noAck}
	if !noAck {
		c.prefetch = ch.prefetch
	}
	return c
}

// setOptions stores the consumer's options for the management API.
func (c *consumer) setOptions(m *wire.BasicConsume) {
	c.exclusive = m.Exclusive
	if len(m.Arguments) > 0 {
		c.arguments = bytes.Clone(m.Arguments)
	}
}

// attachConsumer registers a consumer at the broker, with its current credit. The callback, if
// not nil, runs before the first delivery.
func (ch *channel) attachConsumer(c *consumer, exclusive bool, priority int32, joined func()) error {
	spec := &queues.ConsumerSpec{
		Session: ch.leaseSession(), Exclusive: exclusive, NoAck: c.noAck, Priority: priority, Credit: int32(c.credit),
		Deliver: c.deliver, Cancelled: c.cancelled,
	}
	var err error
	ch.await(func(done func()) {
		c.queue.Consume(spec, func(b *queues.Consumer, e error) {
			if err = e; err == nil {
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
		return refuse(codeAccessRefused, "queue '%s' in vhost '%s' in exclusive use", c.queue.Name(), ch.tenant)
	case errors.Is(err, broker.ErrUnknownQueue):
		return noQueue(c.queue.Name(), ch.tenant)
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
func consumerPriority(args wire.Table, kind, where string) (int32, error) {
	if _, ok := args.Get(argOffset); ok {
		return 0, refuse(codePreconditionFailed, "invalid arg '%s' for %s of queue type rabbit_%s_queue", argOffset, where, kind)
	}
	v, ok := args.Get("x-priority")
	if !ok {
		return 0, nil
	}
	n, ok := v.Int()
	if !ok {
		return 0, refuse(codePreconditionFailed, "invalid arg 'x-priority' for %s: \"expected integer, got %s\"", where, typeName(v.Tag))
	}
	n = min(max(n, math.MinInt32), math.MaxInt32)
	return int32(n), nil
}

// basic.cancel stops a consumer. Its deliveries stay unacknowledged. An unknown tag is not an
// error.
func basicCancel(ch *channel, m *wire.BasicCancel) error {
	tag := cleanName(m.ConsumerTag)
	if r := ch.replier; r != nil && r.tag == tag {
		ch.server.replies.remove(r)
		ch.replier = nil
	}
	ch.mu.Lock()
	c := ch.consumers[tag]
	delete(ch.consumers, tag)
	if c != nil {
		c.each(func(p *consumer) { p.ended = true })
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
	if !m.NoWait {
		ch.reply(&wire.BasicCancelOk{ConsumerTag: []byte(tag)})
	}
	return nil
}

// deleteIfUnused deletes an auto-delete queue that has no consumers left. The broker would
// delete it asynchronously anyway; deleting it here ensures that it is gone before the
// connection's next method.
func (ch *channel) deleteIfUnused(q *queues.Queue) {
	if d := q.Definition(); d == nil || !d.AutoDelete || q.Deleted() {
		return
	}
	ch.await(func(done func()) {
		ch.server.opts.Broker.DeleteQueue(shard.NoClient, q, true, false, func(int64, error) { done() })
	})
}

// dropHeld requeues the deliveries held back for a cancelled consumer.
func (ch *channel) dropHeld(c *consumer) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	kept := ch.held[:0]
	for _, h := range ch.held {
		if h.consumer.primary() == c {
			ch.settling.add(queues.Release, h.lease)
		} else {
			kept = append(kept, h)
		}
	}
	clear(ch.held[len(kept):])
	ch.held = kept
	ch.touch()
}

// basic.cancel-ok is ignored: the server does not wait for a reply to its basic.cancel.
func basicCancelOk(*channel, *wire.BasicCancelOk) error { return nil }

// serverName generates a unique random name.
func serverName(prefix string) string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}
