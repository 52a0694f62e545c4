package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/bench/aws"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

// A reader reads a stream from its start, and calls each with at least the beginning of every value,
// until each wants no more or fails.
type reader func(ctx context.Context, s *peer.Server, stream string, each func([]byte) (more bool, err error)) error

// readAhead is the number of records that an AMQP or Redis client asks for at a time.
const readAhead = 400

func readKafka(ctx context.Context, s *peer.Server, stream string, each func([]byte) (bool, error)) error {
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.ConsumeTopics(stream))
	if err != nil {
		return fmt.Errorf("create a client: %w", err)
	}
	defer c.Close()
	for {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		for r := range fetches.RecordsAll() {
			if more, err := each(r.Value); !more {
				return err
			}
		}
	}
}

// withChannel calls work with a channel of a new connection.
func withChannel(s *peer.Server, work func(*rabbit.Channel) error) error {
	c, err := rabbit.Dial("amqp://guest:guest@" + s.AMQP + "/")
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	defer func() { _ = c.Close() }()
	ch, err := c.Channel()
	if err != nil {
		return fmt.Errorf("open a channel: %w", err)
	}
	return work(ch)
}

func declareStream(s *peer.Server, name string) error {
	return withChannel(s, func(ch *rabbit.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, rabbit.Table{"x-queue-type": "stream"})
		return err
	})
}

func readAMQP(ctx context.Context, s *peer.Server, stream string, each func([]byte) (bool, error)) error {
	return withChannel(s, func(ch *rabbit.Channel) error {
		if err := ch.Qos(readAhead, 0, false); err != nil {
			return fmt.Errorf("set the prefetch: %w", err)
		}
		deliveries, err := ch.ConsumeWithContext(ctx, stream, "", false, false, false, false, rabbit.Table{"x-stream-offset": "first"})
		if err != nil {
			return fmt.Errorf("consume: %w", err)
		}
		for d := range deliveries {
			if more, err := each(d.Body); !more {
				return err
			}
			if d.DeliveryTag%(readAhead/4) == 0 {
				_ = d.Ack(true) // a failure also closes deliveries
			}
		}
		return errors.Join(errors.New("the consumer has ended early"), ctx.Err())
	})
}

func readRedis(ctx context.Context, s *peer.Server, stream string, each func([]byte) (bool, error)) error {
	c := redis.NewClient(&redis.Options{Addr: s.Redis, ReadTimeout: time.Minute})
	defer func() { _ = c.Close() }()
	for from := "-"; ; {
		entries, err := c.XRangeN(ctx, stream, from, "+", readAhead).Result()
		if len(entries) == 0 {
			return errors.Join(fmt.Errorf("XRANGE finds nothing from %s on", from), err)
		}
		for _, e := range entries {
			value, _ := e.Values["value"].(string)
			if more, err := each([]byte(value[:min(len(value), load.NumberBytes)])); !more {
				return err
			}
		}
		from = "(" + entries[len(entries)-1].ID
	}
}

func readKinesis(ctx context.Context, s *peer.Server, stream string, each func([]byte) (bool, error)) error {
	return aws.ReadShard(ctx, s.AWS, stream, load.NumberBytes, each)
}

// drain receives and deletes the given number of messages with all of a queue's clients, and returns
// when the last one was deleted. The other clients' polls end later.
func drain(ctx context.Context, q *aws.Queue, messages int64) (last time.Time, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var deleted atomic.Int64
	var all sync.WaitGroup
	for _, c := range q.Clients {
		all.Go(func() {
			for deleted.Load() < messages && ctx.Err() == nil {
				if err := c.Poll(10); err != nil {
					stop(err)
					return
				}
				handles, errReceive := c.Received()
				if err := errors.Join(errReceive, c.Delete(handles)); err != nil {
					stop(err)
				} else if n := int64(len(handles)); n > 0 && deleted.Add(n) == messages {
					last = time.Now()
				}
			}
		})
	}
	all.Wait()
	err = context.Cause(ctx)
	if err == nil && deleted.Load() != messages {
		err = fmt.Errorf("%d messages were received, but the queue had %d", deleted.Load(), messages)
	}
	return last, err
}
