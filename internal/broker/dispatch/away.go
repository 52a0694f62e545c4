package dispatch

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// away tracks this node's clients of the queues of a shard that other nodes can
// lead. Their requests run locally while this node leads; otherwise they are
// forwarded to the leader, where a guest serves them (guest.go). The shard's
// loop owns it.
//
// A leader change or a broken connection begins a new round: consumers reattach
// with their remaining credit, and unanswered calls are resent unless they must
// not run twice. The leader is told which leases the clients hold (held.go):
// they keep those, and deliveries lost in transit are requeued.
type away struct {
	q      *shardQueues
	leader record.NodeID // 0: no known leader
	term   record.Term   // of the latest leader
	round  uint64
	number uint64 // of the latest call or consumer
	calls  map[uint64]*call
	// consumers are those of this node, wherever they consume.
	consumers map[uint64]*Consumer
	sessions  map[*Session][]*Consumer // the same consumers, by session
	// held are the leases that another leader gave, or whose verdict is not committed yet.
	held map[*Session]map[LeaseID]heldLease
	// echoed is the latest reading of this node's clock that the leader has
	// echoed.
	echoed  time.Duration
	armed   bool
	showing bool // clock readings are being sent; see proof.go
}

// call is a request to the leader.
type call struct {
	ask  word
	body []byte
	// here carries it out on this node.
	here func()
	// answer takes the leader's answer, or why there is none.
	answer func(r *codec.Reader, err error)
	// once is set if the call must not run twice, sent if it may already have
	// run.
	once, sent bool
	since      time.Duration
}

// do carries out a call. Any goroutine.
func (a *away) do(c *call) { a.q.shard.Post(func() { a.now(c) }) }

// now is do on the shard's loop.
func (a *away) now(c *call) {
	switch {
	case a.q.shard.Leads():
		c.here()
	case a.q.shard.Closed():
		c.answer(nil, replica.ErrStopped)
	default:
		c.sent = a.say(c.ask, a.remember(c), c.body)
	}
}

// remember keeps a call, for later rounds too, until it is answered, and returns its number.
func (a *away) remember(c *call) uint64 {
	a.number++
	a.calls[a.number] = c
	c.since = a.q.clock.Mono()
	a.arm()
	return a.number
}

// say sends a message to the leader, if it is another node and reachable.
func (a *away) say(w word, number uint64, body []byte) bool {
	if a.leader == 0 || a.q.shard.Leads() {
		return false
	}
	return a.q.shard.Say(a.leader, append(begin(w, a.q.shard.Life(), a.round, number), body...))
}

// follow switches to a new leader, or to the same one after contact was lost.
func (a *away) follow(leader record.NodeID, term record.Term) {
	if a.leader = leader; leader != 0 {
		a.term = term
	}
	a.renew()
}

// renew begins a round.
func (a *away) renew() {
	a.round++
	leads := a.q.shard.Leads()
	if !leads && a.leader != 0 {
		body := codec.AppendUvarint(codec.AppendUvarint(nil, a.term), uint(len(a.consumers)))
		for _, n := range shard.SortedKeys(a.consumers) {
			body = codec.AppendUvarint(body, n)
		}
		a.say(askAttach, 0, appendOffers(body, a.offers()))
		if a.showing { // a new leader needs a reading for its first delivery
			a.say(askClock, 0, codec.AppendVarint(nil, a.q.clock.Mono()))
		}
	}
	for _, n := range shard.SortedKeys(a.calls) {
		c := a.calls[n]
		switch {
		case c == nil: // answered meanwhile
		case c.once && c.sent:
			delete(a.calls, n)
			c.answer(nil, replica.ErrUnknown)
		case leads:
			delete(a.calls, n)
			c.here()
		default:
			c.sent = a.say(c.ask, n, c.body)
		}
	}
	for _, n := range shard.SortedKeys(a.consumers) {
		a.attach(a.consumers[n])
	}
	a.say(askAttached, 0, nil)
}

// arm starts the timer that fails overdue calls.
func (a *away) arm() {
	if a.armed || len(a.calls) == 0 {
		return
	}
	a.armed = true
	a.q.clock.AfterFunc(awayCheck, func() {
		a.q.shard.Post(func() {
			a.armed = false
			for _, n := range shard.SortedKeys(a.calls) {
				if c := a.calls[n]; c != nil && (a.q.clock.Mono()-c.since > callTimeout || a.q.shard.Closed()) {
					delete(a.calls, n)
					c.answer(nil, replica.ErrUnknown)
				}
			}
			a.arm()
		})
	})
}

// enlist registers a consumer, so that it is reattached after a leader change.
func (a *away) enlist(c *Consumer) {
	a.number++
	c.number = a.number
	a.consumers[c.number] = c
	a.sessions[c.spec.Session] = append(a.sessions[c.spec.Session], c)
}

// forget takes out a consumer that has ended.
func (a *away) forget(c *Consumer) {
	if a.consumers[c.number] != c {
		return
	}
	delete(a.consumers, c.number)
	s := c.spec.Session
	if a.sessions[s] = slices.DeleteFunc(a.sessions[s], func(o *Consumer) bool { return o == c }); len(a.sessions[s]) == 0 {
		delete(a.sessions, s)
	}
}

