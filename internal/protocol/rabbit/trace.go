package rabbit

import (
	"encoding/binary"
	"math"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
)

// Tracing (RabbitMQ's firehose) copies a vhost's messages to the exchange amq.rabbitmq.trace:
// publishes with the key publish.EXCHANGE, deliveries with deliver.QUEUE. The copy has the same
// body, and headers that describe the original. As in RabbitMQ, tracing covers only this node's
// connections and does not survive a restart.

// traceExchange gets the copies. Every vhost has it.
const traceExchange = "amq.rabbitmq.trace"

// tracing holds the traced vhosts, or nil if none, so that disabled tracing costs one
// load per message.
type tracing struct {
	vhosts atomic.Pointer[map[string]struct{}]
}

// Trace turns tracing of a vhost on or off. The setting is not persisted.
func (s *Server) Trace(vhost string, on bool) {
	for {
		was := s.tracing.vhosts.Load()
		next := map[string]struct{}{}
		if was != nil {
			for v := range *was {
				next[v] = struct{}{}
			}
		}
		delete(next, vhost)
		if on {
			next[vhost] = struct{}{}
		}
		now := &next
		if len(next) == 0 {
			now = nil
		}
		if s.tracing.vhosts.CompareAndSwap(was, now) {
			return
		}
	}
}

// Traced reports whether a vhost is traced.
func (s *Server) Traced(vhost string) bool {
	vhosts := s.tracing.vhosts.Load()
	if vhosts == nil {
		return false
	}
	_, ok := (*vhosts)[vhost]
	return ok
}

// untraced reports whether an exchange's messages are left out: they are copies, or a denied user could read their copies.
// queue is the queue that delivers the message, or 0 for a publish.
func (ch *Channel) untraced(exchange []byte, queue record.TopicID) bool {
	return string(exchange) == traceExchange || ch.server.opts.Broker.Metadata.Frozen().Conceals(ch.tenant, string(exchange), queue)
}

// tracePublish traces the channel's message, which goes to these queues.
func (ch *Channel) tracePublish(queues []*queues.Queue, body []byte) {
	c := &ch.content
	if !ch.server.Traced(ch.tenant) || ch.untraced(c.Exchange, 0) {
		return
	}
	var routed field.Array
	for _, q := range queues {
		routed = routed.Append(field.Value{Tag: field.TagString, Raw: []byte(q.Name())})
	}
	p := ch.current().props
	t := describeTraced(c.Exchange, c.Key, &p, ch.server.opts.Broker)
	ch.trace("publish."+string(c.Exchange), ch.appendTraceOrigin(t).AppendArray("routed_queues", routed), body)
}

// traceDelivery traces a delivery. Any goroutine may call it; the reader publishes the copy.
func (ch *Channel) traceDelivery(q *queues.Queue, d *message.Delivery) {
	if !ch.server.Traced(ch.tenant) || q == nil || ch.untraced(d.Exchange, q.Topic().ID) {
		return
	}
	m := new(message.Converter).Present(new(*d))
	var p field.Properties
	if p.Parse(m.Properties) != nil {
		p = field.Properties{} // unparsable properties from another protocol
	}
	t := describeTraced(m.Exchange, m.Key, &p, ch.server.opts.Broker)
	redelivered := 0
	if d.Redelivered {
		redelivered = 1
	}
	t = appendTracedInt(t, "redelivered", uint64(redelivered))
	name, body := q.Name(), append([]byte(nil), m.Body...)
	ch.Post(func() { ch.trace("deliver."+name, ch.appendTraceOrigin(t), body) })
}

// appendTraceOrigin appends vhost, connection, user and channel. Only the reader calls it.
func (ch *Channel) appendTraceOrigin(t field.Table) field.Table {
	t = t.AppendString("vhost", ch.tenant).AppendString("connection", ch.connName()).AppendString("user", ch.principal.Name)
	return appendTracedInt(t, "channel", uint64(ch.number))
}

