package rabbit

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dedup"
)

// A protocol publishes a message with Route, followed by one of three sequences:
//
//	Publish                    the message is in one frame
//	Collect..., Publish        it spans frames, and its size is unknown
//	Announce, AddBody..., End  its properties and size come first
//
// After an error the message has no number among the confirms.

// content is the message that a channel is assembling.
type content struct {
	// Message.Body is set by content.with. The other buffers are reused between messages.
	message.Message
	name string // exchange name, cached between messages
	// allowedBy is the access snapshot that allowed publishing to that exchange with any
	// routing key, or nil. allowedAt is the AccessVersion of that moment.
	allowedBy *access.Snapshot
	allowedAt uint64
	// The fields in and out count messages that have not yet been added to the exchange's
	// counters (exchange_counts.go). The field count points to those counters, and is nil until
	// they are looked up.
	in, out   int64
	count     *exchangeCount
	mandatory bool
	kept      bool      // see Channel.Kept
	dedupKey  dedup.Key // see Channel.Once
	size      int       // of the body
	body      []byte    // received so far, if it spans several frames
	buffer    []byte    // backing array of a large body, with room to encode the batch in place; else nil
	reserved  int       // bytes of the memory budget; see input.go
}

// with returns the message with its body. It is valid until Discard.
func (c *content) with(body []byte) *message.Message {
	c.Body = body
	return &c.Message
}

// record returns the record of the channel's message, which is valid until the next call.
func (ch *Channel) record(body []byte) record.Record {
	return ch.current().convert.ToRecord(ch.content.with(body), &ch.current().props, ch.now())
}

// Route sets the destination of the next message. mandatory means that the client is told if the
// message is unroutable. Line breaks are dropped from the exchange's name, as in RabbitMQ.
func (ch *Channel) Route(exchange, key []byte, mandatory bool) {
	c := &ch.content
	c.Exchange = appendClean(c.Exchange[:0], exchange)
	c.Key, c.mandatory, c.kept = append(c.Key[:0], key...), mandatory, false
	c.dedupKey = dedup.Key{}
}

// Once says, after Route, that a queue skips the message if it has accepted one with that key within dedup.KeyWindowMs.
// The zero key has no effect.
func (ch *Channel) Once(key dedup.Key) { ch.content.dedupKey = key }

// Kept says, after Route, that the protocol has stored the message itself, so it is not dropped if it has no queue.
func (ch *Channel) Kept() { ch.content.kept = true }

// CheckRoute returns the error that any publish to the destination would get.
func (ch *Channel) CheckRoute() error {
	ch.current().props, ch.router = field.Properties{}, ch.routerOf()
	if err := ch.allowsPublish(); err != nil || ch.isReply() {
		return err
	}
	_, err := ch.route(&ch.current().props)
	return err
}

// Check is CheckRoute, and also applies the size limits and schemas of the message's queues. It may block.
func (ch *Channel) Check(m *message.Message) error {
	if err := cmp.Or(ch.CheckRoute(), ch.CheckSize(len(m.Body)), ch.current().props.Parse(m.Properties)); err != nil {
		return err
	}
	routes, err := ch.route(&ch.current().props)
	if err != nil || len(routes.Queues) == 0 {
		return err
	}
	routed, p := *m, queues.Publish{Targets: routes.Queues, Schemas: ch.schemaCheck()}
	routed.Exchange, routed.Key = ch.content.Exchange, ch.content.Key
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	builder.Add(ch.current().convert.ToRecord(&routed, &ch.current().props, ch.now()))
	if p.Batch, err = builder.Batch(); err != nil {
		return err
	}
	return p.Check()
}

// Routable reports whether a message without headers would reach a queue. It checks no permission.
func (s *Client) Routable(exchange, key []byte) bool {
	routes, err := s.routerOf().Route(exchange, key, nil)
	return err == nil && len(routes.Queues) > 0
}

// MaxMessage returns the size limit of a message, in bytes.
func (s *Client) MaxMessage() int64 { return s.server.opts.MaxMessage }

