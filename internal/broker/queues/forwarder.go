package queues

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// forwarder tracks this node's clients of the queues of a replicated shard. Their requests run
// locally while this node leads; otherwise they are forwarded to the leader, where a proxy
// serves them (proxy.go). The shard's loop owns the forwarder.
//
// A leader change or a broken connection begins a new round: consumers reattach with their
// remaining credit, and unanswered calls are resent unless they must not run twice. The leader
// also receives the list of leases that the clients hold (held_leases.go). The clients keep
// those leases, and deliveries lost in transit are requeued.
type forwarder struct {
	q          *shardQueues
	leader     record.NodeID // 0: no known leader
	term       record.Term   // of the latest leader
	round      uint64
	lastNumber uint64 // of the latest call or consumer
	calls      map[uint64]*call
	// consumers are this node's consumers, whichever node leads.
	consumers map[uint64]*Consumer
	sessions  map[*Session][]*Consumer // the same consumers, by session
	// held holds the leases that another leader granted to this node's sessions, and the leases
	// whose outcome is not committed yet.
	held map[*Session]map[LeaseID]heldLease
	// echoed is the latest reading of this node's clock that the leader has
	// echoed.
	echoed       time.Duration
	armed        bool
	sendingClock bool // clock readings are being sent; see clock_stamp.go
	paused       bool // the memory budget is overdrawn; see pause.go
}

// call is a request to the leader.
type call struct {
	typ  msgType
	body []byte
	// encode, if set, returns the rest of the body, which depends on when the call is sent.
	encode func() []byte
	// local runs the call on this node.
	local func()
	// done receives the leader's reply, or the reason why there is none.
	done func(r *codec.Reader, err error)
	// postpone is set for a long poll, and is called in place of sending it during a pause.
	postpone func()
	// atMostOnce is set if the call must not run twice. c.sent is set if the call may already
	// have run.
	atMostOnce, sent bool
	// background is set if no client waits for the call. Such a call does not fail when the
	// majority is lost.
	background bool
	since      time.Duration
	// client is set by forwardChange, and began is the monotonic time of the first attempt.
	client shard.Client
	began  time.Duration
}

func (c *call) currentBody() []byte {
	if c.encode != nil {
		return slices.Concat(c.body, c.encode())
	}
	return c.body
}

// abandoned reports whether a call was held up and its client has gone.
func (f *forwarder) abandoned(c *call) bool {
	return c.client != nil && f.q.shard.Abandoned(c.client, c.began)
}

// harmsWhenLate reports whether the call must not run after its client has given up. It is
// false for calls that affect only one session's leases, and for Receive, which is meant to
// wait.
func (c *call) harmsWhenLate() bool {
	return c.typ != reqSettle && c.typ != reqCancel && c.typ != reqCloseSession && c.typ != reqReceive
}

// post runs a call on the shard's loop. Any goroutine may call it.
func (f *forwarder) post(c *call) { f.q.shard.Post(func() { f.run(c) }) }

// run carries out a call on the shard's loop.
func (f *forwarder) run(c *call) {
	switch {
	case f.abandoned(c):
		c.done(nil, shard.UnavailableError(false))
	case f.q.shard.Leads():
		c.local()
	case f.q.shard.Closed():
		c.done(nil, replica.ErrStopped)
	case f.paused && c.postpone != nil:
		c.postpone()
	default:
		c.sent = f.send(c.typ, f.track(c), c.currentBody())
	}
}

// track stores a call until it is answered, so that it can be resent after a leader change or a
// reconnect, and returns the call's number.
func (f *forwarder) track(c *call) uint64 {
	f.lastNumber++
	f.calls[f.lastNumber] = c
	c.since = f.q.clock.Mono()
	f.arm()
	return f.lastNumber
}

// send sends a message to the leader, if it is another node and reachable.
func (f *forwarder) send(typ msgType, number uint64, body []byte) bool {
	if f.leader == 0 || f.q.shard.Leads() {
		return false
	}
	return f.q.shard.SendToPeer(f.leader, append(newMessage(typ, f.q.shard.Incarnation(), f.round, number), body...))
}

// leaderChanged switches to a new leader, or to the same one after contact was lost.
func (f *forwarder) leaderChanged(leader record.NodeID, term record.Term) {
	f.leader = leader
	if leader != 0 {
		f.term = term
	}
	f.reattach()
}

