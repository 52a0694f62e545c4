package mqtt

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// readings is the first level of the topics that devices publish to, and the name of their stream.
const readings = "readings"

// Sink starts collecting the devices' messages, until ctx ends. await is called once, and returns when the
// given number of them has arrived.
type Sink func(ctx context.Context) (await func(count int64) error, err error)

// Stream is a Sink that binds a new stream to amq.topic, at an AMQP address. Its await deletes the stream.
func Stream(addr string) Sink {
	return func(ctx context.Context) (func(int64) error, error) {
		c, err := amqp.Dial("amqp://" + addr)
		if err != nil {
			return nil, fmt.Errorf("create the stream: %w", err)
		}
		context.AfterFunc(ctx, func() { _ = c.CloseDeadline(time.Now().Add(time.Second)) })
		ch, err := c.Channel()
		if err != nil {
			return nil, fmt.Errorf("create the stream: %w", err)
		}
		_, err = ch.QueueDeclare(readings, true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		err = errors.Join(err, ch.QueueBind(readings, readings+".*", "amq.topic", false, nil), ch.Qos(1, 0, false))
		return func(count int64) error { return awaitOffset(ch, count-1) }, err
	}
}

func awaitOffset(ch *amqp.Channel, last int64) error {
	deliveries, err := ch.Consume(readings, "", false, false, false, false, amqp.Table{"x-stream-offset": last})
	if err != nil {
		return fmt.Errorf("read the stream: %w", err)
	}
	if d := <-deliveries; d.Headers["x-stream-offset"] != last {
		return fmt.Errorf("the stream has fewer than the %d acknowledged messages", last+1)
	}
	_, err = ch.QueueDelete(readings, false, false, false)
	return err
}

// Subscriber is a Sink that subscribes at QoS 1, for a server without streams.
func Subscriber(addr string) Sink {
	return func(ctx context.Context) (func(int64) error, error) {
		c, err := subscriber(ctx, addr, readings+"/+")
		if err != nil {
			return nil, err
		}
		var received atomic.Int64
		failed := make(chan error, 1)
		go func() {
			for ; ; received.Add(1) {
				if _, err := c.receive(1); err != nil {
					failed <- err
					return
				}
			}
		}()
		return func(count int64) error {
			for received.Load() < count {
				select {
				case err := <-failed:
					return fmt.Errorf("%d of %d messages arrived: %w", received.Load(), count, err)
				case <-time.After(time.Millisecond):
				}
			}
			return nil
		}, nil
	}
}

func subscriber(ctx context.Context, addr, filter string) (*conn, error) {
	c, err := dial(ctx, addr, "", cleanSession)
	if err != nil {
		return nil, err
	}
	return c, c.subscribe(filter, 1)
}
