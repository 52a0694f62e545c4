package amqp10

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Options describes the server to its clients.
type Options struct {
	// Product and Version name the RabbitMQ release that is imitated. Its clients refuse a version
	// below 4, and choose features by it.
	Product, Version string
	// Software is the server's real name and version.
	Software string
}

// Speak returns the protocol for a connection whose input starts with a header of AMQP 1.0.
func (o *Options) Speak(client *rabbit.Client) rabbit.Protocol {
	return &connection{Client: client, opts: o, sessions: map[uint16]*session{}, byQueue: publishersByQueue{}, frameLimit: handshakeFrame}
}

// connection is the state of a connection.
type connection struct {
	*rabbit.Client
	opts *Options

	awaits     step
	mechanism  string // chosen in sasl-init
	frameLimit uint32 // of the client's frames
	// From the client's open.
	maxFrame   uint32
	heartbeat  time.Duration
	properties field.Table
	container  string

	sessions map[uint16]*session
	byQueue  publishersByQueue
	// numbered is the highest number that a link has had, and freeNumbers are those without a link.
	numbered    uint16
	freeNumbers []uint16
	blocked     atomic.Bool // publishers get no credit

	decoder convert.Decoder
	encoder convert.Encoder // output state
}

// Traits implements rabbit.Protocol.
func (*connection) Traits() rabbit.Traits {
	return rabbit.Traits{Name: "amqp", Label: "amqp10", Title: "AMQP 1-0", ReadsDuringAlarm: true}
}

// Describe implements rabbit.Protocol.
func (c *connection) Describe(info *rabbit.ConnectionInfo) {
	info.Properties, info.FrameMax, info.ChannelMax = c.properties, c.maxFrame, maxLinks
	info.ContainerID = c.container
	info.Heartbeat = uint16(min(c.heartbeat/time.Second, math.MaxUint16))
}

// send sends one frame. Any goroutine may call it.
func (c *connection) send(channel uint16, p wire.Performative) {
	c.Send(func(b []byte) []byte { return p.Append(b, channel) })
}

// Feed implements rabbit.Protocol.
func (c *connection) Feed(b []byte) (n, need int, err error) {
	for c.awaits != disconnection {
		if c.awaits == saslHeader || c.awaits == amqpHeader {
			const size = len(wire.HeaderSASL)
			if len(b)-n < size {
				return n, 0, nil
			}
			if err := c.greet(string(b[n : n+size])); err != nil {
				return n, 0, err
			}
			n += size
		}
		f, size, ok, err := wire.ParseFrame(b[n:], c.frameLimit)
		if err != nil {
			err = c.fail("frame", err)
			c.awaits = disconnection // the next frame boundary is unknown
			return len(b), 0, err
		}
		if !ok {
			return n, size, nil
		}
		n += size
		if err := c.frame(f); err != nil {
			if err = c.fail(f.Descriptor.String(), err); err != nil {
				return n, 0, err
			}
		}
	}
	return len(b), 0, nil
}

// errWouldBlock leaves a frame, which has had no effect, to the connection's own goroutine.
var errWouldBlock = errors.New("the frame may block")

// FeedNonBlocking implements rabbit.Protocol, for small messages, settlements, credit and heartbeats.
func (c *connection) FeedNonBlocking(b []byte) int {
	f, size, ok, _ := wire.ParseFrame(b, c.frameLimit)
	if d := f.Descriptor; !ok || d != wire.DescTransfer && d != wire.DescDisposition && d != wire.DescFlow && d != wire.DescNone {
		return 0
	}
	if err := c.frame(f); errors.Is(err, errWouldBlock) {
		return 0
	} else if err != nil {
		operation := f.Descriptor.String()
		c.Defer(func() { c.close(operation, err) })
	}
	return size
}

// frame handles one frame. An error closes the connection.
func (c *connection) frame(f wire.Frame) error {
	switch {
	case f.Descriptor == wire.DescNone:
		return nil
	case c.Phase() == rabbit.Closing:
		if f.Descriptor == wire.DescClose {
			return rabbit.ErrClosed
		}
		return nil
	case c.awaits != work:
		return c.handshake(f)
	case f.Type != wire.FrameAMQP:
		return refuse(framingError, "a frame of type %d on an open connection", f.Type)
	case f.Descriptor == wire.DescClose:
		c.Leave()
		c.send(0, &wire.Close{})
		return rabbit.ErrClosed
	case f.Descriptor == wire.DescBegin:
		return c.begin(f)
	}
	s := c.sessions[f.Channel]
	if s == nil {
		return refuse(illegalState, "%s on channel %d, which has no session", f.Descriptor, f.Channel)
	}
	return s.frame(f)
}

// fail reports the error of a frame by closing the connection. A non-nil result ends it at once.
func (c *connection) fail(operation string, err error) error {
	switch {
	case errors.Is(err, rabbit.ErrClosed):
		return err
	case c.awaits < opening: // SASL has no frame for an error
		return fmt.Errorf("%w: %w", rabbit.ErrSilent, err)
	}
	c.AwaitPending() // earlier messages still get their outcomes
	c.close(operation, err)
	return nil
}

// close sends close, after which only the answer is handled.
func (c *connection) close(operation string, err error) {
	if c.Phase() == rabbit.Closing {
		return
	}
	if c.awaits == opening && !c.trustsAnyOpen() { // close must follow open (§2.4.6)
		c.sendOpen(wire.Symbol("amqp:connection-establishment-failed"), wire.Bool(true))
	}
	e := c.report(operation, err)
	c.BeginClose()
	c.send(0, &wire.Close{Error: e})
}

// Disconnect implements rabbit.Protocol.
func (c *connection) Disconnect(reason string) {
	c.send(0, &wire.Close{Error: refuse(connectionForced, "Connection forced: %s", reason)})
}

// Blocked implements rabbit.Protocol: publishers lose their credit, or get it back.
func (c *connection) Blocked(reason string) {
	c.blocked.Store(reason != "")
	c.eachPublisher((*publisher).sendCredit)
}

func (c *connection) eachPublisher(f func(*publisher)) {
	for _, s := range c.sessions {
		for _, l := range s.links {
			if p, ok := l.endpoint.(*publisher); ok && !l.ch.Released() {
				f(p)
			}
		}
	}
}