// attach starts a consumer at the shard's leader.
func (a *away) attach(c *Consumer) {
	if c == nil || c.left {
		return
	}
	if a.q.shard.Leads() {
		c.queue.consume(c, func(err error) { a.attached(c, err) })
		return
	}
	spec := &c.spec
	body := codec.AppendUvarint(nil, c.queue.part.ID())
	body = codec.AppendUvarint(body, spec.Session.number)
	body = codec.AppendBool(codec.AppendBool(body, spec.Exclusive), spec.NoAck)
	body = codec.AppendVarint(codec.AppendVarint(body, spec.Priority), c.credit)
	body = appendLease(body, c.latest)
	if c.strict() && !a.showing {
		a.echoed = a.q.clock.Mono()
		a.showClock()
	}
	a.say(askConsume, c.number, body)
}

// attached handles the result of attaching a consumer, or its later
// cancellation.
func (a *away) attached(c *Consumer, err error) {
	if a.consumers[c.number] != c {
		return
	}
	if err != nil {
		if a.q.shard.Shared() && isNotLeader(err) && !errors.Is(err, errLost) {
			return // it will attach to the next leader
		}
		a.forget(c)
	}
	if done := c.begun; done != nil {
		c.begun = nil
		if err != nil {
			done(nil, err)
			return
		}
		done(c, nil)
	} else if err != nil && c.spec.Cancelled != nil {
		c.spec.Cancelled(err)
	}
}

// Told implements shard.Talker.
func (q *shardQueues) Told(from record.NodeID, body []byte) {
	w, life, round, number, r := heading(body)
	if r.Err() != nil {
		q.log.Error("malformed message from another node", "node", uint64(from), "reason", r.Err())
		return
	}
	a := &q.away
	switch {
	case w < tellAnswer:
		q.served(from, w, life, round, number, &r)
	case life != q.shard.Life() || round != a.round && !fault.On(fault.OldAttachment) || from != a.leader:
		// A stale message: ignore it.
	case w == tellRenew:
		a.renew()
	default:
		a.told(w, number, &r)
	}
}

// told handles a message from the leader.
func (a *away) told(w word, number uint64, r *codec.Reader) {
	switch w {
	case tellAnswer:
		if c := a.calls[number]; c != nil {
			delete(a.calls, number)
			if err := readError(r); err != nil {
				if isNotLeader(err) { // the call is resent to the next leader
					a.calls[number], c.sent = c, false
					return
				}
				c.answer(nil, err)
				return
			}
			c.answer(r, nil)
		} else if c := a.consumers[number]; c != nil {
			a.attached(c, readError(r))
		}
	case tellDelivery:
		shown := time.Duration(r.Varint(noProof, 1<<62))
		a.delivered(number, shown, readDeliveries(r))
	case tellCancelled:
		if c := a.consumers[number]; c != nil {
			a.attached(c, readError(r))
		}
	case tellLost:
		a.lose(readLeases(r))
	case tellCounts:
		a.q.readCounts(r)
	case tellClock:
		a.echoed = time.Duration(r.Varint(0, 1<<62))
	case tellTimeout:
		a.timedOut(number, record.PartitionID(r.Uvarint(1<<64-1)))
	default: // a message of a newer version
	}
}

// delivered hands deliveries to a consumer.
func (a *away) delivered(number uint64, shown time.Duration, ds []Delivery) {
	c := a.consumers[number]
	if len(ds) == 0 {
		return
	}
	// Return late deliveries: a new leader may have given them to another consumer.
	if c == nil || c.spec.Session.ended.Load() || !a.recent(shown) {
		ids := make([]LeaseID, len(ds))
		for i := range ds {
			ids[i] = ds[i].Lease
		}
		a.showClock() // the queue may have become strict since the consumer began
		a.say(askReturn, number, appendLeases(nil, ids))
		return
	}
	if c.credit > 0 {
		c.credit = max(c.credit-int64(len(ds)), 0)
	}
	bytes := 0
	for i := range ds {
		bytes += len(ds[i].Record.Value)
		if !c.spec.NoAck {
			a.hold(c.spec.Session, heldOf(&ds[i], c.queue))
		}
	}
	c.latest = ds[0].Lease
	c.spec.Deliver(ds)
	a.say(askTaken, number, codec.AppendUvarint(codec.AppendUvarint(nil, uint(len(ds))), uint(bytes)))
}

// errLost cancels consumers whose records are given to others.
var errLost = fmt.Errorf("%w: another node does", replica.ErrNotLeader)

// timedOut tells a session that it has held a record for too long.
func (a *away) timedOut(session uint64, id record.PartitionID) {
	var told *Session
	for _, n := range shard.SortedKeys(a.consumers) {
		if c := a.consumers[n]; c.spec.Session.number == session && c.queue.part.ID() == id {
			told = c.spec.Session
			a.attached(c, ErrConsumerTimeout)
		}
	}
	if q := a.q.queues[id]; told != nil && q != nil {
		if fn := told.timedOut.Load(); fn != nil {
			(*fn)(q)
		}
	}
}

// Linked implements shard.Talker.
func (q *shardQueues) Linked(node record.NodeID, up bool) {
	if g := q.guests[node]; g != nil {
		g.linked(up)
	} else if up {
		q.invite(node)
	}
	q.reviewTakeover()
	if up && node == q.away.leader {
		q.away.renew()
	}
}

const (
	// awayCheck is how often pending calls are checked; callTimeout is their
	// timeout.
	awayCheck   = 250 * time.Millisecond
	callTimeout = 30 * time.Second
)