// reattach starts a new round (see forwarder): it attaches this node's consumers to the leader
// again and resends the unanswered calls.
func (f *forwarder) reattach() {
	f.round++
	leads := f.q.shard.Leads()
	if !leads && f.leader != 0 {
		body := codec.AppendUvarint(codec.AppendUvarint(nil, f.term), uint(len(f.consumers)))
		for _, n := range shard.SortedKeys(f.consumers) {
			body = codec.AppendUvarint(body, n)
		}
		f.send(reqAttach, 0, appendSessionLeases(body, f.heldLeases()))
		if f.sendingClock { // a new leader needs a reading for its first delivery
			f.send(reqClock, 0, codec.AppendVarint(nil, f.q.clock.Mono()))
		}
	}
	for _, n := range shard.SortedKeys(f.calls) {
		c := f.calls[n]
		switch {
		case c == nil: // answered earlier in this loop
		case c.harmsWhenLate() && f.q.shard.Overdue(c.since), f.abandoned(c):
			delete(f.calls, n)
			c.done(nil, shard.UnavailableError(c.sent))
		case c.atMostOnce && c.sent:
			delete(f.calls, n)
			c.done(nil, replica.ErrUnknown)
		case leads:
			delete(f.calls, n)
			c.local()
		default:
			c.sent = f.send(c.typ, n, c.currentBody()) || c.sent
		}
	}
	for _, n := range shard.SortedKeys(f.consumers) {
		f.attach(f.consumers[n])
	}
	if f.paused {
		f.endLongPolls()
	}
	f.send(reqAttached, 0, nil)
}

// arm starts the timer that fails overdue calls.
func (f *forwarder) arm() {
	if f.armed || len(f.calls) == 0 {
		return
	}
	f.armed = true
	f.q.clock.AfterFunc(callCheckInterval, func() {
		f.q.shard.Post(func() {
			f.armed = false
			for _, n := range shard.SortedKeys(f.calls) {
				switch c := f.calls[n]; {
				case c == nil: // answered earlier in this loop
				case !c.background && f.q.shard.Unavailable():
					delete(f.calls, n)
					c.done(nil, f.q.shard.UnavailableError(c.sent))
				case f.q.clock.Mono()-c.since > callTimeout || f.q.shard.Closed():
					delete(f.calls, n)
					c.done(nil, replica.ErrUnknown)
				}
			}
			f.arm()
		})
	})
}

// register registers a consumer, so that it is reattached after a leader change.
func (f *forwarder) register(c *Consumer) {
	f.lastNumber++
	c.number = f.lastNumber
	f.consumers[c.number] = c
	f.sessions[c.spec.Session] = append(f.sessions[c.spec.Session], c)
}

// unregister removes a consumer that has ended.
func (f *forwarder) unregister(c *Consumer) {
	if f.consumers[c.number] != c {
		return
	}
	delete(f.consumers, c.number)
	s := c.spec.Session
	f.sessions[s] = slices.DeleteFunc(f.sessions[s], func(o *Consumer) bool { return o == c })
	if len(f.sessions[s]) == 0 {
		delete(f.sessions, s)
	}
	c.endDrain()
}

// attach starts a consumer at the shard's leader.
func (f *forwarder) attach(c *Consumer) {
	if c == nil || c.cancelled {
		return
	}
	if f.q.shard.Leads() {
		c.queue.consume(c, func(err error) { f.attached(c, err) })
		f.requestDrain(c)
		return
	}
	spec := &c.spec
	body := codec.AppendUvarint(nil, c.queue.part.ID())
	body = codec.AppendUvarint(body, spec.Session.number)
	body = codec.AppendBool(codec.AppendBool(body, spec.Exclusive), false) // never no-ack; see guard.go
	body = codec.AppendVarint(codec.AppendVarint(body, spec.Priority), f.creditOf(c))
	body = appendLease(body, c.latest)
	if c.epoch != 0 {
		body = codec.AppendUvarint(body, c.epoch)
	}
	if c.strict() && !f.sendingClock {
		f.echoed = f.q.clock.Mono()
		f.sendClock()
	}
	f.send(reqConsume, c.number, body)
	f.requestDrain(c)
	f.watchAttach(c)
}

// watchAttach fails a new consumer if the shard becomes unavailable before a leader has
// accepted it. Consumers that were attached before wait for the next leader.
func (f *forwarder) watchAttach(c *Consumer) {
	switch done := c.onAttach; {
	case done == nil || f.consumers[c.number] != c:
	case f.q.shard.Unavailable():
		f.unregister(c)
		c.onAttach = nil
		done(nil, f.q.shard.UnavailableError(false))
	default:
		f.q.clock.AfterFunc(callCheckInterval, func() { f.q.shard.Post(func() { f.watchAttach(c) }) })
	}
}

// attached handles the result of attaching a consumer, or its later
// cancellation.
func (f *forwarder) attached(c *Consumer, err error) {
	if f.consumers[c.number] != c {
		return
	}
	if err != nil {
		if f.q.shard.Shared() && isNotLeader(err) && !errors.Is(err, errLeaseRevoked) {
			return // it will attach to the next leader
		}
		f.unregister(c)
	}
	if done := c.onAttach; done != nil {
		c.onAttach = nil
		if err != nil {
			done(nil, err)
			return
		}
		done(c, nil)
	} else if err != nil && c.spec.Cancelled != nil {
		c.spec.Cancelled(err)
	}
}