// CheckSize refuses a message of more than MaxMessage bytes.
func (s *Client) CheckSize(size int) error {
	if int64(size) > s.MaxMessage() {
		return refusal.New(refusal.PreconditionFailed, "message size %d is larger than configured max size %d", size, s.MaxMessage())
	}
	return nil
}

// Announce starts a message with the size of its body and its encoded properties. It may block if
// the message IsLarge.
func (ch *Channel) Announce(size int, properties []byte) error {
	if err := ch.CheckSize(size); err != nil {
		return err
	}
	if size > maxBatchBytes { // block now, before a partial body holds memory
		ch.pauseForAlarm()
	}
	if IsLarge(uint64(size), len(properties)) && !ch.run.Polled {
		if err := ch.reserveMessage(size, len(properties)); err != nil {
			return err
		}
	}
	c := &ch.content
	c.Properties, c.size = append(c.Properties[:0], properties...), size
	return nil
}

// AddBody takes the next part of the announced body, and returns the body once it is complete. It
// may block unless the part is the whole body.
func (ch *Channel) AddBody(part []byte) (body []byte, complete bool, err error) {
	c := &ch.content
	need := len(c.body) + len(part)
	if need > c.size {
		return nil, false, refusal.New(refusal.FrameError, "a body of more than the %d bytes announced", c.size)
	}
	if len(part) == c.size {
		return part, true, nil
	}
	if err := ch.reserveMessage(c.size, len(c.Properties)); err != nil {
		return nil, false, err
	}
	if need > cap(c.body) {
		ch.growBody(need)
	}
	c.body = append(c.body, part...)
	return c.body, need == c.size, nil
}

// End publishes the announced message with its complete body.
func (ch *Channel) End(body []byte) error {
	c, kept := &ch.content, 0
	if ch.tx != nil {
		if err := ch.reserveMessage(len(body), len(c.Properties)); err != nil {
			return err
		}
		kept = len(body) + len(c.Properties) + overheadGuess
	}
	err := ch.publishMessage(body)
	ch.releaseMessage(kept)
	ch.Discard()
	return err
}

// Collect appends a part to a message of unknown size, and returns all bytes so far. They are
// valid until Publish or Discard. It may block.
func (ch *Channel) Collect(part []byte) ([]byte, error) {
	c := &ch.content
	need := len(c.body) + len(part)
	if err := ch.CheckSize(need); err != nil {
		return nil, err
	}
	if need > cap(c.body) {
		size := min(2*need, int(ch.MaxMessage()))
		if err := ch.growReservation(budget.Cost(size, bodyCopies) + overheadGuess - c.reserved); err != nil {
			return nil, err
		}
		c.body = append(make([]byte, 0, size), c.body...)
	}
	c.body = append(c.body, part...)
	return c.body, nil
}

// Publish publishes a whole message. Its destination is that of Route, not m's.
func (ch *Channel) Publish(m *message.Message) error {
	if err := ch.Announce(len(m.Body), m.Properties); err != nil {
		ch.Discard()
		return err
	}
	ch.content.Sections, ch.content.MQTT = m.Sections, m.MQTT
	return ch.End(m.Body)
}

// Discard frees the memory of the current message.
func (ch *Channel) Discard() {
	c := &ch.content
	ch.releaseMessage(0)
	c.Body, c.Sections, c.MQTT = nil, nil, nil
	if c.body != nil {
		ch.recycleBody()
	}
	if cap(c.Properties) > maxKeptProperties {
		c.Properties = nil
	}
}

// CleanName drops line breaks from a name, as RabbitMQ does.
func CleanName(name []byte) string { return string(appendClean(make([]byte, 0, field.MaxName), name)) }

// appendClean appends a name without its line breaks.
func appendClean(dst, name []byte) []byte {
	for _, c := range name {
		if c != '\r' && c != '\n' {
			dst = append(dst, c)
		}
	}
	return dst
}
