package amqp

import (
	"encoding/binary"
	"net"
	"slices"

	"github.com/polylog-mq/polylog/bench/poll"
)

// bareClient is one connection to the bare server. Only one of its channels is served.
type bareClient struct {
	poll.Conn
	queue *bareQueue
	rest  []byte // partial frame from the last read

	publishes            bool
	skip                 int    // unread bytes of the current body frame
	left                 int64  // body bytes that follow the current frame
	published, confirmed uint64 // message counts
	ack                  []byte

	consumes bool
	credit   int64  // remaining prefetch
	tag      uint64 // last delivery tag
	messages []byte // encoded deliveries, reused with new tags
	length   int    // bytes per delivery
	tagAt    int    // offset of the tag in a delivery
	out      []byte // the part of c.messages that is not yet written
	name     string // consumer tag
}

// protocolHeader is the length of the header with which a client opens a connection.
const protocolHeader = 8

func newBareClient(nc *net.TCPConn, q *bareQueue) (*bareClient, error) {
	s, err := poll.Take(nc)
	if err != nil {
		return nil, err
	}
	c := &bareClient{
		Conn: s, queue: q, skip: protocolHeader, left: 1, // so the header does not count as a message
		ack: appendMethod(nil, 1, basicAck, args{}.u64(0).u8(1)), // multiple=true
	}
	return c, c.answer(0, connectionStart, args{}.u8(0).u8(9).long("").long("PLAIN").long("en_US"))
}

// take processes the complete frames in b, and returns the remaining partial frame.
func (c *bareClient) take(b []byte) ([]byte, error) {
	for {
		if c.skip > 0 {
			n := min(c.skip, len(b))
			b, c.skip = b[n:], c.skip-n
			if c.skip > 0 {
				return nil, nil
			}
			if c.left == 0 {
				c.published++
			}
		}
		if len(b) < 7 {
			return b, nil
		}
		size := int(binary.BigEndian.Uint32(b[3:]))
		if b[0] == frameBody {
			c.left -= int64(size)
			c.skip = size + 8
			continue
		}
		if len(b) < size+8 {
			return b, nil
		}
		payload := b[7 : 7+size]
		switch b[0] {
		case frameHeader:
			c.left = int64(binary.BigEndian.Uint64(payload[4:]))
			if c.queue.size.Load() != c.left {
				c.queue.size.Store(c.left)
			}
		case frameMethod:
			if err := c.method(binary.BigEndian.Uint16(b[1:]), payload); err != nil {
				return nil, err
			}
		}
		b = b[size+8:]
	}
}

// answer sends a method. It fails while a delivery is partly written: a client's request at
// that point can only be a close.
func (c *bareClient) answer(channel uint16, method uint32, a args) error {
	if len(c.out) > 0 {
		return net.ErrClosed
	}
	_, err := c.Write(appendMethod(nil, channel, method, a))
	return err
}

// method handles a method from the client. The reply's method ID is nearly always the request's
// ID plus one.
func (c *bareClient) method(channel uint16, m []byte) error {
	id, a := binary.BigEndian.Uint32(m), args{}
	switch id {
	case basicPublish, connectionTuneOk:
		return nil
	case basicAck:
		c.credit++
		return nil
	case connectionStartOk:
		return c.answer(0, connectionTune, a.u16(2047).u32(131072).u16(0))
	case connectionOpen:
		a = a.short("")
	case channelOpen:
		a = a.long("")
	case queueDeclare:
		a = a.short(string(m[7:][:m[6]])).u32(0).u32(0)
	case queueDelete:
		c.queue.length.Store(0)
		a = a.u32(0)
	case basicQos:
		c.credit = int64(binary.BigEndian.Uint16(m[8:]))
	case basicConsume:
		queue := m[6:]
		c.name = string(queue[2+queue[0]:][:queue[1+queue[0]]])
		c.consumes = true
		a = a.short(c.name)
	case confirmSelect:
		c.publishes = true
	}
	return c.answer(channel, id+1, a)
}

// deliver sends waiting messages to a consumer, up to its prefetch.
func (c *bareClient) deliver() error {
	for {
		if len(c.out) == 0 {
			c.fill()
		}
		if len(c.out) == 0 {
			return nil
		}
		n, err := c.Write(c.out)
		c.out = c.out[n:]
		if err != nil || len(c.out) > 0 {
			return err
		}
	}
}

// fill takes the next messages from the queue and sets their delivery tags.
func (c *bareClient) fill() {
	if c.messages == nil && c.queue.length.Load() > 0 {
		c.encode(int(c.queue.size.Load()))
	}
	if c.messages == nil {
		return
	}
	n := int(c.queue.take(min(c.credit, int64(len(c.messages)/c.length))))
	c.credit -= int64(n)
	for i := range n {
		c.tag++
		binary.BigEndian.PutUint64(c.messages[i*c.length+c.tagAt:], c.tag)
	}
	c.out = c.messages[:n*c.length]
}

// encode encodes one burst of deliveries with bodies of the given size.
func (c *bareClient) encode(size int) {
	one := appendMethod(nil, 1, basicDeliver, args{}.short(c.name).u64(0).u8(0).short("").short(""))
	c.tagAt = 7 + 4 + 1 + len(c.name)
	one = appendFrame(one, frameHeader, 1, args{}.u16(60).u16(0).u64(uint64(size)).u16(1<<12).u8(2).b)
	for part := range slices.Chunk(make([]byte, size), 100_000) {
		one = appendFrame(one, frameBody, 1, part)
	}
	c.length, c.messages = len(one), slices.Repeat(one, 1+burst/len(one))
}
