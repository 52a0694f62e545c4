package amqp

import (
	"encoding/binary"
	"math"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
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
		if delete(next, vhost); on {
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
func (ch *channel) untraced(exchange []byte, queue record.TopicID) bool {
	return string(exchange) == traceExchange || ch.server.opts.Broker.Metadata.Frozen().Conceals(ch.tenant, string(exchange), queue)
}

// tracePublish traces the channel's message, which goes to these queues.
func (ch *channel) tracePublish(queues []*queues.Queue, body []byte) {
	c := &ch.content
	if !ch.server.Traced(ch.tenant) || ch.untraced(c.exchange, 0) {
		return
	}
	var routed wire.Array
	for _, q := range queues {
		routed = routed.Append(wire.Value{Tag: wire.TagString, Raw: []byte(q.Name())})
	}
	p := ch.props
	t := describeTraced(c.exchange, c.key, &p, ch.server.opts.Broker)
	ch.trace("publish."+string(c.exchange), ch.appendTraceOrigin(t).AppendArray("routed_queues", routed), body)
}

// traceDelivery traces a delivery. Any goroutine may call it; the reader publishes the copy.
func (ch *channel) traceDelivery(q *queues.Queue, m *message, again bool) {
	if !ch.server.Traced(ch.tenant) || q == nil || ch.untraced(m.exchange, q.Topic().ID) {
		return
	}
	var p wire.Properties
	if p.Parse(m.properties) != nil {
		p = wire.Properties{} // unparsable properties from another protocol
	}
	t := describeTraced(m.exchange, m.key, &p, ch.server.opts.Broker)
	redelivered := 0
	if again {
		redelivered = 1
	}
	t = appendTracedInt(t, "redelivered", uint64(redelivered))
	name, body := q.Name(), append([]byte(nil), m.body...)
	ch.post(func() { ch.trace("deliver."+name, ch.appendTraceOrigin(t), body) })
}

// appendTraceOrigin appends vhost, connection, user and channel. Only the reader calls it.
func (ch *channel) appendTraceOrigin(t wire.Table) wire.Table {
	t = t.AppendString("vhost", ch.tenant).AppendString("connection", ch.connName()).AppendString("user", ch.principal.Name)
	return appendTracedInt(t, "channel", uint64(ch.number))
}

// trace publishes a copy, without a confirm.
func (ch *channel) trace(key string, headers wire.Table, body []byte) {
	key = key[:min(len(key), maxName)]
	if ch.tracer == nil {
		ch.tracer = ch.server.opts.Broker.Queues.NewRouter(ch.tenant)
		ch.tracer.Inside()
	}
	to, err := ch.tracer.Route([]byte(traceExchange), []byte(key), nil)
	health := ch.server.opts.Broker.Health()
	if err != nil || len(to.Queues) == 0 || health.Low() != nil {
		return // no route, or a resource alarm, which must not block acknowledgements
	}
	p := wire.Properties{Flags: wire.HasHeaders, Headers: headers}
	var c converter
	r := c.toRecord([]byte(traceExchange), []byte(key), p.AppendTo(nil), &p, body, ch.now())
	if to.Selection != nil {
		if to.Queues, err = ch.server.opts.Broker.SNS.Unwrapped(to.Selection, &r); err != nil || len(to.Queues) == 0 {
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
func describeTraced(exchange, key []byte, p *wire.Properties, b *broker.Broker) wire.Table {
	keys := wire.Array(nil).Append(wire.Value{Tag: wire.TagString, Raw: key})
	for _, name := range [...]string{"CC", "BCC"} {
		v, _ := p.Headers.Get(name)
		for e := range v.Elements() {
			keys = keys.Append(e)
		}
	}
	p.Headers = p.Headers.Without(nil, "BCC")
	t := wire.Table(nil).AppendString("exchange_name", string(exchange)).AppendArray("routing_keys", keys)
	return t.AppendTable("properties", tracedProperties(p)).AppendString("node", NodeName(b))
}

// tracedProperties returns properties as a table, by RabbitMQ's names.
func tracedProperties(p *wire.Properties) (t wire.Table) {
	for _, f := range [...]struct {
		flag uint16
		name string
		text []byte
	}{
		{wire.HasContentType, "content_type", p.ContentType},
		{wire.HasContentEncoding, "content_encoding", p.ContentEncoding},
		{wire.HasCorrelationID, "correlation_id", p.CorrelationID},
		{wire.HasReplyTo, "reply_to", p.ReplyTo},
		{wire.HasExpiration, "expiration", p.Expiration},
		{wire.HasMessageID, "message_id", p.MessageID},
		{wire.HasType, "type", p.Type},
		{wire.HasUserID, "user_id", p.UserID},
		{wire.HasAppID, "app_id", p.AppID},
		{wire.HasClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Flags&f.flag != 0 {
			t = t.AppendString(f.name, string(f.text))
		}
	}
	if p.Flags&wire.HasHeaders != 0 {
		t = t.AppendTable("headers", p.Headers)
	}
	for _, f := range [...]struct {
		flag uint16
		name string
		n    uint64
	}{
		{wire.HasDeliveryMode, "delivery_mode", uint64(p.DeliveryMode)},
		{wire.HasPriority, "priority", uint64(p.Priority)},
		{wire.HasTimestamp, "timestamp", p.Timestamp},
	} {
		if p.Flags&f.flag != 0 {
			t = appendTracedInt(t, f.name, f.n)
		}
	}
	return t
}

// appendTracedInt appends a number, of 32 bits if it fits.
func appendTracedInt(t wire.Table, name string, n uint64) wire.Table {
	if n > math.MaxInt32 {
		return t.AppendInt(name, int64(n))
	}
	return t.AppendValue(name, wire.Value{Tag: wire.TagInt32, Raw: binary.BigEndian.AppendUint32(nil, uint32(n))})
}
