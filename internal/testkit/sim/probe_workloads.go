package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// logWorkload appends to one partition after the other, of a topic that has a partition for each shard. The
// records are part of the run's history, so none that is acknowledged may be lost.
type logWorkload struct {
	writer *producer
	// If forwards is set, the probe's own node takes the records, as for Redis and Kinesis. Otherwise that node
	// names the leader, as for Kafka, and the probe appends there and reads its records back.
	forwards bool
	created  bool
}

func (k *logWorkload) String() string {
	if !k.created {
		return "create " + k.writer.topic.name
	}
	return fmt.Sprintf("append to %s/%d", k.writer.topic.name, k.writer.part)
}

func (*logWorkload) disconnect(*probe) {}

func (k *logWorkload) try(c *probe) {
	switch {
	case !k.created:
		k.create(c)
	case k.forwards:
		k.append(c, c.at)
	default:
		k.findLeader(c)
	}
}

func (k *logWorkload) create(c *probe) {
	t, conn := k.writer.topic, c.conn
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		config := []metadata.Config{{Name: "retention.ms", Value: "-1"}}
		topics := []metadata.NewTopic{{Name: t.name, Partitions: t.partitions, Replication: -1, Config: config}}
		b.Metadata.CreateTopics(conn, topics, false, func(r []metadata.TopicResult) {
			if is(r[0].Err, broker.ErrTopicExists) {
				done(nil)
			} else {
				done(r[0].Err)
			}
		})
	}, func() {
		k.created = true
		c.served()
	})
}

func (k *logWorkload) findLeader(c *probe) {
	var leader *node
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		if p := partitionAt(b, k.writer.topic.name, k.writer.part); p != nil {
			leader = c.l.w.node(p.Leader())
		}
		done(nil)
	}, func() {
		if leader == nil || !leader.accepts() {
			c.retry(errors.New("the leader is not available"))
			return
		}
		k.append(c, leader.process)
	})
}

func (k *logWorkload) append(c *probe, to *process) {
	s, conn := k.writer, c.conn
	sent := s.make()
	a := &shard.Append{Batch: sent.bytes}
	var log *partitionLog
	c.request(to, func(b *broker.Broker, done func(error)) {
		p := partitionAt(b, s.topic.name, s.part)
		if p == nil {
			done(broker.ErrUnknownTopic)
			return
		}
		log = s.w.log(p.ID(), s.topic, s.part)
		a.Done = func(a *shard.Append) { done(a.Err) }
		if k.forwards {
			a.Client = conn
			p.Forward(a)
		} else {
			p.Append(a)
		}
	}, func() {
		s.last.offset = -1 // the previous batch went to another partition
		s.acked(sent, log, a.Base)
		if k.forwards {
			k.advance(c)
		} else {
			k.read(c, to, log, a.Base)
		}
	})
}

func (k *logWorkload) read(c *probe, from *process, log *partitionLog, offset record.Offset) {
	w := c.l.w
	c.request(from, func(b *broker.Broker, done func(error)) {
		p := replicaAt(b, log.topic.name, log.number)
		if p == nil {
			done(broker.ErrNotLeader)
			return
		}
		f := w.fetch(from.n, p, log, offset)
		if _, count := w.check(log, from.n, offset, f.batches); f.err == nil && count == 0 {
			f.err = fmt.Errorf("offset %d cannot be read", offset)
		}
		done(f.err)
	}, func() { k.advance(c) })
}

func (k *logWorkload) advance(c *probe) {
	k.writer.part = (k.writer.part + 1) % k.writer.topic.partitions
	c.served()
}

// queueWorkload publishes a message to its own queue, consumes it and acknowledges it, all through the probe's node.
type queueWorkload struct {
	queue  string
	number int // of the current message
	// confirmed is set once the current message is stored. It is then not published again.
	confirmed bool
	// session is the session of the probe's consumer, or nil. held has its unacknowledged deliveries,
	// and arrived is set if the current message is among them.
	session *queues.Session
	held    []queues.LeaseID
	arrived bool
	// wake, if set, ends the wait for the current message.
	wake func(error)
}

func (k *queueWorkload) String() string {
	if k.confirmed {
		return fmt.Sprintf("consume message %d", k.number)
	}
	return fmt.Sprintf("publish message %d", k.number)
}

func (k *queueWorkload) disconnect(c *probe) {
	if s := k.session; s != nil {
		c.at.later(clientLatency, func() { s.Close(nil) })
	}
	k.session, k.held, k.arrived, k.wake = nil, nil, false, nil
}

