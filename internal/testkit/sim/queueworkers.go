package sim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// publisher publishes messages one after the other, each once.
type publisher struct {
	w      *world
	queue  *queuePlan
	number int
	next   int
	under  int
	at     *process // the process that it publishes to, not necessarily a leader
	ending bool
}

func (p *publisher) begin()  { p.w.after(around(p.w.clients, p.w.o.Pace), p.tick) }
func (p *publisher) finish() { p.ending = true }

func (p *publisher) busy() string {
	if p.under > 0 {
		return fmt.Sprintf("publisher %d waits", p.number)
	}
	return ""
}

func (p *publisher) tick() {
	if p.ending {
		return
	}
	p.w.after(around(p.w.clients, p.w.o.Pace), p.tick)
	if p.at == nil || p.at.over() || p.w.clients.IntN(100) == 0 {
		p.at = p.w.servingNode().process
	}
	if p.w.queues.ready && p.under < 3 && !p.at.over() {
		for range 1 + p.w.clients.IntN(3) {
			p.publish(p.at.n)
		}
	}
}

func (p *publisher) publish(n *node) {
	h := &p.w.queues
	id := len(h.messages)
	m := message{queue: p.queue, publisher: p.number, via: p.at, number: p.next, sent: p.w.clock.Mono()}
	p.next++
	value := binary.LittleEndian.AppendUint64(nil, uint64(id))
	if id%16 == 7 {
		value = append(value, make([]byte, 9_000)...) // large enough to be spliced instead of copied
	}
	facts := queues.BatchInfo{Bytes: int64(len(value))}
	if p.queue.delays && p.w.clients.IntN(2) == 0 {
		facts.Delay = delay.Milliseconds()
		m.notBefore = p.w.clock.Mono() + slow(delay)
	}
	if p.queue.settings.Delay > 0 {
		m.notBefore = p.w.clock.Mono() + slow(minQueueDelay)
	}
	r := record.Record{Timestamp: record.NoTimestamp, Value: value}
	if p.queue.keys > 0 {
		m.key = p.w.clients.IntN(p.queue.keys)
		r.Key = []byte{'a' + byte(m.key)}
	}
	h.messages = append(h.messages, m)
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(r)
	batch, err := b.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	p.under++
	p.send(n, id, batch, facts, 1)
}

// send publishes a message. On a deduplicating queue it may resend an acknowledged message, as
// if the answer had been lost. (Resending an unacknowledged one could reorder it behind later
// messages.)
func (p *publisher) send(n *node, id int, batch []byte, facts queues.BatchInfo, times int) {
	x := &queues.Publish{Batch: slices.Clone(batch), Info: facts}
	if p.queue.dedup {
		binary.LittleEndian.PutUint64(x.Conditions.DedupKey[:], uint64(id+1)*0x9e3779b97f4a7c15)
	}
	answer := func(err error) {
		p.w.note("message %d at %d: %v", id, x.Base, err)
		p.answered(id, x.Base, err, times)
		if p.queue.dedup && p.w.queues.messages[id].acked && times < 4 && !p.ending && p.w.clients.IntN(2) == 0 {
			p.w.after(around(p.w.clients, p.w.o.Pace), func() { p.send(p.w.servingNode(), id, batch, facts, times+1) })
			return
		}
		p.under--
	}
	p.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		q := b.Queue("", p.queue.name)
		if q == nil {
			reply(func() { answer(broker.ErrNotLeader) })
			return
		}
		x.Targets = []*queues.Queue{q}
		if times == 1 {
			p.w.queues.messages[id].unanswered = n.process
		}
		x.Done = func(x *queues.Publish) {
			p.w.queues.messages[id].unanswered = nil
			err := x.Err
			if !is(err, broker.ErrUnknownFate) {
				clear(x.Batch) // the caller may reuse the buffer
			}
			reply(func() { answer(err) })
		}
		b.Queues.Publish(x)
	}, func() { answer(broker.ErrUnknownFate) })
}

// answered records the result of publishing a message. The parameter times is how often the
// message has been sent.
func (p *publisher) answered(id int, base record.Offset, err error, times int) {
	switch m := &p.w.queues.messages[id]; {
	case err == nil:
		m.acked = true
		p.w.queues.placed(id, base)
	case is(err, broker.ErrUnknownFate, broker.ErrStorage):
	case !isTransient(err):
		p.w.fail("message %d is refused: %v", id, err)
	case times > 1: // an earlier attempt may have stored it
	case m.delivered > 0:
		p.w.fail("message %d was delivered, and is refused: %v", id, err)
	default:
		m.refused = true
	}
}