// HandlePeerMessage implements shard.PeerHandler.
func (q *shardQueues) HandlePeerMessage(from record.NodeID, body []byte) {
	typ, incarnation, round, number, r := readHeader(body)
	if r.Err() != nil {
		q.log.Error("malformed message from another node", "node", uint64(from), "reason", r.Err())
		return
	}
	f := &q.forwarder
	switch {
	case typ < respReply:
		q.handleRequest(from, typ, incarnation, round, number, &r)
	case incarnation != q.shard.Incarnation() || round != f.round && !fault.On(fault.OldAttachment) || from != f.leader:
		// A stale message: ignore it.
	case typ == respReattach:
		f.reattach()
	default:
		f.handleLeaderMessage(typ, number, &r)
	}
}

// handleLeaderMessage handles a message from the leader.
func (f *forwarder) handleLeaderMessage(typ msgType, number uint64, r *codec.Reader) {
	switch typ {
	case respReply:
		if c := f.calls[number]; c != nil {
			delete(f.calls, number)
			if err := readError(r); errors.Is(err, errStalled) {
				f.repeatStalled(number, c)
				return
			} else if err != nil {
				if isNotLeader(err) { // the call is resent to the next leader
					f.calls[number], c.sent = c, false
					return
				}
				c.done(nil, err)
				return
			}
			c.done(r, nil)
		} else if c := f.consumers[number]; c != nil {
			f.attached(c, readError(r))
		}
	case respDelivery:
		reading := time.Duration(r.Varint(noClockStamp, 1<<62))
		f.delivered(number, reading, readDeliveries(r))
	case respCancelled:
		if c := f.consumers[number]; c != nil {
			f.attached(c, readError(r))
		}
	case respDrained:
		f.drained(f.consumers[number])
	case respRevoked:
		f.revoke(readLeases(r))
	case respCounts:
		f.q.readCounts(r)
	case respSettings:
		f.q.readSettings(r)
	case respRead:
		f.q.noteLeadersRead(r)
	case respClock:
		f.echoed = time.Duration(r.Varint(0, 1<<62))
	case respTimeout:
		f.timedOut(number, record.PartitionID(r.Uvarint(1<<64-1)))
	default: // a message of a newer version
	}
}

// delivered passes deliveries from the leader to a consumer.
func (f *forwarder) delivered(number uint64, reading time.Duration, ds []Delivery) {
	c := f.consumers[number]
	if len(ds) == 0 {
		return
	}
	// Return late deliveries: a new leader may have given them to another consumer.
	if c == nil || c.spec.Session.ended.Load() || !f.fresh(reading) {
		f.sendClock() // the queue may have become strict since the consumer began
		f.send(reqReturn, number, appendLeases(nil, leasesOf(ds)))
		c.interruptDrain()
		return
	}
	c.changeCredit(-int64(len(ds)))
	bytes := 0
	for i := range ds {
		bytes += len(ds[i].Record.Value)
		f.hold(c.spec.Session, heldOf(&ds[i], c.queue))
	}
	if err := c.spec.Guard.Check(); err != nil {
		f.dismiss(c, ds, err)
		return
	}
	if c.spec.NoAck {
		f.settle(c.spec.Session, Accept, leasesOf(ds), nil, nil)
	}
	c.latest = ds[0].Lease
	c.spec.Deliver(ds)
	f.send(reqDelivered, number, codec.AppendUvarint(codec.AppendUvarint(nil, uint(len(ds))), uint(bytes)))
	f.pauseIfOverdrawn()
}

// errLeaseRevoked cancels a consumer whose records are reassigned to other consumers.
var errLeaseRevoked = fmt.Errorf("%w: the leases were revoked", replica.ErrNotLeader)

// timedOut tells a session that it has held a record for too long.
func (f *forwarder) timedOut(session uint64, id record.PartitionID) {
	var owner *Session
	for _, n := range shard.SortedKeys(f.consumers) {
		if c := f.consumers[n]; c.spec.Session.number == session && c.queue.part.ID() == id {
			owner = c.spec.Session
			f.attached(c, ErrConsumerTimeout)
		}
	}
	if q := f.q.lookup(id); owner != nil && q != nil {
		if fn := atomicptr.Load(&owner.timedOut); fn != nil {
			(*fn)(q)
		}
	}
}

// PeerConnected implements shard.PeerHandler.
func (q *shardQueues) PeerConnected(node record.NodeID, up bool) {
	if p := q.proxies[node]; p != nil {
		p.connectionChanged(up)
	} else if up {
		q.requestReattach(node)
	}
	q.checkFailover()
	if up && node == q.forwarder.leader {
		q.forwarder.reattach()
	}
}

const (
	// callCheckInterval is how often pending calls are checked; callTimeout is their
	// timeout.
	callCheckInterval = 250 * time.Millisecond
	callTimeout       = 30 * time.Second
)

// Round returns a number that rises whenever this node sends its unanswered calls for the queue's shard again. A
// Receive or Get that is sent again may have taken a record each time. Only the shard's loop may call it.
func (q *Queue) Round() uint64 { return q.owner.forwarder.round }