func (k *queueWorkload) try(c *probe) {
	switch {
	case k.session == nil:
		k.declare(c)
	case !k.confirmed:
		k.publish(c)
	default:
		k.awaitDelivery(c)
	}
}

func (k *queueWorkload) declare(c *probe) {
	conn := c.conn
	var queue *queues.Queue
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		spec := &broker.QueueSpec{Name: k.queue, Durable: true, Settings: queues.DefaultQueueSettings()}
		b.DeclareQueue(conn, spec, func(q *queues.Queue, _ bool, err error) {
			queue = q
			done(err)
		})
	}, func() { k.consume(c, queue) })
}

func (k *queueWorkload) consume(c *probe, q *queues.Queue) {
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		s := b.Queues.OpenSession()
		k.session = s
		end := func(err error) {
			if k.session != s {
				return
			}
			if k.wake != nil {
				k.wake(err)
			}
			k.disconnect(c)
		}
		deliver := func(ds []queues.Delivery) {
			if k.session == s {
				k.take(ds)
			}
		}
		q.Consume(&queues.ConsumerSpec{Session: s, Credit: -1, Cancelled: end, Deliver: deliver}, func(_ *queues.Consumer, err error) {
			if err != nil {
				end(err)
			}
			done(err)
		})
	}, func() { k.try(c) })
}

// body returns the body of the current message.
func (k *queueWorkload) body() []byte { return strconv.AppendInt(nil, int64(k.number), 10) }

// take holds deliveries, among which may be copies of earlier messages.
func (k *queueWorkload) take(ds []queues.Delivery) {
	for i := range ds {
		k.held = append(k.held, ds[i].Lease)
		k.arrived = k.arrived || slices.Equal(ds[i].Record.Value, k.body())
	}
	if k.arrived && k.wake != nil {
		k.wake(nil)
		k.wake = nil
	}
}

func (k *queueWorkload) publish(c *probe) {
	conn := c.conn
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		batch, err := queues.BatchOf(record.Record{Timestamp: record.NoTimestamp, Value: k.body()})
		if err != nil {
			panic(err)
		}
		b.Queues.Publish(&queues.Publish{
			Batch: batch, Targets: []*queues.Queue{b.Queue("", k.queue)}, Client: conn, Done: func(p *queues.Publish) { done(p.Err) },
		})
	}, func() {
		k.confirmed = true
		k.try(c)
	})
}

func (k *queueWorkload) awaitDelivery(c *probe) {
	c.request(c.at, func(_ *broker.Broker, done func(error)) {
		switch {
		case k.session == nil:
			done(errDisconnected)
		case k.arrived:
			done(nil)
		default:
			k.wake = done
		}
	}, func() { k.acknowledge(c) })
}

// acknowledge ends the operation. As in AMQP, an acknowledgement has no answer.
func (k *queueWorkload) acknowledge(c *probe) {
	if p, s, held := c.at, k.session, k.held; s != nil {
		p.later(clientLatency, func() { p.broker.Queues.Settle(s, queues.Accept, held, nil) })
	}
	k.number++
	k.confirmed, k.held, k.arrived = false, nil, false
	c.served()
}

// adminWorkload changes definitions: it creates a topic and deletes it again.
type adminWorkload struct {
	topic  string
	exists bool
}

func (k *adminWorkload) String() string {
	if k.exists {
		return "delete " + k.topic
	}
	return "create " + k.topic
}

func (*adminWorkload) disconnect(*probe) {}

func (k *adminWorkload) try(c *probe) {
	conn, existed := c.conn, k.exists
	c.request(c.at, func(b *broker.Broker, done func(error)) {
		answer := func(r []metadata.TopicResult) {
			// An earlier attempt has taken effect. A node may know that without a majority, so only the opposite change is progress.
			if is(r[0].Err, broker.ErrTopicExists, broker.ErrUnknownTopic) {
				k.exists = !existed
			}
			done(r[0].Err)
		}
		if existed {
			b.Metadata.DeleteTopics(conn, []metadata.TopicRef{{Name: k.topic}}, answer)
		} else {
			b.Metadata.CreateTopics(conn, []metadata.NewTopic{{Name: k.topic, Partitions: 1, Replication: -1}}, false, answer)
		}
	}, func() {
		k.exists = !existed
		c.served()
	})
}
