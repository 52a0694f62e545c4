package client

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Content is a message's properties and body. It is valid until the next read.
type Content struct {
	Properties []byte // as on the wire
	Body       []byte
}

// ErrTooLarge reports a message body larger than RabbitMQ's maximum.
var ErrTooLarge = errors.New("the message is too large")

// ErrFinished is returned once the server has answered the connection.close sent by Finish.
var ErrFinished = errors.New("the connection is finished")

// FrameMax returns the largest frame that may be written, in bytes.
func (c *Conn) FrameMax() uint32 { return c.frameMax }

// Name returns the connection's name as the server displays it.
func (c *Conn) Name() string { return c.nc.LocalAddr().String() + " -> " + c.nc.RemoteAddr().String() }

// Server returns the server properties from connection.start.
func (c *Conn) Server() field.Table { return c.server }

// Send sends a method.
func (c *Conn) Send(channel uint16, m wire.Method) { c.put(wire.AppendMethod(nil, channel, m)) }

// Call sends a method on the channel and reads its answer, which must be the next
// method that comes.
func (c *Conn) Call(m, answer wire.Method) error {
	c.Send(Channel, m)
	return c.expect(answer)
}

// Reopen opens the channel again, after the server has closed it.
func (c *Conn) Reopen() error { return c.Call(&wire.ChannelOpen{}, &wire.ChannelOpenOk{}) }

// expect decodes the next method into answer, which aliases the read buffer.
func (c *Conn) expect(answer wire.Method) error {
	id, args, err := c.Next()
	if err != nil {
		return err
	}
	if id != answer.ID() {
		return fmt.Errorf("the server sent %s instead of %s", id, answer.ID())
	}
	return wire.Parse(answer, args)
}

// Buffered reports whether Next would return without blocking. It discards the frames that Next skips, such as heartbeats.
func (c *Conn) Buffered() bool {
	for {
		f, n, ok, err := wire.ParseFrame(c.buf[c.start:c.end], c.frameMax)
		if !ok || f.Type == wire.FrameMethod {
			return ok || err != nil
		}
		c.start += n
	}
}

// Next returns the next method with its arguments, which are valid until the next call. If the
// server closes the channel or the connection, the error is a *ClosedError.
func (c *Conn) Next() (wire.ID, []byte, error) {
	for {
		f, err := c.frame()
		if err != nil {
			return 0, nil, err
		}
		id, args, ok := wire.SplitMethod(f.Payload)
		if f.Type != wire.FrameMethod || !ok {
			continue // a heartbeat, or content that the caller skipped
		}
		c.args = append(c.args[:0], args...)
		switch id {
		case wire.IDConnectionClose:
			var m wire.ConnectionClose
			if err := wire.Parse(&m, c.args); err != nil {
				return 0, nil, err
			}
			c.Send(0, &wire.ConnectionCloseOk{})
			return 0, nil, &ClosedError{Code: m.ReplyCode, Text: string(m.ReplyText)}
		case wire.IDChannelClose:
			var m wire.ChannelClose
			if err := wire.Parse(&m, c.args); err != nil {
				return 0, nil, err
			}
			c.Send(Channel, &wire.ChannelCloseOk{})
			return 0, nil, &ClosedError{Code: m.ReplyCode, Text: string(m.ReplyText), Channel: true}
		case wire.IDConnectionCloseOk:
			return 0, nil, ErrFinished
		}
		return id, c.args, nil
	}
}

// Content reads the content that follows a method that has one.
func (c *Conn) Content() (m Content, err error) {
	f, err := c.part(wire.FrameHeader)
	if err != nil {
		return m, err
	}
	var h wire.ContentHeader
	if err := h.Parse(f.Payload); err != nil {
		return m, fmt.Errorf("reading a content header: %w", err)
	}
	if h.Size > maxBody {
		return m, fmt.Errorf("%w: %d bytes", ErrTooLarge, h.Size)
	}
	c.properties = append(c.properties[:0], h.Properties...)
	m.Properties = c.properties
	if cap(c.body) > maxKept {
		c.body = nil
	}
	for c.body = c.body[:0]; uint64(len(c.body)) < h.Size; {
		if f, err = c.part(wire.FrameBody); err != nil {
			return m, err
		}
		if uint64(len(f.Payload)) == h.Size {
			m.Body = f.Payload // the usual case: there is nothing to copy
			return m, nil
		}
		if len(c.body) >= maxKept/2 && cap(c.body) < int(h.Size) { // enough has arrived to believe the announced size
			if c.BeforeLargeBody != nil {
				c.BeforeLargeBody(int(h.Size))
			}
			c.body = slices.Grow(c.body, int(h.Size)-len(c.body))
		}
		c.body = append(c.body, f.Payload...)
	}
	m.Body = c.body
	return m, nil
}

// part reads the next content header or body frame.
func (c *Conn) part(t wire.FrameType) (wire.Frame, error) {
	for {
		f, err := c.frame()
		switch {
		case err != nil:
			return f, err
		case f.Type == wire.FrameHeartbeat:
		case f.Type != t:
			return f, fmt.Errorf("%w: a frame of type %d in the middle of a message", wire.ErrMalformed, f.Type)
		default:
			return f, nil
		}
	}
}

// frame reads one frame, whose payload is valid until the next call.
func (c *Conn) frame() (wire.Frame, error) {
	for {
		f, n, ok, err := wire.ParseFrame(c.buf[c.start:c.end], c.frameMax)
		if ok {
			c.start += n
			return f, nil
		}
		if err == nil {
			err = c.read(n)
		}
		if err != nil {
			return f, fmt.Errorf("reading a frame: %w", err)
		}
	}
}
