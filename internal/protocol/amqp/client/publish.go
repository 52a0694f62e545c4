package client

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// ErrNacked means that the server has not accepted a message, for example because a queue is full.
var ErrNacked = errors.New("the server has refused the message")

// Publish publishes the first message of a channel, and waits until it is confirmed. For a
// mandatory message, it reports whether any queue got it.
func (c *Conn) Publish(m *wire.BasicPublish, p *field.Properties, body []byte) (routed bool, err error) {
	if err := c.Call(&wire.ConfirmSelect{}, &wire.ConfirmSelectOk{}); err != nil {
		return false, err
	}
	b := m.Append(nil, Channel)
	b = wire.AppendContentHeader(b, Channel, uint64(len(body)), p)
	c.Write(wire.AppendBody(b, Channel, body, c.FrameMax()))
	for routed = true; ; {
		id, _, err := c.Next()
		switch {
		case err != nil:
			return false, err
		case id == wire.IDBasicReturn:
			routed = false
			if _, err := c.Content(); err != nil {
				return false, err
			}
		case id == wire.IDBasicNack:
			return false, ErrNacked
		case id == wire.IDBasicAck:
			return routed, nil
		}
	}
}