// worker consumes from a queue and chooses an outcome for each message.
type worker struct {
	w      *world
	queue  *queuePlan
	name   string
	ending bool
	// If worker.patient is set, the worker stays with a paused node instead of looking for
	// another leader.
	patient bool

	p        *process // the process that it consumes from, or nil
	session  *queues.Session
	consumer *link
	asking   bool
	held     []*ownership
	under    int
	// worker.stuck is the number of messages that the worker leaves unsettled until the end of
	// the run. It has granted extra credit for each of them.
	stuck int
	// k.widened is the session that has already been granted finalCredit.
	widened *queues.Session
	// turns counts the calls of k.drain, and drains holds the process of each unfinished drain.
	turns  int
	drains map[*link]*process
}

// finalCredit is the extra credit that a worker grants once the faults are healed.
const finalCredit = 28

// Workers of the queue "jobs" leave one in every stuckEvery messages unsettled until the end of
// the run, while they settle later messages.
const stuckEvery = 40

func (k *worker) begin() {
	k.drains = map[*link]*process{}
	k.w.after(around(k.w.clients, k.w.o.Pace), k.tick)
}

func (k *worker) finish() { k.ending = true }

// busy reports unfinished work until the queue is empty.
func (k *worker) busy() string {
	n := k.w.leaderOf(k.queue)
	switch {
	case n == nil:
		return "nobody leads the queue"
	case n.damaged: // a damaged node cannot deliver unreadable records
		return ""
	case k.awaitsDrain():
		return k.name + " waits for the end of a drain"
	}
	q := n.broker.Queue("", k.queue.name)
	if q == nil {
		return "the queue is not there"
	}
	if s := q.Stats(); s.Ready+s.Unacked+s.DeadLettering+s.Scheduled > 0 || len(k.held)+k.under > 0 {
		return fmt.Sprintf("%s: the queue has %d ready, %d unacked, %d dead-lettering; %d held, %d outcomes under way",
			k.name, s.Ready, s.Unacked, s.DeadLettering, len(k.held), k.under)
	}
	return ""
}

func (k *worker) tick() {
	pace := k.w.o.Pace
	if k.ending { // the backlog must drain within a minute
		pace /= 8
		if k.queue.settings.SingleActive { // only one worker drains it
			pace /= 4
		}
	}
	k.w.after(around(k.w.clients, pace), k.tick)
	switch {
	case k.p != nil && k.p.over():
		k.leave()
	case k.p == nil && !k.asking:
		k.consume()
	case k.p == nil:
	case !k.ending && k.w.clients.IntN(20) == 0, k.p.n.paused && !k.patient && k.w.clients.IntN(4) == 0:
		session := k.session
		k.p.run(func() { session.Close(nil) })
		k.leave()
	default:
		k.drain()
		k.settle()
	}
}

// leave forgets a session that has ended.
func (k *worker) leave() {
	for _, o := range k.held {
		o.over = true
	}
	k.p, k.session, k.consumer, k.held, k.stuck = nil, nil, nil, nil, 0
}

func (k *worker) consume() {
	n := k.w.servingNode()
	if n.down || n.paused {
		return
	}
	k.asking = true
	p := n.process
	var s *queues.Session
	k.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		q := b.Queue("", k.queue.name)
		if q == nil {
			reply(func() { k.asking = false })
			return
		}
		s = b.Queues.OpenSession()
		k.p, k.session, k.held, k.stuck = p, s, nil, 0
		gone := func() {
			s.Close(nil)
			if k.session == s {
				k.leave()
			}
		}
		l := &link{credit: 4}
		q.Consume(&queues.ConsumerSpec{
			Session: s, Credit: int32(l.credit), Cancelled: func(error) { gone() },
			Deliver: func(ds []queues.Delivery) {
				k.useCredit(l, len(ds))
				for i := range ds {
					if p.over() || k.session != s {
						return
					}
					if o := k.w.queues.deliveredTo(k.name, &ds[i], 0, 0); o != nil {
						o.at, o.since = p, k.w.clock.Mono()
						k.held = append(k.held, o)
					}
				}
			},
		}, func(c *queues.Consumer, err error) {
			if err != nil {
				gone()
			} else if k.session == s {
				l.Consumer, k.consumer = c, l
			}
			reply(func() { k.asking = false })
		})
	}, func() {
		if s != nil && !p.over() { // the session ends with its connection
			p.run(func() { s.Close(nil) })
		}
		k.asking = false
		k.leave()
	})
}

// takeSome picks held messages to settle, and grants extra credit for the stuck ones.
func (k *worker) takeSome() (some []*ownership) {
	var stuck, free []*ownership
	for _, j := range k.held {
		if !k.ending && k.queue.name == jobs && j.id%stuckEvery == 7 {
			stuck = append(stuck, j)
		} else {
			free = append(free, j)
		}
	}
	if more := len(stuck) - k.stuck; more > 0 && !k.p.over() {
		c := k.consumer
		k.p.run(func() { c.grant(more) })
		k.stuck = len(stuck)
	}
	if len(free) == 0 {
		return nil
	}
	n := 1 + k.w.clients.IntN(len(free))
	k.held = append(stuck, free[n:]...)
	return free[:n]
}

