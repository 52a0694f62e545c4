package rabbit

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
)

// Channel orders publishes and owns deliveries. Only the connection's reader uses it, except for
// ch.confirms, which has its own lock, and the fields guarded by ch.mu.
type Channel struct {
	*Client
	encoder  ChannelProtocol
	returner Returner // encoder, or nil
	number   uint16
	closing  bool // Release was called
	touched  bool // the channel has work for endBurst
	counts   *stats.Set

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
	consumers map[string]*Subscription
	// ch.limit is the channel-wide prefetch count, 0 for unlimited; ch.counted is the number of
	// deliveries that count against that limit.
	limit, counted int
	paused         bool // see Pause
	// requeuing is set while ch.settling requeues a delivery. Consumers get no credit meanwhile, because the
	// queue would use it for a later message.
	requeuing bool
	yieldDue  bool // yieldHeld is scheduled
	// accepted are the deliveries that were accepted as they were sent, and that the broker was not told about yet.
	accepted []queues.LeaseID
	// ch.held lists, in order, the deliveries that the client may not get yet (held.go).
	// ch.parked lists the consumers that got no credit because of ch.limit.
	held       []heldDelivery
	parked     []*Subscription
	heldMemory budget.Reservation // for ch.held
}

// OpenChannel opens a channel. Its number identifies it to operators.
func (s *Client) OpenChannel(number uint16, p ChannelProtocol) (*Channel, error) {
	t, err := s.server.stats.Open(s.statsOwner())
	if err != nil {
		return nil, err
	}
	ch := &Channel{
		Client: s, encoder: p, number: number, counts: t, consumers: make(map[string]*Subscription),
		confirms: confirms{counts: t, encoder: p}, heldMemory: s.memory.Answers.NewReservation(),
	}
	ch.returner, _ = p.(Returner)
	s.channels[ch] = struct{}{}
	return ch, nil
}

// Close releases the channel and removes it from its connection. It must be called at most once.
func (ch *Channel) Close() {
	ch.Release()
	delete(ch.channels, ch)
	ch.server.stats.Close(ch.counts)
}

// Released reports whether Release was called, after which only Close is allowed.
func (ch *Channel) Released() bool { return ch.closing }

// fail has the protocol end the channel, unless it has ended.
func (ch *Channel) fail(during Activity, err error) {
	if !ch.closing && ch.phase == Running {
		ch.encoder.Fail(during, err)
	}
}

// flush submits the channel's work from the burst. It returns false if the poller had to defer
// some of it.
func (ch *Channel) flush() bool {
	ch.countExchange()
	if !ch.flushBatches() {
		return false
	}
	ch.flushSettles(nil)
	return true
}

// Release submits pending publishes, cancels consumers and requeues unacknowledged deliveries.
// It returns once other consumers can receive the requeued messages.
func (ch *Channel) Release() {
	if !ch.closing {
		ch.releaseConsumers(ch.stop())
	}
}

// stop is the first half of Release, after which the channel has no more output. It returns the
// consumers for releaseConsumers.
func (ch *Channel) stop() map[string]*Subscription {
	ch.dropAllHeld()
	ch.flush()
	ch.closing = true
	ch.releaseMessage(0)
	ch.releaseTransaction()
	ch.content, ch.tx = content{}, nil
	ch.out.append(func(b []byte) []byte { return ch.confirms.end(b) })
	if ch.replier != nil {
		ch.server.replies.remove(ch.replier)
		ch.replier = nil
	}
	ch.mu.Lock()
	ch.closed = true
	ch.unacked = unacked{}
	ch.held = nil
	ch.heldMemory.Release()
	consumers := ch.consumers
	ch.consumers = nil
	ch.mu.Unlock()
	return consumers
}

// releaseConsumers is the second half of Release, which waits for the broker.
func (ch *Channel) releaseConsumers(consumers map[string]*Subscription) {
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
func (ch *Channel) leaseSession() *queues.Session {
	if ch.leases == nil {
		ch.leases = ch.server.opts.Broker.Queues.OpenSession()
		ch.leases.OnTimeout(func(q *queues.Queue) {
			timeout := q.ConsumerTimeout().Milliseconds()
			ch.Post(func() { ch.timedOut(timeout) })
		})
	}
	return ch.leases
}

// timedOut closes the channel because a delivery has stayed unacknowledged for the consumer
// timeout, which is given in ms.
func (ch *Channel) timedOut(timeout int64) {
	ch.fail(Settling, refusal.New(refusal.PreconditionFailed, "delivery acknowledgement on channel %d timed out. "+
		"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to learn more",
		ch.number, timeout))
}