// trace publishes a copy, without a confirm.
func (ch *Channel) trace(key string, headers field.Table, body []byte) {
	key = key[:min(len(key), field.MaxName)]
	if ch.tracer == nil {
		ch.tracer = ch.server.opts.Broker.Queues.NewRouter(ch.tenant)
		ch.tracer.Inside()
	}
	to, err := ch.tracer.Route([]byte(traceExchange), []byte(key), nil)
	health := ch.server.opts.Broker.Health()
	if err != nil || len(to.Queues) == 0 || health.Low() != nil {
		return // no route, or a resource alarm, which must not block acknowledgements
	}
	p := field.Properties{Flags: field.HasHeaders, Headers: headers}
	var c message.Converter
	r := c.ToRecord(&message.Message{Exchange: []byte(traceExchange), Key: []byte(key), Properties: p.AppendTo(nil), Body: body}, &p, ch.now())
	if to.Selection != nil {
		to.Queues, err = ch.server.opts.Broker.SNS.Unwrapped(to.Selection, &r)
		if err != nil || len(to.Queues) == 0 {
			return
		}
	}
	b := ch.newBatchFor(to.Queues, queues.BatchInfo{})
	b.onResult = func(error) {}
	b.builder.Add(r)
	b.Info.Bytes = int64(len(body))
	ch.send(b)
}

// describeTraced builds a trace copy's headers. It removes BCC from p.
func describeTraced(exchange, key []byte, p *field.Properties, b *broker.Broker) field.Table {
	keys := field.Array(nil).Append(field.Value{Tag: field.TagString, Raw: key})
	for _, name := range [...]string{"CC", "BCC"} {
		v, _ := p.Headers.Get(name)
		for e := range v.Elements() {
			keys = keys.Append(e)
		}
	}
	p.Headers = p.Headers.Without(nil, "BCC")
	t := field.Table(nil).AppendString("exchange_name", string(exchange)).AppendArray("routing_keys", keys)
	return t.AppendTable("properties", tracedProperties(p)).AppendString("node", NodeName(b))
}

// tracedProperties returns properties as a table, by RabbitMQ's names.
func tracedProperties(p *field.Properties) (t field.Table) {
	for _, f := range [...]struct {
		flag uint16
		name string
		text []byte
	}{
		{field.HasContentType, "content_type", p.ContentType},
		{field.HasContentEncoding, "content_encoding", p.ContentEncoding},
		{field.HasCorrelationID, "correlation_id", p.CorrelationID},
		{field.HasReplyTo, "reply_to", p.ReplyTo},
		{field.HasExpiration, "expiration", p.Expiration},
		{field.HasMessageID, "message_id", p.MessageID},
		{field.HasType, "type", p.Type},
		{field.HasUserID, "user_id", p.UserID},
		{field.HasAppID, "app_id", p.AppID},
		{field.HasClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Flags&f.flag != 0 {
			t = t.AppendString(f.name, string(f.text))
		}
	}
	if p.Flags&field.HasHeaders != 0 {
		t = t.AppendTable("headers", p.Headers)
	}
	for _, f := range [...]struct {
		flag uint16
		name string
		n    uint64
	}{
		{field.HasDeliveryMode, "delivery_mode", uint64(p.DeliveryMode)},
		{field.HasPriority, "priority", uint64(p.Priority)},
		{field.HasTimestamp, "timestamp", p.Timestamp},
	} {
		if p.Flags&f.flag != 0 {
			t = appendTracedInt(t, f.name, f.n)
		}
	}
	return t
}

// appendTracedInt appends a number, of 32 bits if it fits.
func appendTracedInt(t field.Table, name string, n uint64) field.Table {
	if n > math.MaxInt32 {
		return t.AppendInt(name, int64(n))
	}
	return t.AppendValue(name, field.Value{Tag: field.TagInt32, Raw: binary.BigEndian.AppendUint32(nil, uint32(n))})
}
