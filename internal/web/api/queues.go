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

func queueRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/queues", "List queues", listQueues),
		withResult("GET /v1/queues/{name}", "Describe a queue", getQueue),
		withBodyAndResult("PUT /v1/queues/{name}", "Declare a queue", putQueue),
		withResult("DELETE /v1/queues/{name}", "Delete a queue", deleteQueue,
			flagParam("if-unused", "Fail if the queue has consumers."), flagParam("if-empty", "Fail if the queue has messages.")),
		withResult("POST /v1/queues/{name}/purge", "Delete a queue's ready messages", purgeQueue),
		withResult("POST /v1/queues/{name}/peek", "Show a queue's next messages", peekQueue, numberParam("max", "The most messages to return. The default is 10.")),
		withBodyAndResult("POST /v1/queues/{name}/redrive", "Move messages to another queue", redriveQueue),
	}
}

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

func listQueues(c *call) ([]apitypes.Queue, error) {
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

func getQueue(c *call) (apitypes.Queue, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return apitypes.Queue{}, err
	}
	return describeQueue(q), nil
}

func putQueue(c *call, n apitypes.NewQueue) (apitypes.Queue, error) {
	args, err := encode(n.Arguments)
	if err != nil {
		return apitypes.Queue{}, err
	}
	spec := &broker.QueueSpec{Tenant: c.tenant, Name: c.name(), Durable: n.Durable, AutoDelete: n.AutoDelete, Arguments: args}
	if err := amqp.CompleteQueue(c.b, spec, "queue '"+c.name()+"'"); err != nil {
		return apitypes.Queue{}, wrong("%v", err)
	}
	q, err := broker.AwaitValueContext(c.Context(), func(done func(*queues.Queue, error)) {
		c.b.DeclareQueue(spec, func(q *queues.Queue, created bool, err error) {
			c.existed = !created
			done(q, err)
		})
	})
	if err != nil {
		return apitypes.Queue{}, err
	}
	return describeQueue(q), nil
}

func deleteQueue(c *call) (apitypes.Count, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return apitypes.Count{}, err
	}
	ifUnused, err := c.flag("if-unused")
	if err != nil {
		return apitypes.Count{}, err
	}
	ifEmpty, err := c.flag("if-empty")
	if err != nil {
		return apitypes.Count{}, err
	}
	n, err := broker.AwaitValueContext(c.Context(), func(done func(int64, error)) { c.b.DeleteQueue(q, ifUnused, ifEmpty, done) })
	return apitypes.Count{Messages: n}, err
}

func purgeQueue(c *call) (apitypes.Count, error) {
	q, err := c.queue(c.name())
	if err != nil {
		return apitypes.Count{}, err
	}
	n, err := broker.AwaitValueContext(c.Context(), q.Purge)
	return apitypes.Count{Messages: n}, err
}

func redriveQueue(c *call, r apitypes.Redrive) (apitypes.Count, error) {
	from, err := c.queue(c.name())
	if err != nil {
		return apitypes.Count{}, err
	}
	to, err := c.target(r.To)
	switch {
	case err != nil:
		return apitypes.Count{}, err
	case to == from:
		return apitypes.Count{}, wrong("a queue cannot be redriven to itself")
	case r.Max < 0:
		return apitypes.Count{}, wrong("max is %d", r.Max)
	}
	n, err := broker.AwaitValueContext(c.Context(), func(done func(int64, error)) { c.b.Redrive(from, to, r.Max, done) })
	return apitypes.Count{Messages: n}, err
}

// peekQueue gets messages and requeues them, as RabbitMQ's console does. They keep their
// positions and are marked as redelivered.
func peekQueue(c *call) ([]apitypes.Message, error) {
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
