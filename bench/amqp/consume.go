package amqp

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/poll"
)

// Consume is a load of consumers that each read one queue and acknowledge every message
// individually.
type Consume struct {
	Addr        string
	Prefix      string
	Queues      int // connection i consumes queue i modulo Queues
	Connections int
	Prefetch    int
	Size        int // body size, for the byte count
	// Messages is the number of messages after which the load ends. If it is 0, the load ends
	// when ctx is done.
	Messages int64
	// AMQP10 uses AMQP 1.0, with Prefetch as the link credit. A message must fit one frame.
	AMQP10 bool
}

// consuming is a connection of a Consume load, in either protocol.
type consuming interface {
	open(l Consume, id int) error
	polled() poll.Conn
	turn() (n int, err error)
}

// Run runs the load, and returns the number of messages received and the elapsed time.
func (l Consume) Run(ctx context.Context) (load.Result, error) {
	consumers, conns := make([]consuming, l.Connections), make([]poll.Conn, 0, l.Connections)
	for i := range consumers {
		consumers[i] = new(consumer)
		if l.AMQP10 {
			consumers[i] = new(receiver)
		}
		if err := consumers[i].open(l, i); err != nil {
			closeAll(conns)
			return load.Result{}, fmt.Errorf("consumer %d: %w", i, err)
		}
		conns = append(conns, consumers[i].polled())
	}
	var total int64
	began := time.Now()
	err := poll.Drive(conns, func(i int) (bool, error) {
		n, err := consumers[i].turn()
		total += int64(n)
		return n == l.perTurn(), err
	}, func() bool { return ctx.Err() != nil || l.Messages > 0 && total >= l.Messages })
	if err != nil {
		return load.Result{}, fmt.Errorf("consume: %w", err)
	}
	return load.Result{Requests: total, Records: total, Bytes: total * int64(l.Size), Seconds: time.Since(began).Seconds()}, nil
}

// perTurn returns how many deliveries a connection reads before it acknowledges them.
func (l Consume) perTurn() int { return max(1, min(l.Prefetch/4, burst/l.Size)) }

// consumer is one connection of a Consume load.
type consumer struct {
	wire
	out  []byte // to be written: acknowledgements, and at first basic.consume
	most int    // maximum messages per turn
}

// open connects to the server, for poll.Drive.
func (c *consumer) open(l Consume, id int) error {
	nc, err := dial(l.Addr)
	if err != nil {
		return err
	}
	if err := c.prepare(nc, l, id); err != nil {
		_ = nc.Close()
		return err
	}
	c.wire, err = newWire(nc)
	return err
}

// prepare sets the prefetch limit. The first flush sends basic.consume.
func (c *consumer) prepare(nc *conn, l Consume, id int) error {
	consume := args{}.u16(0).short(queueName(l.Prefix, id%l.Queues)).short("").u8(0).u32(0)
	c.out = appendMethod(nil, 1, basicConsume, consume)
	c.most = l.perTurn()
	_, err := nc.call(1, basicQos, args{}.u32(0).u16(uint16(l.Prefetch)).u8(0), basicQosOk)
	return err
}

// ack is an acknowledgement, with room for the tag at ackTag.
var ack = appendMethod(nil, 1, basicAck, args{}.u64(0).u8(0))

const ackTag = 11

// turn reads and acknowledges up to c.most deliveries, and returns how many it read.
func (c *consumer) turn() (n int, err error) {
	c.dry = false
	for n < c.most {
		m, err := c.method()
		if err != nil {
			return n, err
		}
		if m == nil {
			break
		}
		if binary.BigEndian.Uint32(m) == basicDeliver {
			n++
			c.out = append(c.out, ack...)
			copy(c.out[len(c.out)-len(ack)+ackTag:], m[5+m[4]:][:8]) // the tag follows the consumer tag
		}
	}
	return n, c.flush()
}

// flush writes as much of c.out as the connection accepts.
func (c *consumer) flush() error {
	k, err := c.Write(c.out)
	c.out = c.out[:copy(c.out, c.out[k:])]
	return err
}
