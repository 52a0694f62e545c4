package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// content is the message that a channel is assembling.
type content struct {
	expects expectation
	// exchange and key come from basic.publish. All buffers are reused between messages.
	exchange, key []byte
	name          string // exchange name, cached between messages
	// allowedBy is the access snapshot that allowed publishing to that exchange with any
	// routing key, or nil. allowedAt is the AccessVersion of that moment.
	allowedBy *access.Snapshot
	allowedAt uint64
	// The fields in and out count messages that have not yet been added to the exchange's
	// counters (exchange_counts.go). The field count points to those counters, and is nil until
	// they are looked up.
	in, out              int64
	count                *exchangeCount
	mandatory, immediate bool
	properties           []byte // encoded
	size                 uint64 // of the body
	body                 []byte // received so far, if it spans several frames
	buffer               []byte // backing array of a large body, with room to encode the batch in place; else nil
	reserved             int    // bytes of the memory budget; see input.go
}

// expectation is what kind of frame must come next.
type expectation uint8

const (
	expectMethod expectation = iota // any method
	expectHeader
	expectBody
)

// unexpected returns the error for a frame of the wrong type.
func (c *content) unexpected() *exception {
	f := [...][2]string{
		{"method frame", "method"}, {"content header for class 60", "content header"}, {"content body", "content body"},
	}[c.expects]
	return refuse(codeUnexpectedFrame, "expected %s, got non %s frame instead", f[0], f[1])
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
	c := &ch.content
	c.exchange = appendClean(c.exchange[:0], m.Exchange)
	c.key = append(c.key[:0], m.RoutingKey...)
	c.mandatory, c.immediate = m.Mandatory, m.Immediate
	c.expects = expectHeader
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
		return refuse(codeUnexpectedFrame, "expected content header for class %d, got one for class %d instead", wire.ClassBasic, h.Class)
	case h.Weight != 0:
		return refuse(codeFrameError, "a content header with weight %d", h.Weight)
	case h.Size > maxFrameBody:
		return refuse(codeFrameError, "body size %d is larger than %d", h.Size, int64(maxFrameBody))
	case h.Size > uint64(ch.server.opts.MaxMessage):
		c.expects = expectMethod
		return refuse(codePreconditionFailed, "message size %d is larger than configured max size %d", h.Size, ch.server.opts.MaxMessage)
	}
	if h.Size > maxBatchBytes { // block now, before a partial body holds memory
		ch.awaitUnblocked()
	}
	if isLarge(h.Size, len(h.Properties)) {
		if err := ch.reserveMessage(int(h.Size), len(h.Properties)); err != nil {
			return err
		}
	}
	c.properties = append(c.properties[:0], h.Properties...)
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
	if uint64(len(c.body))+uint64(len(payload)) > c.size {
		return refuse(codeFrameError, "a body of more than the %d bytes announced", c.size)
	}
	if len(c.body) == 0 && uint64(len(payload)) == c.size {
		return ch.message(payload)
	}
	if err := ch.reserveMessage(int(c.size), len(c.properties)); err != nil {
		return err
	}
	if need := len(c.body) + len(payload); need > cap(c.body) {
		ch.growBody(need)
	}
	c.body = append(c.body, payload...)
	if uint64(len(c.body)) < c.size {
		return nil
	}
	err := ch.message(c.body)
	ch.recycleBody()
	return err
}

// message handles a complete message.
func (ch *channel) message(body []byte) error {
	c, kept := &ch.content, 0
	c.expects = expectMethod
	if ch.tx != nil {
		if err := ch.reserveMessage(len(body), len(c.properties)); err != nil {
			return err
		}
		kept = len(body) + len(c.properties) + overheadGuess
	}
	err := ch.publishMessage(body)
	ch.releaseMessage(kept)
	if cap(c.properties) > maxKeptProperties {
		c.properties = nil
	}
	return err
}

// appendClean appends a name without its line breaks.
func appendClean(dst, name []byte) []byte {
	for _, c := range name {
		if c != '\r' && c != '\n' {
			dst = append(dst, c)
		}
	}
	return dst
}
