package federation

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// queueEnd implements a federated queue.
type queueEnd struct{ *member }

func (q *queueEnd) prepare(ctx context.Context, s *link.Session) (link.Publisher, error) {
	can, _ := s.Source.Server().Get("capabilities")
	if v, _ := field.Table(can.Raw).Get("consumer_priorities"); v.Tag != field.TagBool || v.Raw[0] == 0 {
		return nil, errors.New("the upstream does not support consumer priorities")
	}
	if err := q.declare(s.Source); err != nil {
		return nil, fmt.Errorf("declaring the upstream's queue: %w", err)
	}
	if err := s.Prefetch(q.up.prefetch); err != nil {
		return nil, err
	}
	go q.follow(ctx, s.Source)
	name := []byte(q.key.name)
	from := field.Table(nil).AppendString("uri", s.Source.URI.String()).AppendString("queue", q.key.name)
	return q.publisher(s, func(to *wire.BasicPublish, d *wire.BasicDeliver, p *field.Properties) bool {
		// Without the mandatory flag, messages to a deleted queue would be dropped silently.
		to.Mandatory, to.RoutingKey = true, name
		note(p, from, d)
		return true
	}), nil
}

// declare declares the upstream queue with the local queue's settings, unless it already
// exists.
func (q *queueEnd) declare(c link.End) error {
	here := q.key.queue.Definition()
	_, err := c.EnsureQueue(wire.QueueDeclare{
		Queue: []byte(q.key.remote), Durable: here.Durable, AutoDelete: here.AutoDelete, Arguments: field.Table(here.Arguments),
	})
	return err
}

// follow consumes from the upstream queue while local consumers have unused credit. It uses a
// lower priority than the upstream's own consumers.
func (q *queueEnd) follow(ctx context.Context, c link.End) {
	tag, consumes := []byte(q.up.tag), false
	for {
		wanted, changed := q.key.queue.UnusedCredit()
		switch {
		case wanted && !consumes:
			c.Send(client.Channel, &wire.BasicConsume{
				Queue: []byte(q.key.remote), ConsumerTag: tag, NoAck: q.up.ack == link.NoAck, NoWait: true,
				Arguments: field.Table(nil).AppendInt("x-priority", -1),
			})
		case !wanted && consumes:
			c.Send(client.Channel, &wire.BasicCancel{ConsumerTag: tag, NoWait: true})
		}
		consumes = wanted
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (q *queueEnd) reconcile(context.Context) {}
func (q *queueEnd) tidy(context.Context)      {}

// note records the upstream in a message's headers and, on the first hop, its original
// exchange and routing key.
func note(p *field.Properties, from field.Table, d *wire.BasicDeliver) {
	visits := int64(1)
	before, federated := p.Headers.Get(route.ReceivedFrom)
	federated = federated && before.Tag == field.TagArray
	if !federated {
		p.Headers = p.Headers.Without(nil, "x-original-exchange").Without(nil, "x-original-routing-key")
		p.Headers = p.Headers.AppendString("x-original-exchange", string(d.Exchange)).AppendString("x-original-routing-key", string(d.RoutingKey))
	}
	if copies, ok := p.Headers.Get("CC"); ok { // do not route it to the CC queues again
		p.Headers = p.Headers.Without(nil, "CC").AppendValue("x-original-cc", copies)
	}
	var others field.Array // header entries for the other queues that the message passed through
	for hop := range before.Elements() {
		t := field.Table(hop.Raw)
		if hop.Tag != field.TagTable || !same(t, from, "uri") || !same(t, from, "queue") {
			others = others.Append(hop)
			continue
		}
		if v, ok := t.Get("visit-count"); ok {
			n, _ := v.Int()
			visits += n
		}
	}
	if federated {
		p.Headers = p.Headers.Without(nil, route.ReceivedFrom).AppendArray(route.ReceivedFrom, others)
	}
	hop := append(field.Table(nil), from...)
	p.Headers = link.Through(p.Headers, route.ReceivedFrom, hop.AppendBool("redelivered", d.Redelivered).AppendInt("visit-count", visits))
	p.Flags |= field.HasHeaders
}

// same reports whether the named field has the same value in both tables.
func same(a, b field.Table, name string) bool {
	v, _ := a.Get(name)
	w, _ := b.Get(name)
	return string(v.Raw) == string(w.Raw)
}
