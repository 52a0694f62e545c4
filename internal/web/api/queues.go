package api

import (
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

func describeQueue(q *queues.Queue) apitypes.Queue {
	s, p := q.Stats(), q.Partition()
	out := apitypes.Queue{
		Tenant: q.Tenant(), Name: q.Name(), Durable: true,
		Ready: s.Ready, Unacked: s.Unacked, Scheduled: s.Scheduled, Dying: s.DeadLettering, Bytes: s.Bytes, Consumers: s.Consumers,
		Published: s.Published, Delivered: s.Delivered, Redelivered: s.Redelivered, Settled: s.Settled,
		FirstOffset: int64(p.LogStartOffset()), NextOffset: int64(p.HighWatermark()),
	}
	d := q.Definition()
	if out.Topic = d == nil; !out.Topic {
		out.Durable, out.AutoDelete, out.Exclusive, out.Arguments = d.Durable, d.AutoDelete, d.Exclusive, decode(d.Arguments)
	}
	return out
}

func (definitions) listQueues(c *call) (any, error) {
	list := []apitypes.Queue{}
	for q := range c.b.ListQueues(c.tenant) {
		list = append(list, describeQueue(q))
	}
	return list, nil
}

// target returns the queue or topic with the given name.
func (c *call) target(name string) (*queues.Queue, error) {
	if queues := c.b.QueuesOf(c.tenant, name); len(queues) > 0 {
		return queues[0], nil
	}
	return nil, missing("queue", name, c.tenant)
}

// queue finds the queue that the path names.
func (c *call) queue(name string) (*queues.Queue, error) {
	if q := c.b.Queue(c.tenant, name); q != nil {
		return q, nil
	}
	if len(c.b.QueuesOf(c.tenant, name)) > 0 {
		return nil, ops.Errorf(ops.NotFound, "no queue '%s' in vhost '%s', but a topic", name, c.tenant)
	}
	return nil, missing("queue", name, c.tenant)
}

func (definitions) getQueue(c *call) (any, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	return describeQueue(q), nil
}

func (definitions) putQueue(c *call) (any, error) {
	n, err := decodeBody[apitypes.NewQueue](c)
	if err != nil {
		return nil, err
	}
	args, err := encode(n.Arguments)
	if err != nil {
		return nil, err
	}
	spec := &broker.QueueSpec{Tenant: c.tenant, Name: c.name(), Durable: n.Durable, AutoDelete: n.AutoDelete, Arguments: args}
	if err := amqp.CompleteQueue(c.b, spec, "queue '"+c.name()+"'"); err != nil {
		return nil, wrong("%v", err)
	}
	q, err := broker.AwaitValueContext(c.Context(), func(done func(*queues.Queue, error)) {
		c.b.DeclareQueue(spec, func(q *queues.Queue, created bool, err error) {
			c.existed = !created
			done(q, err)
		})
	})
	if err != nil {
		return nil, err
	}
	return describeQueue(q), nil
}

func (definitions) deleteQueue(c *call) (any, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return nil, err
	}
	ifEmpty, err := c.flag("if-empty")
	if err != nil {
		return nil, err
	}
	n, err := broker.AwaitValueContext(c.Context(), func(done func(int64, error)) { c.b.DeleteQueue(q, ifUnused, ifEmpty, done) })
	return apitypes.Count{Messages: n}, err
}

func (definitions) purgeQueue(c *call) (any, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	n, err := broker.AwaitValueContext(c.Context(), q.Purge)
	return apitypes.Count{Messages: n}, err
}

func (definitions) redriveQueue(c *call) (any, error) {
	r, err := decodeBody[apitypes.Redrive](c)
	if err != nil {
		return nil, err
	}
	from, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	to, err := c.target(r.To)
	switch {
	case err != nil:
		return nil, err
	case to == from:
		return nil, wrong("a queue cannot be redriven to itself")
	case r.Max < 0:
		return nil, wrong("max is %d", r.Max)
	}
	n, err := broker.AwaitValueContext(c.Context(), func(done func(int64, error)) { c.b.Redrive(from, to, r.Max, done) })
	return apitypes.Count{Messages: n}, err
}

// peekQueue gets messages and requeues them, as RabbitMQ's console does. They keep their
// positions and are marked as redelivered.
func (definitions) peekQueue(c *call) (any, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return nil, err
	}
	most, err := c.number("max", 10, 1, maxPeek)
	if err != nil {
		return nil, err
	}
	memory := listen.AnswerMemoryOf(c.Context())
	if err := memory.Expect(amqp.MessageSize(q)); err != nil {
		return nil, ops.Errorf(ops.Unavailable, "%w", err)
	}
	session := c.b.Queues.OpenSession()
	defer func() {
		closed := make(chan struct{})
		session.Close(func() { close(closed) })
		<-closed
	}()
	list, bytes := []apitypes.Message{}, 0
	for more := true; more && int64(len(list)) < most && bytes < maxPeekBytes; {
		m, err := broker.AwaitValueContext(c.Context(), func(done func(*apitypes.Message, error)) {
			q.Get(session, false, func(d *queues.Delivery, _ int64, ok bool, err error) {
				if !ok || err != nil {
					done(nil, err)
					return
				}
				done(describeMessage(d), nil)
			})
		})
		if err != nil {
			return nil, err
		}
		if m == nil {
			break
		}
		if more, err = memory.Add(m.Value.Len(), encodedSize(m)); err != nil {
			return nil, ops.Errorf(ops.Unavailable, "%w", err)
		}
		list, bytes = append(list, *m), bytes+m.Value.Len()
	}
	return list, nil
}

// encodedSize returns about how many bytes the key, value and headers of a message take in JSON.
func encodedSize(m *apitypes.Message) (n int) {
	add := func(b *apitypes.Bytes) {
		if b != nil {
			n += listen.JSONSize([]byte(b.Text)) + listen.JSONSize(b.Base64)
		}
	}
	add(m.Key)
	add(m.Value)
	for _, h := range m.Headers {
		n += len(h.Key)
		add(h.Value)
	}
	return n
}

func describeMessage(d *queues.Delivery) *apitypes.Message {
	m := &apitypes.Message{
		Offset: int64(d.Record.Offset), Timestamp: d.Record.Timestamp, Key: shown(d.Record.Key), Value: shown(d.Record.Value),
		Level: d.Priority, Redelivered: d.Redelivered, Attempts: d.Attempts,
	}
	for key, value := range d.Record.Headers.All() {
		m.Headers = append(m.Headers, apitypes.Header{Key: string(key), Value: shown(value)})
	}
	return m
}

// shown copies b into its API form: text if b is valid UTF-8, and base64 otherwise. It returns
// nil for nil.
func shown(b []byte) *apitypes.Bytes {
	switch {
	case b == nil:
		return nil
	case utf8.Valid(b):
		return &apitypes.Bytes{Text: string(b)}
	}
	return &apitypes.Bytes{Base64: append([]byte(nil), b...)}
}
