package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// basic.publish. As in RabbitMQ, immediate is refused (540).

// content is the state of the message that a channel is receiving.
type content struct {
	expects   expectation
	immediate bool
	size      uint64 // of the body
}

// expectation is what kind of frame must come next.
type expectation uint8

const (
	expectMethod expectation = iota // any method
	expectHeader
	expectBody
)

// unexpected returns the error for a frame of the wrong type.
func (c *content) unexpected() *refusal.Error {
	f := [...][2]string{
		{"method frame", "method"}, {"content header for class 60", "content header"}, {"content body", "content body"},
	}[c.expects]
	return refusal.New(refusal.UnexpectedFrame, "expected %s, got non %s frame instead", f[0], f[1])
}

// of returns the method whose content is awaited, 0 if none is.
func (c *content) of() wire.ID {
	if c.expects == expectMethod {
		return 0
	}
	return wire.IDBasicPublish
}

// basicPublish handles basic.publish; the message's header and body follow.
func (ch *channel) basicPublish(args []byte) error {
	m := &ch.session.publish
	if err := m.Parse(args); err != nil {
		return err
	}
	ch.Route(m.Exchange, m.RoutingKey, m.Mandatory)
	ch.content = content{expects: expectHeader, immediate: m.Immediate}
	return nil
}

// contentHeader handles a header frame.
func (ch *channel) contentHeader(payload []byte) error {
	c, h := &ch.content, &ch.session.header
	if c.expects != expectHeader {
		return c.unexpected()
	}
	if err := h.Parse(payload); err != nil {
		return err
	}
	switch {
	case h.Class != wire.ClassBasic:
		return refusal.New(refusal.UnexpectedFrame, "expected content header for class %d, got one for class %d instead",
			wire.ClassBasic, h.Class)
	case h.Weight != 0:
		return refusal.New(refusal.FrameError, "a content header with weight %d", h.Weight)
	case h.Size > maxFrameBody:
		return refusal.New(refusal.FrameError, "body size %d is larger than %d", h.Size, int64(maxFrameBody))
	}
	if err := ch.Announce(int(h.Size), h.Properties); err != nil {
		return err
	}
	c.size = h.Size
	c.expects = expectBody
	if c.size == 0 {
		return ch.message(nil)
	}
	return nil
}

// contentBody handles a body frame.
func (ch *channel) contentBody(payload []byte) error {
	c := &ch.content
	if c.expects != expectBody {
		return c.unexpected()
	}
	body, complete, err := ch.AddBody(payload)
	if !complete {
		return err
	}
	return ch.message(body)
}

// message handles a complete message.
func (ch *channel) message(body []byte) error {
	ch.content.expects = expectMethod
	if ch.content.immediate {
		return refusal.New(refusal.NotImplemented, "immediate=true")
	}
	return ch.End(body)
}

// AppendConfirm implements rabbit.ChannelProtocol.
func (ch *channel) AppendConfirm(b []byte, c rabbit.Confirm) []byte {
	if c.Outcome == rabbit.Refused {
		return (&wire.BasicNack{DeliveryTag: c.Last, Multiple: true, Requeue: true}).Append(b, ch.number) // the flags are RabbitMQ's
	}
	return (&wire.BasicAck{DeliveryTag: c.Last, Multiple: c.Last != c.First}).Append(b, ch.number)
}

// AppendReturn implements rabbit.Returner.
func (ch *channel) AppendReturn(b []byte, m *message.Message) []byte {
	b = wire.AppendMethod(b, ch.number, &wire.BasicReturn{
		ReplyCode: uint16(refusal.NoRoute), ReplyText: []byte("NO_ROUTE"), Exchange: m.Exchange, RoutingKey: m.Key,
	})
	return ch.appendContent(b, m)
}

// appendContent appends the header and the body of a message.
func (ch *channel) appendContent(b []byte, m *message.Message) []byte {
	b = wire.AppendRawContentHeader(b, ch.number, uint64(len(m.Body)), m.Properties)
	return wire.AppendBody(b, ch.number, m.Body, ch.session.frameMax)
}
