package dispatch

import (
	"errors"
	"maps"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// guest represents another node's clients at the shard's leader, through local
// proxy sessions and consumers. After guestTime without a connection it ends
// and releases their leases. The shard's loop owns it.
type guest struct {
	q           *shardQueues
	from        record.NodeID
	life, round uint64
	sessions    map[uint64]*Session
	consumers   map[uint64]*remoteConsumer
	receives    map[uint64]func()
	clocks      []clockReading
	// breaks counts the connection's state changes. mending is set while a
	// request to reattach is scheduled, over once the guest has ended and lost
	// its leases.
	breaks  int
	mending bool
	over    bool
}

// remoteConsumer is a consumer on another node. The dispatcher gets only part of its
// credit at a time, which bounds the deliveries in flight so that one consumer
// cannot fill the connection.
type remoteConsumer struct {
	c *Consumer
	// left is the credit that the dispatcher does not have yet, negative for
	// unlimited; out is how many records it has been granted that the other
	// node has not taken.
	left, out int64
	size      int64 // estimated bytes per record
}

// served handles a request from another node.
func (q *shardQueues) served(from record.NodeID, w word, life, round, number uint64, r *codec.Reader) {
	g := q.guests[from]
	switch {
	case w == askAttach:
		q.attach(from, life, round, r)
	case g == nil || g.over:
		q.early[from] = [2]uint64{life, round}
		q.invite(from)
	case g.life != life || g.round != round: // a stale message
	default:
		g.serve(w, number, r)
	}
}

// invite asks a node to reattach if its request arrived while this node did not
// lead.
func (q *shardQueues) invite(node record.NodeID) {
	if at, ok := q.early[node]; ok && q.shard.Leads() {
		q.shard.Say(node, begin(tellRenew, at[0], at[1], 0))
	}
}

// attach begins a new round for another node. Its sessions keep the leases that
// they list; their other leases are released.
func (q *shardQueues) attach(from record.NodeID, life, round uint64, r *codec.Reader) {
	g := q.guests[from]
	switch term := record.Term(r.Uvarint(math.MaxUint64)); {
	case g != nil && (g.life > life || g.life == life && g.round >= round):
		return
	case !q.shard.Leads() || term != q.shard.Term():
		q.early[from] = [2]uint64{life, round}
		return
	case g != nil && g.life != life:
		g.end()
	}
	if g == nil || g.over {
		g = &guest{q: q, from: from, life: life, sessions: map[uint64]*Session{}, consumers: map[uint64]*remoteConsumer{}, receives: map[uint64]func(){}}
		if q.guests[from] = g; !q.all.node.Reaches(from) {
			g.linked(false)
		}
	}
	delete(q.early, from)
	g.round = round
	consumers := make(map[uint64]bool)
	for range r.Count(math.MaxInt32, 1) {
		consumers[r.Uvarint(math.MaxUint64)] = true
	}
	if offers := readOffers(r, g.session); r.Err() == nil {
		g.keep(consumers, offers)
	}
	q.eachDispatcher(q.shareCounts)
}

// keep cancels the guest's Receives, ends its consumers and leases except the
// given ones, and tells it which of the given leases it has lost.
func (g *guest) keep(consumers map[uint64]bool, offers []offer) {
	q := g.q
	for _, n := range shard.SortedKeys(g.receives) {
		g.receives[n]()
	}
	clear(g.receives)
	for _, n := range shard.SortedKeys(g.consumers) {
		// Each consumer says next how much credit it has left.
		if g.consumers[n].c.limit(0); !consumers[n] {
			g.cancel(n)
		}
	}
	held := map[*Session][]LeaseID{}
	for _, o := range offers {
		held[o.session] = append(held[o.session], o.ID)
	}
	for _, n := range shard.SortedKeys(g.sessions) {
		q.keepFor(g.sessions[n], held[g.sessions[n]])
	}
	if q.takeover != nil {
		q.takeover.offers[g.from] = offers
	}
	q.afterTakeover(func() {
		if lost := q.notHeld(offers); len(lost) > 0 && q.shard.Leads() {
			g.say(tellLost, 0, appendLeases(nil, lost))
		}
	})
	q.settle()
}

// keepFor releases all of a session's leases except ids.
func (q *shardQueues) keepFor(s *Session, ids []LeaseID) {
	at := q.sessions[s.number]
	if at == nil {
		return
	}
	of := map[record.PartitionID][]LeaseID{}
	for _, id := range ids {
		of[id.Partition] = append(of[id.Partition], id)
	}
	for _, h := range at.holders {
		h.d.Keep(&h.Holder, of[h.d.part.ID()])
		q.touch(h.d)
	}
}

// linked handles the connection to the guest's node going up or down.
func (g *guest) linked(up bool) {
	g.breaks++
	if up {
		g.say(tellRenew, 0, nil)
		return
	}
	breaks := g.breaks
	g.q.clock.AfterFunc(guestTime, func() {
		g.q.shard.Post(func() {
			if g.breaks == breaks {
				g.end()
			}
		})
	})
}

// say sends a message to the node. If sending fails, the message is lost and
// the node is asked to reattach, which requeues any lost deliveries.
func (g *guest) say(w word, number uint64, body []byte) {
	if g.q.shard.Say(g.from, append(begin(w, g.life, g.round, number), body...)) || g.mending {
		return
	}
	g.mending = true
	g.q.clock.AfterFunc(mendPause, func() {
		g.q.shard.Post(func() {
			if g.mending = false; !g.over && g.q.guests[g.from] == g {
				g.say(tellRenew, 0, nil)
			}
		})
	})
}

// answer answers a call.
func (g *guest) answer(number uint64, err error, body []byte) {
	if errors.Is(err, replica.ErrStopped) && g.q.shard.Closed() {
		err = replica.ErrNotLeader // only this node stops: the guest retries at the next leader
	}
	if !g.over {
		g.say(tellAnswer, number, append(appendError(nil, err), body...))
	}
}

// end cancels the guest's Receives and closes its sessions, releasing their
// leases.
func (g *guest) end() {
	if g.over {
		return
	}
	g.over = true
	for _, n := range shard.SortedKeys(g.receives) {
		g.receives[n]()
	}
	for _, n := range shard.SortedKeys(g.sessions) {
		g.sessions[n].Close(nil)
	}
}

// session returns the local proxy for a session of the other node.
func (g *guest) session(number uint64) *Session {
	s := g.sessions[number]
	if s == nil {
		s = g.q.all.OpenSession()
		s.guest = true
		s.OnTimeout(func(q *Queue) { g.say(tellTimeout, number, codec.AppendUvarint(nil, q.part.ID())) })
		g.sessions[number] = s
	}
	return s
}

// queue returns a queue of the shard, nil if there is none.
func (g *guest) queue(r *codec.Reader) *Queue {
	if p := g.q.shard.Partition(record.PartitionID(r.Uvarint(math.MaxUint64))); p != nil {
		return queueOf(p, g.q)
	}
	return nil
}

// serve carries out a message.
func (g *guest) serve(w word, number uint64, r *codec.Reader) {
	switch w {
	case askReturn:
		g.takeBack(g.consumers[number], readLeases(r))
		return
	case askCancel:
		g.cancel(r.Uvarint(math.MaxUint64))
		g.answer(number, nil, nil)
		return
	case askGrant, askLimit, askTaken:
		g.steer(w, number, r)
		return
	case askSettle:
		g.settle(number, r)
		return
	case askClose:
		g.closeSession(number, r.Uvarint(math.MaxUint64))
		return
	case askAttached:
		g.q.shard.Post(func() { // after its consumers, which were posted
			if g.q.guests[g.from] == g {
				g.q.heard(g.from)
			}
		})
		return
	case askClock:
		g.shows(time.Duration(r.Varint(0, math.MaxInt64)))
		return
	case askReceiveNoMore:
		if cancel := g.receives[number]; cancel != nil {
			cancel()
		}
		return
	default:
	}
	q := g.queue(r)
	if q == nil {
		g.answer(number, route.ErrUnknownQueue, nil)
		return
	}
	g.use(q, w, number, r)
}

// closeSession ends a session after its pending verdicts.
func (g *guest) closeSession(number, session uint64) {
	g.q.afterTakeover(func() {
		s := g.session(session)
		delete(g.sessions, session)
		maps.DeleteFunc(g.consumers, func(_ uint64, x *remoteConsumer) bool { return x.c.spec.Session == s })
		s.Close(func() { g.answer(number, nil, nil) })
	})
}

// use handles a request for one queue.
func (g *guest) use(q *Queue, w word, number uint64, r *codec.Reader) {
	switch w {
	case askConsume:
		g.consume(q, number, r)
	case askGet:
		s, noAck := g.session(r.Uvarint(math.MaxUint64)), r.Bool()
		round := g.round
		q.get(s, noAck, func(d *Delivery, remaining int64, ok bool, err error) {
			if g.round != round { // a new round has superseded the call
				if ok {
					ids := []LeaseID{d.Lease}
					g.q.shard.Post(func() { g.q.judge(s, Release, ids) })
				}
				return
			}
			var body []byte
			if body = codec.AppendVarint(nil, remaining); ok {
				body = appendDeliveries(body, []Delivery{*d})
			}
			g.answer(number, err, body)
		})
	case askPurge:
		q.purge(func(n int64, err error) { g.answer(number, err, codec.AppendVarint(nil, n)) })
	case askReceive:
		g.receive(q, number, r)
	case askSettleLent:
		v, strict, ids := Verdict(r.Byte()), r.Bool(), readLeases(r)
		q.settleLent(v, strict, ids, func(each []error, err error) { g.answer(number, err, appendEach(nil, each)) })
	case askExtend:
		ms, most, ids := r.Varint(math.MinInt64, math.MaxInt64), r.Varint(0, math.MaxInt64), readLeases(r)
		q.extend(ids, ms, most, func(each []error, err error) { g.answer(number, err, appendEach(nil, each)) })
	case askLent:
		from, limit := record.Offset(r.Varint(0, math.MaxInt64)), int(r.Uvarint(maxReceive))
		q.listLent(from, limit, nil, func(list []Lent, err error) { g.answer(number, err, appendLent(nil, list)) })
	case askDiscard:
		offsets := make([]record.Offset, r.Count(math.MaxInt32, 2))
		sizes := make([]int, len(offsets))
		for i := range offsets {
			offsets[i], sizes[i] = record.Offset(r.Varint(0, math.MaxInt64)), int(r.Varint(0, math.MaxInt32))
		}
		q.discard(offsets, sizes, func(n int64, err error) { g.answer(number, err, codec.AppendVarint(nil, n)) })
	case askWaiting:
		from, to := record.Offset(r.Varint(0, math.MaxInt64)), record.Offset(r.Varint(0, math.MaxInt64))
		q.unsettled(from, to, func(list []Span, err error) { g.answer(number, err, appendSpans(nil, list)) })
	case askStats:
		// The other node may have applied entries that this one has not yet.
		q.of.shard.CatchUp(func() {
			q.countHere(func(err error) { g.answer(number, err, q.appendCounts(nil)) })
		})
	case askUse:
		q.Use()
	default:
		g.answer(number, replica.ErrUnknown, nil) // a request of a newer version
	}
}

// consume begins a consumer.
func (g *guest) consume(q *Queue, number uint64, r *codec.Reader) {
	if x := g.consumers[number]; x != nil { // an existing consumer reattaches
		_, _, _, _ = r.Uvarint(math.MaxUint64), r.Bool(), r.Bool(), r.Varint(math.MinInt32, math.MaxInt32)
		x.left, x.out = r.Varint(-1, math.MaxInt64), 0
		x.c.limit(x.more())
		g.answer(number, nil, nil)
		return
	}
	x := &remoteConsumer{size: firstSize}
	spec := ConsumerSpec{
		Session: g.session(r.Uvarint(math.MaxUint64)), Exclusive: r.Bool(), NoAck: r.Bool(),
		Priority: int32(r.Varint(math.MinInt32, math.MaxInt32)),
		Deliver:  func(ds []Delivery) { g.deliver(number, x, ds) },
		Cancelled: func(reason error) {
			delete(g.consumers, number)
			if !isNotLeader(reason) {
				g.say(tellCancelled, number, appendError(nil, reason))
			}
		},
	}
	x.left = r.Varint(-1, math.MaxInt64)
	if r.Err() != nil {
		g.answer(number, route.ErrInvalidArgument, nil)
		return
	}
	x.c = &Consumer{queue: q, spec: spec, credit: x.more(), latest: readLease(r)}
	g.consumers[number] = x
	q.consume(x.c, func(err error) {
		if err != nil {
			delete(g.consumers, number)
		}
		g.answer(number, err, nil)
	})
}

// more returns how many records the dispatcher may deliver in addition to those
// in flight.
func (x *remoteConsumer) more() int64 {
	n := max(min(onTheWay/x.size, mostOnTheWay)-x.out, 0)
	if x.left >= 0 {
		n = min(n, x.left)
		x.left -= n
	}
	x.out += n
	return n
}

func (g *guest) deliver(number uint64, x *remoteConsumer, ds []Delivery) {
	if g.over {
		return
	}
	g.say(tellDelivery, number, appendDeliveries(codec.AppendVarint(nil, g.proof(x.c.queue)), ds))
}

// steer handles a consumer's flow-control messages.
func (g *guest) steer(w word, number uint64, r *codec.Reader) {
	x := g.consumers[number]
	if x == nil {
		return
	}
	switch w {
	case askGrant:
		if n := r.Varint(0, math.MaxInt32); x.left >= 0 {
			x.left += n
		}
		x.c.grant(x.more())
	case askLimit:
		x.left = r.Varint(-1, math.MaxInt64)
		x.out = 0 // ignore the few deliveries in flight
		x.c.limit(x.more())
	case askTaken:
		n, bytes := int64(r.Uvarint(math.MaxInt32)), int64(r.Uvarint(math.MaxInt64))
		x.out = max(x.out-n, 0)
		x.size = max((x.size+bytes/max(n, 1))/2, 1)
		x.c.grant(x.more())
	default:
	}
}

// cancel ends a consumer, if it is there.
func (g *guest) cancel(number uint64) {
	if x := g.consumers[number]; x != nil {
		delete(g.consumers, number)
		x.c.leave(func() {})
	}
}

// takeBack releases deliveries that the other node did not hand over. x is nil if their
// consumer has gone meanwhile.
func (g *guest) takeBack(x *remoteConsumer, ids []LeaseID) {
	if x == nil {
		for _, n := range shard.SortedKeys(g.sessions) {
			g.q.judge(g.sessions[n], Release, ids)
		}
		return
	}
	x.out = max(x.out-int64(len(ids)), 0)
	if x.left >= 0 {
		x.left += int64(len(ids))
	}
	g.q.judge(x.c.spec.Session, Release, ids)
	x.c.grant(x.more())
}

// settle carries out verdicts.
func (g *guest) settle(number uint64, r *codec.Reader) {
	s, v, urgent, ids := g.session(r.Uvarint(math.MaxUint64)), Verdict(r.Byte()), r.Bool(), readLeases(r)
	g.q.judgeAndTell(s, v, ids, urgent, func(err error) { g.answer(number, err, nil) })
}

func (g *guest) receive(q *Queue, number uint64, r *codec.Reader) {
	spec := &ReceiveSpec{
		Owner: r.String(maxOwner), Again: r.Bool(), Max: int(r.Varint(0, math.MaxInt32)), For: r.Varint(math.MinInt64, math.MaxInt64),
		Wait: time.Duration(r.Varint(0, math.MaxInt64)),
	}
	round := g.round
	spec.Done = func(ds []Delivery, err error) {
		if g.round != round { // it was cancelled, and asked again under the same number
			return
		}
		delete(g.receives, number)
		g.answer(number, err, appendDeliveries(nil, ds))
	}
	g.receives[number] = func() {}
	cancel := q.receiveHere(spec)
	if _, waits := g.receives[number]; waits {
		g.receives[number] = cancel
	}
}

func isNotLeader(err error) bool { return errors.Is(err, replica.ErrNotLeader) }

const (
	// onTheWay bounds the bytes of a consumer's deliveries that the other node
	// has not taken, mostOnTheWay their number; firstSize is the initial
	// estimate of a record's size.
	onTheWay     = 4 << 20
	mostOnTheWay = 1024
	firstSize    = 64 << 10
	// mendPause is the delay between a failed send and the request to reattach.
	mendPause = 100 * time.Millisecond
)
