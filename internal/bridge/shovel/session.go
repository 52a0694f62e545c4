package shovel

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// prepare declares a session's queues and returns how many messages to move. The parameter left
// is the number of messages still to move, or Never or QueueLength, as in Source.Count.
func (c *Config) prepare(s *link.Session, left int64) (count uint64, err error) {
	to := &c.Destination
	if to.Queue != nil {
		if _, err := ensure(s.Dest, *to.Queue, to.Arguments, to.Predeclared); err != nil {
			return 0, fmt.Errorf("declaring the destination's queue: %w", err)
		}
	}
	from := &c.Source
	waiting := uint32(0)
	if from.Exchange != "" {
		err = private(s.Source, from.Exchange, from.Key)
	} else {
		waiting, err = ensure(s.Source, from.Queue, from.Arguments, from.Predeclared)
	}
	if err != nil {
		return 0, fmt.Errorf("declaring the source's queue: %w", err)
	}
	switch left {
	case Never:
		return link.Unlimited, nil
	case QueueLength:
		return uint64(waiting), nil
	}
	return uint64(left), nil
}

// ensure declares a queue if it is missing, and returns its message count.
func ensure(c link.End, queue string, arguments field.Table, predeclared bool) (waiting uint32, err error) {
	return c.EnsureQueue(wire.QueueDeclare{Queue: []byte(queue), Passive: predeclared, Durable: true, Arguments: arguments})
}

// private declares an exclusive queue and binds it to an exchange. In AMQP, the empty queue
// name refers to the channel's last declared queue.
func private(c link.End, exchange, key string) error {
	if err := c.Call(&wire.QueueDeclare{Exclusive: true}, &wire.QueueDeclareOk{}); err != nil {
		return err
	}
	return c.Call(&wire.QueueBind{Exchange: []byte(exchange), RoutingKey: []byte(key)}, &wire.QueueBindOk{})
}

// consume starts consuming from the source.
func (c *Config) consume(s *link.Session) error {
	from := &c.Source
	if err := s.Prefetch(from.Prefetch); err != nil {
		return err
	}
	m := &wire.BasicConsume{Queue: []byte(from.Queue), NoAck: c.Ack == link.NoAck, Arguments: from.Consumer}
	if err := s.Source.Call(m, &wire.BasicConsumeOk{}); err != nil {
		return fmt.Errorf("consuming: %w", err)
	}
	return nil
}
