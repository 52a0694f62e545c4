package amqp

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// channel is one channel of a connection. Only the connection's reader uses it, except for
// ch.confirms, which has its own lock, and the fields guarded by ch.mu.
type channel struct {
	*session
	number  uint16
	closing bool // channel.close was sent; waiting for close-ok
	touched bool // the channel has work for endBurst
	counts  *counterSet

	// lastQueue is the queue declared last, which an empty queue name refers to.
	lastQueue string

	content content
	batches openBatches
	// settling holds the settlements collected during the burst.
	settling settling
	confirms confirms
	// tx is the open transaction, nil if the channel has none.
	tx *transaction
	// txReserved is the bytes of the memory budget that the transaction holds.
	txReserved int

	// leases is the broker session that owns the deliveries; created on first use.
	leases *queues.Session
	// prefetch is the prefetch count for new consumers.
	prefetch int
	replier  *replier // the consumer of direct replies

	mu        sync.Mutex
	closed    bool // nothing is delivered any more
	unacked   unacked
	consumers map[string]*consumer
	// ch.limit is the channel-wide prefetch count, 0 for unlimited; ch.counted is the number of
	// deliveries that count against that limit.
	limit, counted int
	// ch.held lists, in order, the deliveries that the channel-wide prefetch count holds back.
	// ch.parked lists the consumers that got no credit because of that limit.
	held    []heldDelivery
	parked  []*consumer
	deliver wire.BasicDeliver
	// deleting is set during queue.delete. Cancel notifications for the channel's own consumers
	// wait in deferredCancels until after the reply, as in RabbitMQ: clients like py-amqp treat
	// a notification before the reply as an error.
	deleting        bool
	deferredCancels []*consumer
}

func newChannel(s *session, number uint16, t *counterSet) *channel {
	return &channel{session: s, number: number, counts: t, consumers: make(map[string]*consumer), confirms: confirms{counts: t}}
}

// reply sends a method on the channel.
func (ch *channel) reply(m wire.Method) { ch.out.method(ch.number, m) }

// method handles a method frame.
func (ch *channel) method(payload []byte) (wire.ID, error) {
	id, args, ok := wire.SplitMethod(payload)
	if !ok {
		return 0, refuse(codeFrameError, "a method of %d bytes", len(payload))
	}
	if ch.content.expects != expectMethod {
		return wire.IDBasicPublish, ch.content.unexpected()
	}
	if id == wire.IDBasicPublish {
		return id, ch.basicPublish(args)
	}
	row := ch.server.table.lookup(id)
	switch {
	case row == nil:
		return id, refuse(codeFrameError, "%s is not for servers", id)
	case id == wire.IDChannelOpen:
		return id, refuse(codeChannelError, "second 'channel.open' seen")
	case row.channel == nil:
		return id, refuse(codeCommandInvalid, "unimplemented method")
	case len(row.needs) == 0: // the method names no queue or exchange
		return id, row.channel(ch, args)
	}
	if err := ch.admitMethod(id); err != nil {
		return id, err
	}
	return id, ch.confirmed(func() error { return row.channel(ch, args) })
}

// whileClosing handles frames received after channel.close was sent.
func (ch *channel) whileClosing(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return nil
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDChannelCloseOk:
		ch.removeChannel(ch)
	case wire.IDChannelClose:
		ch.reply(&wire.ChannelCloseOk{})
	}
	return nil
}

// flush submits the channel's work from the burst. It returns false if the poller had to defer
// some of it.
func (ch *channel) flush() bool {
	ch.countExchange()
	if !ch.flushBatches() {
		return false
	}
	ch.flushSettles(nil)
	return true
}

// release submits pending publishes, cancels consumers and requeues unacknowledged deliveries.
// It returns once other consumers can receive the requeued messages.
func (ch *channel) release() {
	if ch.closing {
		return
	}
	ch.flush()
	ch.closing = true
	ch.releaseMessage(0)
	ch.releaseTransaction()
	ch.content, ch.tx = content{}, nil
	ch.out.append(func(b []byte) []byte { return ch.confirms.end(b, ch.number) })
	if ch.replier != nil {
		ch.server.replies.remove(ch.replier)
		ch.replier = nil
	}
	ch.mu.Lock()
	ch.closed = true
	ch.unacked = unacked{}
	ch.held = nil
	consumers := ch.consumers
	ch.consumers = nil
	ch.mu.Unlock()
	if ch.leases != nil {
		ch.await(ch.leases.Close)
		ch.leases = nil
	}
	for _, c := range consumers {
		if c.stream != nil {
			c.stopStream()
			continue
		}
		ch.deleteIfUnused(c.queue)
	}
}

// leaseSession returns the broker session that owns the channel's deliveries.
func (ch *channel) leaseSession() *queues.Session {
	if ch.leases == nil {
		ch.leases = ch.server.opts.Broker.Queues.OpenSession()
		ch.leases.OnTimeout(func(q *queues.Queue) {
			timeout := q.ConsumerTimeout().Milliseconds()
			ch.post(func() { ch.timedOut(timeout) })
		})
	}
	return ch.leases
}

// timedOut closes the channel because a delivery has stayed unacknowledged for the consumer
// timeout, which is given in ms.
func (ch *channel) timedOut(timeout int64) {
	if ch.closing || ch.phase != running {
		return
	}
	_ = ch.fail(ch, 0, refuse(codePreconditionFailed, "delivery acknowledgement on channel %d timed out. "+
		"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to learn more",
		ch.number, timeout), false) // closes only the channel, so it returns nil
}

// queueName resolves a method's queue name. An empty name means the queue declared last on the
// channel.
func (ch *channel) queueName(name []byte) (string, error) {
	if len(name) > 0 {
		return cleanName(name), nil
	}
	if ch.lastQueue == "" {
		return "", refuse(codeNotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// queues resolves a name to a queue that this connection may use, or to the partitions of a
// topic.
func (ch *channel) queues(name string) ([]*queues.Queue, error) {
	queues := ch.server.opts.Broker.QueuesOf(ch.tenant, name)
	if len(queues) == 0 {
		return nil, noQueue(name, ch.tenant)
	}
	if err := queues[0].CheckLock(ch.owner); err != nil {
		return nil, locked(name, ch.tenant)
	}
	return queues, nil
}

// cleanName drops line breaks from a name, as RabbitMQ does.
func cleanName(b []byte) string {
	for _, c := range b {
		if c == '\r' || c == '\n' {
			kept := make([]byte, 0, len(b))
			for _, c := range b {
				if c != '\r' && c != '\n' {
					kept = append(kept, c)
				}
			}
			return string(kept)
		}
	}
	return string(b)
}

func noQueue(name, vhost string) *exception {
	return refuse(codeNotFound, "no queue '%s' in vhost '%s'", name, vhost)
}

func noExchange(name, vhost string) *exception {
	return refuse(codeNotFound, "no exchange '%s' in vhost '%s'", name, vhost)
}

func locked(name, vhost string) *exception {
	return refuse(codeResourceLocked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. "+
		"It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.",
		name, vhost)
}
