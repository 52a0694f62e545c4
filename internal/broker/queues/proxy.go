package queues

import (
	"errors"
	"maps"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// proxy represents another node's clients at the shard's leader, through local sessions
// and consumers. After proxyTimeout without a connection, or after the node has shed its clients, it
// ends and releases their leases. The shard's loop owns it.
type proxy struct {
	q                  *shardQueues
	from               record.NodeID
	incarnation, round uint64
	sessions           map[uint64]*Session
	consumers          map[uint64]*remoteConsumer
	receives           map[uint64]func()
	clocks             []clockReading
	// watchingReceives is set while the timer of watchReceives runs.
	watchingReceives bool
	// absent is set while the node is disconnected or sheds its clients, and absences counts how often that began.
	absent   bool
	absences int
	// reattachDue is set while a request to reattach is scheduled. ended is set once the proxy has released its leases.
	reattachDue bool
	ended       bool
	// returned holds the calls that were answered with errStalled after the stall that ended at
	// p.stalledAt.
	returned  map[uint64]bool
	stalledAt time.Duration
}

// remoteConsumer is a consumer on another node. The dispatcher gets only part of its
// credit at a time, which bounds the deliveries in flight so that one consumer
// cannot fill the connection.
type remoteConsumer struct {
	c *Consumer
	// credit is the credit not yet passed to the dispatcher, negative for unlimited. inFlight
	// is the credit passed to the dispatcher whose deliveries the other node has not
	// acknowledged.
	credit, inFlight int64
	size             int64 // estimated bytes per record
	// drained is set from the end of a drain until new credit arrives. Returned deliveries then restore no credit.
	drained bool
}

// handleRequest handles a request from another node.
func (q *shardQueues) handleRequest(from record.NodeID, typ msgType, incarnation, round, number uint64, r *codec.Reader) {
	p := q.proxies[from]
	switch {
	case typ == reqAttach:
		q.attach(from, incarnation, round, r)
	case p == nil || p.ended:
		q.earlyPeers[from] = [2]uint64{incarnation, round}
		q.requestReattach(from)
	case p.incarnation != incarnation || p.round != round: // a stale message
	case p.returnIfStalled(typ, number):
	default:
		p.serve(typ, number, r)
	}
}

// requestReattach asks a node to reattach if its request arrived while this node did not
// lead.
func (q *shardQueues) requestReattach(node record.NodeID) {
	if at, ok := q.earlyPeers[node]; ok && q.shard.Leads() {
		q.shard.SendToPeer(node, newMessage(respReattach, at[0], at[1], 0))
	}
}

// attach begins a new round for another node. Its sessions keep the leases that
// they list; their other leases are released.
func (q *shardQueues) attach(from record.NodeID, incarnation, round uint64, r *codec.Reader) {
	p := q.proxies[from]
	switch term := record.Term(r.Uvarint(math.MaxUint64)); {
	case p != nil && (p.incarnation > incarnation || p.incarnation == incarnation && p.round >= round):
		return
	case !q.shard.Leads() || term != q.shard.Term():
		q.earlyPeers[from] = [2]uint64{incarnation, round}
		return
	case p != nil && p.incarnation != incarnation:
		p.end()
	}
	if p == nil || p.ended {
		p = &proxy{
			q:           q,
			from:        from,
			incarnation: incarnation,
			sessions:    map[uint64]*Session{},
			consumers:   map[uint64]*remoteConsumer{},
			receives:    map[uint64]func(){},
		}
		q.proxies[from] = p
		if !q.all.node.Connected(from) || q.all.node.Sheds(from) {
			p.connectionChanged(false)
		}
	}
	delete(q.earlyPeers, from)
	consumers := make(map[uint64]bool)
	for range r.Count(math.MaxInt32, 1) {
		consumers[r.Uvarint(math.MaxUint64)] = true
	}
	if leases := readSessionLeases(r, p.session); r.Err() == nil {
		p.retain(round, consumers, leases)
	}
	p.refresh()
}

// retain cancels the proxy's Receives, ends all its consumers and leases except the given ones,
// starts the round, and tells the other node which of the given leases are lost.
func (p *proxy) retain(round uint64, consumers map[uint64]bool, leases []sessionLease) {
	q := p.q
	p.cancelReceives()
	clear(p.receives)
	for _, n := range shard.SortedKeys(p.consumers) {
		// Withdraw the consumer's credit: the node resends reqConsume next, with the remaining
		// credit, and repeats an unanswered reqDrain.
		p.consumers[n].c.creditDrain = nil
		p.consumers[n].c.limit(0)
		if !consumers[n] {
			p.cancel(n)
		}
	}
	held := map[*Session][]LeaseID{}
	for _, o := range leases {
		held[o.session] = append(held[o.session], o.ID)
	}
	for _, n := range shard.SortedKeys(p.sessions) {
		q.retainLeases(p.sessions[n], held[p.sessions[n]])
	}
	// Start the new round last, so that deliveries sent above carry the old round. The other
	// node then drops them, as it must, since their leases have ended.
	p.round = round
	if q.failover != nil {
		q.failover.leases[p.from] = leases
	}
	q.afterFailover(func() {
		if lost := q.notHeld(leases); len(lost) > 0 && q.shard.Leads() {
			p.send(respRevoked, 0, appendLeases(nil, lost))
		}
	})
	q.runTouched()
}

// retainLeases releases all of a session's leases except those with the given ids.
func (q *shardQueues) retainLeases(s *Session, ids []LeaseID) {
	at := q.sessions[s.number]
	if at == nil {
		return
	}
	of := map[record.PartitionID][]LeaseID{}
	for _, id := range ids {
		of[id.Partition] = append(of[id.Partition], id)
	}
	for _, h := range at.holders {
		h.d.RetainOnly(&h.Holder, of[h.d.part.ID()])
		q.touch(h.d)
	}
}

// connectionChanged handles the connection to the proxy's node going up or down.
func (p *proxy) connectionChanged(up bool) {
	if up {
		p.send(respReattach, 0, nil)
	}
	before := p.absent
	p.absent = !up || p.q.all.node.Sheds(p.from)
	if before || !p.absent {
		return
	}
	p.absences++
	absence := p.absences
	p.q.clock.AfterFunc(proxyTimeout, func() {
		p.q.shard.Post(func() {
			if p.absent && p.absences == absence {
				p.end()
			}
		})
	})
}

// send sends a message to the node. If sending fails, the message is lost and
// the node is asked to reattach, which requeues any lost deliveries.
func (p *proxy) send(typ msgType, number uint64, body []byte) {
	if p.q.shard.SendToPeer(p.from, append(newMessage(typ, p.incarnation, p.round, number), body...)) || p.reattachDue {
		return
	}
	p.reattachDue = true
	p.q.clock.AfterFunc(reattachDelay, func() {
		p.q.shard.Post(func() {
			p.reattachDue = false
			if !p.ended && p.q.proxies[p.from] == p {
				p.send(respReattach, 0, nil)
			}
		})
	})
}

// reply answers a call.
func (p *proxy) reply(number uint64, err error, body []byte) {
	if errors.Is(err, replica.ErrStopped) && p.q.shard.Closed() {
		err = replica.ErrNotLeader // only this node stops: the other node retries at the next leader
	}
	if !p.ended {
		p.send(respReply, number, append(appendError(nil, err), body...))
	}
}

// end cancels the proxy's Receives and closes its sessions, releasing their leases.
func (p *proxy) end() {
	if p.ended {
		return
	}
	p.ended = true
	p.cancelReceives()
	for _, n := range shard.SortedKeys(p.sessions) {
		p.sessions[n].Close(nil)
	}
}

// session returns the local proxy for a session of the other node.
func (p *proxy) session(number uint64) *Session {
	s := p.sessions[number]
	if s == nil {
		s = p.q.all.OpenSession()
		s.remote, s.origin = true, SessionID{p.from, number}
		s.OnTimeout(func(q *Queue) { p.send(respTimeout, number, codec.AppendUvarint(nil, q.part.ID())) })
		p.sessions[number] = s
	}
	return s
}

// queue returns a queue of the shard, nil if there is none.
func (p *proxy) queue(r *codec.Reader) *Queue {
	if part := p.q.shard.Partition(record.PartitionID(r.Uvarint(math.MaxUint64))); part != nil {
		return queueOf(part, p.q)
	}
	return nil
}

// serve handles a request from the proxy's node.
func (p *proxy) serve(typ msgType, number uint64, r *codec.Reader) {
	switch typ {
	case reqReturn:
		p.requeue(p.consumers[number], readLeases(r))
		return
	case reqCancel:
		p.cancel(r.Uvarint(math.MaxUint64))
		p.reply(number, nil, nil)
		return
	case reqGrant, reqLimit, reqDelivered:
		p.flowControl(typ, number, r)
		return
	case reqDrain:
		p.drain(number)
		return
	case reqSettle:
		p.settle(number, r)
		return
	case reqCloseSession:
		p.closeSession(number, r.Uvarint(math.MaxUint64))
		return
	case reqAttached:
		p.q.shard.Post(func() { // runs after the other node's consumers have attached
			if p.q.proxies[p.from] == p {
				p.q.markAttached(p.from)
			}
		})
		return
	case reqRefresh:
		p.refresh()
		return
	case reqClock:
		p.recordClock(time.Duration(r.Varint(0, math.MaxInt64)))
		return
	case reqCancelReceive:
		if cancel := p.receives[number]; cancel != nil {
			cancel()
		}
		return
	default:
	}
	q := p.queue(r)
	if q == nil {
		p.q.refuseUnknown(func(err error) { p.reply(number, err, nil) })
		return
	}
	if typ == reqConsume || typ == reqGet || typ == reqReceive { // a delivery must not arrive before the settings
		p.sendSettings(q)
	}
	p.serveQueue(q, typ, number, r)
}

// closeSession ends a session after its pending outcomes.
func (p *proxy) closeSession(number, session uint64) {
	p.q.afterFailover(func() {
		s := p.session(session)
		delete(p.sessions, session)
		maps.DeleteFunc(p.consumers, func(_ uint64, x *remoteConsumer) bool { return x.c.spec.Session == s })
		p.q.endSession(s) // Close only posts this, and a failover that is ending would deliver later records first
		s.Close(func() { p.reply(number, nil, nil) })
	})
}

// serveQueue handles a request for one queue.
func (p *proxy) serveQueue(q *Queue, typ msgType, number uint64, r *codec.Reader) {
	switch typ {
	case reqConsume:
		p.consume(q, number, r)
	case reqGet:
		s, noAck := p.session(r.Uvarint(math.MaxUint64)), r.Bool()
		round := p.round
		q.get(s, noAck, nil, func(d *Delivery, remaining int64, ok bool, err error) {
			if p.round != round { // a new round has superseded the call
				if ok {
					ids := []LeaseID{d.Lease}
					p.q.shard.Post(func() { p.q.applyOutcomes(s, Release, ids) })
				}
				return
			}
			body := codec.AppendVarint(nil, remaining)
			if ok {
				body = appendDeliveries(body, []Delivery{*d})
			}
			p.reply(number, err, body)
		})
	case reqPurge:
		q.purge(func(n int64, err error) { p.reply(number, err, codec.AppendVarint(nil, n)) })
	case reqReceive:
		p.receive(q, number, r)
	case reqSettleTimedLease:
		v, strict, ids := Outcome(r.Byte()), r.Bool(), readLeases(r)
		q.settleTimedLease(v, strict, ids, func(each []error, err error) { p.reply(number, err, appendErrors(nil, each)) })
	case reqExtend:
		ms, most, ids := r.Varint(math.MinInt64, math.MaxInt64), r.Varint(0, math.MaxInt64), readLeases(r)
		q.extend(ids, ms, most, func(each []error, err error) { p.reply(number, err, appendErrors(nil, each)) })
	case reqDiscard:
		p.discard(q, number, r)
	case reqWaiting:
		from, to := record.Offset(r.Varint(0, math.MaxInt64)), record.Offset(r.Varint(0, math.MaxInt64))
		q.unsettled(from, to, func(list []Span, err error) { p.reply(number, err, appendSpans(nil, list)) })
	case reqInFlight:
		from, to := record.Offset(r.Varint(0, math.MaxInt64)), record.Offset(r.Varint(0, math.MaxInt64))
		q.inFlight(from, to, func(list []Span, err error) { p.reply(number, err, appendSpans(nil, list)) })
	case reqStatuses:
		q.statuses(shard.ReadList(r, readOffset), listReply(p, number, appendStatus))
	case reqReserve:
		p.reserve(q, number, r)
	case reqStats:
		p.count(q, number, q.awaitLocalCounts)
	case reqLiveStats:
		p.count(q, number, q.awaitLiveCounts)
	case reqSeal:
		p.seal(q, number, r)
	case reqScheduled:
		q.Scheduled(shard.ReadInt64(r), int(shard.ReadInt64(r)), listReply(p, number, appendScheduled))
	case reqAttempts:
		q.Attempts(shard.ReadList(r, readOffset), listReply(p, number, codec.AppendVarint[int32]))
	case reqUse:
		q.Use()
	default:
		p.reply(number, replica.ErrUnknown, nil) // a request of a newer version
	}
}

// count replies with a queue's counts once await has called back.
func (p *proxy) count(q *Queue, number uint64, await func(done func(error))) {
	if f := q.part.FailedRead(); f != nil {
		p.send(respRead, 0, encodeRead(q.part, f.Offset, f.Err))
	}
	// The other node may have applied entries that this node has not applied yet, so catch
	// up first.
	q.owner.shard.CatchUp(func() {
		await(func(err error) { p.reply(number, err, q.appendCounts(nil)) })
	})
}

// consume starts a consumer for the other node.
func (p *proxy) consume(q *Queue, number uint64, r *codec.Reader) {
	if x := p.consumers[number]; x != nil { // an existing consumer reattaches
		_, _, _, _ = r.Uvarint(math.MaxUint64), r.Bool(), r.Bool(), r.Varint(math.MinInt32, math.MaxInt32)
		x.credit, x.inFlight = r.Varint(-1, math.MaxInt64), 0
		x.c.limit(x.nextGrant())
		p.reply(number, nil, nil)
		return
	}
	x := &remoteConsumer{size: initialRecordSize}
	spec := ConsumerSpec{
		Session: p.session(r.Uvarint(math.MaxUint64)), Exclusive: r.Bool(), NoAck: r.Bool(),
		Priority: int32(r.Varint(math.MinInt32, math.MaxInt32)),
		Deliver:  func(ds []Delivery) { p.deliver(number, x, ds) },
		Cancelled: func(reason error) {
			delete(p.consumers, number)
			if !isNotLeader(reason) {
				p.send(respCancelled, number, appendError(nil, reason))
			}
		},
	}
	x.credit = r.Varint(-1, math.MaxInt64)
	if r.Err() != nil {
		p.reply(number, route.ErrInvalidArgument, nil)
		return
	}
	x.c = &Consumer{queue: q, spec: spec, credit: x.nextGrant(), latest: readLease(r)}
	if r.Len() > 0 {
		x.c.epoch = r.Uvarint(math.MaxUint64)
	}
	p.consumers[number] = x
	q.consume(x.c, func(err error) {
		if err != nil {
			delete(p.consumers, number)
		}
		p.reply(number, err, nil)
	})
}

// nextGrant returns how many records the dispatcher may deliver in addition to those
// in flight.
func (x *remoteConsumer) nextGrant() int64 {
	x.drained = x.drained && x.credit == 0
	window := min(max(maxInFlightBytes/x.size, 1), maxInFlightRecords) // at least one record, however large
	n := max(window-x.inFlight, 0)
	if x.credit >= 0 {
		n = min(n, x.credit)
		x.credit -= n
	}
	x.inFlight += n
	return n
}

func (p *proxy) deliver(number uint64, x *remoteConsumer, ds []Delivery) {
	if p.ended {
		return
	}
	p.send(respDelivery, number, appendDeliveries(codec.AppendVarint(nil, p.clockStamp(x.c.queue)), ds))
}

// flowControl handles a consumer's flow-control messages.
func (p *proxy) flowControl(typ msgType, number uint64, r *codec.Reader) {
	x := p.consumers[number]
	if x == nil {
		return
	}
	switch typ {
	case reqGrant:
		if n := r.Varint(0, math.MaxInt32); x.credit >= 0 {
			x.credit += n
		}
		x.c.grant(x.nextGrant())
	case reqLimit:
		x.credit = r.Varint(-1, math.MaxInt64)
		x.inFlight = 0 // ignore the few deliveries in flight
		x.c.limit(x.nextGrant())
	case reqDelivered:
		n, bytes := int64(r.Uvarint(math.MaxInt32)), int64(r.Uvarint(math.MaxInt64))
		x.inFlight = max(x.inFlight-n, 0)
		x.size = max((x.size+bytes/max(n, 1))/2, 1)
		x.c.grant(x.nextGrant())
	default:
	}
}

// cancel ends a consumer, if it is there.
func (p *proxy) cancel(number uint64) {
	if x := p.consumers[number]; x != nil {
		delete(p.consumers, number)
		x.c.cancel(func() {})
	}
}

// requeue releases deliveries that the other node did not pass to their consumer. x is nil if
// that consumer no longer exists.
func (p *proxy) requeue(x *remoteConsumer, ids []LeaseID) {
	if x == nil {
		for _, n := range shard.SortedKeys(p.sessions) {
			p.q.applyOutcomes(p.sessions[n], Release, ids)
		}
		return
	}
	x.inFlight = max(x.inFlight-int64(len(ids)), 0)
	if x.credit >= 0 && !x.drained {
		x.credit += int64(len(ids))
	}
	p.q.applyOutcomes(x.c.spec.Session, Release, ids)
	x.c.grant(x.nextGrant())
}

// settle applies the outcomes that the other node sent.
func (p *proxy) settle(number uint64, r *codec.Reader) {
	s, v, urgent, ids := p.session(r.Uvarint(math.MaxUint64)), Outcome(r.Byte()), r.Bool(), readLeases(r)
	var annotations []byte
	if r.Len() > 0 {
		annotations = append([]byte{}, r.Bytes(MaxAnnotations)...)
	}
	p.q.commitOutcomes(s, v, ids, annotations, urgent, func(err error) { p.reply(number, err, nil) })
}

func (p *proxy) receive(q *Queue, number uint64, r *codec.Reader) {
	spec := &ReceiveSpec{
		Owner: r.String(maxOwner), Again: r.Bool(), Max: int(r.Varint(0, math.MaxInt32)), For: r.Varint(math.MinInt64, math.MaxInt64),
		Wait: time.Duration(r.Varint(0, math.MaxInt64)),
	}
	round := p.round
	spec.Done = func(ds []Delivery, err error) {
		if p.round != round { // the call was canceled and resent under the same number
			return
		}
		delete(p.receives, number)
		p.reply(number, err, appendDeliveries(nil, ds))
	}
	p.receives[number] = func() {}
	cancel := q.receiveLocally(spec)
	if _, waits := p.receives[number]; waits {
		p.receives[number] = cancel
		p.watchReceives()
	}
}

func isNotLeader(err error) bool { return errors.Is(err, replica.ErrNotLeader) }

const (
	// maxInFlightBytes and maxInFlightRecords bound a consumer's deliveries that the other
	// node has not acknowledged. initialRecordSize is the first estimate of a record's
	// size.
	maxInFlightBytes   = 4 << 20
	maxInFlightRecords = 1024
	initialRecordSize  = 64 << 10
	// reattachDelay is the delay between a failed send and the request to reattach.
	reattachDelay = 100 * time.Millisecond
)

// discard handles a reqDiscard.
func (p *proxy) discard(q *Queue, number uint64, r *codec.Reader) {
	offsets := make([]record.Offset, r.Count(math.MaxInt32, 2))
	sizes := make([]int, len(offsets))
	for i := range offsets {
		offsets[i], sizes[i] = record.Offset(r.Varint(0, math.MaxInt64)), int(r.Varint(0, math.MaxInt32))
	}
	why := removal.ReadReason(r)
	q.discard(why, offsets, sizes, func(n int64, err error) { p.reply(number, err, codec.AppendVarint(nil, n)) })
}