// settle settles some of the held messages.
func (k *worker) settle() {
	if len(k.held) == 0 || k.under > 2 || k.consumer == nil {
		return
	}
	some := k.takeSome()
	if len(some) == 0 {
		return
	}
	v := k.w.queues.outcome(k.queue, k.ending)
	k.under++
	node, session, consumer := k.p.n, k.session, k.consumer
	if node.process != k.p {
		k.under--
		return
	}
	ids, now := k.w.queues.asked(v, some), k.w.clock.Mono()
	p := k.p
	k.w.ask(node, 0, func(b *broker.Broker, reply func(func())) {
		if b != p.broker { // the session ended with its process
			reply(func() { k.under-- })
			return
		}
		k.sendOutcome(b, session, v, some, ids, func(err error) {
			reply(func() {
				k.under--
				k.w.note("%s: outcome %d on %d messages from %d on: %v", k.name, v, len(some), some[0].id, err)
				// The settle has no effect if the session has ended meanwhile.
				if err == nil && k.session == session {
					k.w.queues.confirmed(v, some, now)
				}
			})
		})
		credit := len(ids)
		if k.ending && k.widened != session { // extra credit, so that the backlog drains without round trips
			credit, k.widened = credit+finalCredit, session
		}
		consumer.grant(credit)
	}, func() { k.under-- })
}

// outcome picks a random outcome for held messages.
func (h *queueHistory) outcome(p *queuePlan, ending bool) queues.Outcome {
	if ending {
		return queues.Accept
	}
	v := []queues.Outcome{queues.Accept, queues.Accept, queues.Accept, queues.Release, queues.Reject}[h.w.clients.IntN(5)]
	if v == queues.Release && (p.delays || p.leaseTime > 0) {
		v = queues.ReleaseCounted
	}
	return v
}

// asked records that a worker has sent an outcome for some messages.
func (h *queueHistory) asked(v queues.Outcome, some []*ownership) (ids []queues.LeaseID) {
	for _, o := range some {
		ids = append(ids, o.lease)
		m := &h.messages[o.id]
		m.accepting = m.accepting || v == queues.Accept
		m.rejecting = m.rejecting || v == queues.Reject
		o.over = true
	}
	return ids
}

// confirmed records that the broker has confirmed an outcome. The parameter asked is the time
// at which the worker sent the outcome.
func (h *queueHistory) confirmed(v queues.Outcome, some []*ownership, asked time.Duration) {
	for _, o := range some {
		m := &h.messages[o.id]
		term := max(o.lease.Term, h.w.leadingTerm(m.queue)) // a later leader may have adopted the lease
		if o.annotated && o.lease.Compare(m.annotatedBy) > 0 {
			m.annotatedBy, m.annotatedAt = o.lease, max(m.annotatedAt, term)
		}
		switch v {
		case queues.Accept:
			if o.receive > 0 && !m.queue.settings.Grouped && h.w.logged() >= o.until {
				m.acceptedLate = h.receives // a later lease may be on its way, or may have had its own outcome
				continue
			}
			m.accepted, m.acceptedAt = true, max(m.acceptedAt, term)
		case queues.Reject:
			m.rejected, m.rejectedAt = true, max(m.rejectedAt, term)
		case queues.ReleaseCounted:
			if m.owner != o || !m.queue.counts() { // it was redelivered before the confirmation
				continue
			}
			m.returned, m.returnedAt = m.returned+1, max(m.returnedAt, term)
			if r := m.queue.settings.Retry; r.First > 0 && m.hurried < asked {
				wait := time.Duration(r.First*int64(1000-r.Jitter)/1000) * time.Millisecond
				m.notBefore = asked + slow(wait)
			}
		}
	}
}

// leadingTerm returns the latest term in which a node leads a queue, 0 if none does.
func (w *world) leadingTerm(p *queuePlan) (latest record.Term) {
	w.alive(func(n *node) {
		if t := n.broker.Metadata.Topic(p.name); t != nil && n.host.Group(t.Partitions[0].Shard()) != nil {
			if leader, term := n.host.Group(t.Partitions[0].Shard()).Leader(); leader == n.id {
				latest = max(latest, term)
			}
		}
	})
	return latest
}

// counts reports whether releases increase the delivery count.
func (p *queuePlan) counts() bool { return p.leaseTime > 0 || p.settings.DeliveryLimit >= 0 }

// slow returns the minimum simulated time that has passed when log time has advanced by d. Log
// time may run a tenth faster than the clock.
func slow(d time.Duration) time.Duration { return d * 85 / 100 }
