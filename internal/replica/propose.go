package replica

import (
	"bytes"
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// leading is a group's proposal state, used only while this member leads.
//
// Proposals wait in the field queue. When the window of entries in flight has room, they are
// batched into an entry, stamped with log time and given to Raft. The entry is then in flight
// until it is applied or leadership is lost. A sole member has one small entry in flight: the
// disk serializes syncs anyway, and later proposals form one larger entry. Large entries are
// pipelined to keep the disk busy, and a replicated group pipelines small ones too. An entry
// that Raft drops (at its own limit, or during a leadership transfer) is kept in the field
// held, and is proposed again before newer proposals.
type leading struct {
	isLeader bool // Raft says that this member leads
	isReady  bool // it has also applied all entries of earlier terms
	time     leaderTime

	queue    proposalQueue
	waiting  int // unanswered proposals
	catching []catching
	held     *batch
	blocked  bool // Raft dropped the held batch; retried after a state change
	inFlight []*batch
	flying   int // bytes in flight
	stuck    int // ticks spent waiting for an entry to be applied
	spare    []*batch
	// postponed has the proposals that wait for Host.Upgraded.
	postponed []Proposal

	// proposal is the message that gives Raft each entry. Raft keeps nothing of it.
	proposal *raftpb.Message

	// See backlog.
	awaitsTurn, hasTurn bool
	onTurn              func()

	timer    clock.Timer
	armed    bool
	armedFor record.LogTime
	tickDue  bool
	ticked   record.LogTime // log time of the latest entry without proposals
	tickedAt time.Duration  // monotonic time of that entry
	onTimer  func()
}

// catching is a pending CatchUp call. Its field left is the number of proposals that must still
// be answered.
type catching struct {
	left int
	done func()
}

// batch is the proposals of one entry.
type batch struct {
	proposals []Proposal
	bytes     int
	size      int  // encoded size of the entry
	answered  bool // its proposals were answered with ErrUnknown
	written   bool // the entry was written and applied
	ticks     int  // ticks since it was proposed

	// Used only while Raft is bypassed.
	index record.Index
	data  []byte // the entry's bytes, valid once it is durable
	body  []byte // the loop's buffer, to be reused
	bulk  bool   // body is from the loop's pool
	// The entry's parts in other buffers, and the chunk in which the store assembles it.
	splices []store.Splice
	chunk   *store.Chunk
}

func (l *leading) init(g *Group) {
	l.onTimer = func() { g.loop.call(g, func() { g.armed = false }) }
	l.onTurn = g.takeTurn
}

// Propose asks for p to be put into the log. Proposals keep the order of the
// calls: one is never applied before an earlier one of the same group that
// succeeds, unless that one is Laned. The outcome comes through p.Done.
func (g *Group) Propose(p Proposal) {
	if g.bring(p) {
		signal(g.loop.wake)
	}
}

// Fits returns ErrTooLarge for a proposal that Propose would refuse for its size.
func Fits(size int) error {
	if size > maxProposalBytes {
		return ErrTooLarge
	}
	return nil
}

// bring is like Propose, but does not wake the loop; it reports whether a wake-up is needed.
func (g *Group) bring(p Proposal) (wake bool) {
	size := p.Size()
	e := event{kind: evPropose, g: g, p: p}
	switch {
	case Fits(size) != nil:
		e.kind, e.err = evRefuse, ErrTooLarge
	case !g.host.store.HasRoom(size):
		e.kind, e.err = evRefuse, ErrNoRoom
	case g.bytes.Add(int64(size))-int64(size) >= g.host.tune.groupBytes:
		g.bytes.Add(-int64(size))
		e.kind, e.err = evRefuse, ErrBusy
	case g.host.bytes.Add(int64(size))-int64(size) >= maxHostBytes:
		g.release(size)
		e.kind, e.err = evRefuse, ErrBusy
	}
	wake, ok := g.loop.leave(e)
	if ok {
		return wake
	}
	if e.kind == evPropose {
		g.release(size)
	}
	p.Done(ErrStopped)
	return false
}

// release subtracts answered proposals from the byte budgets.
func (g *Group) release(size int) {
	g.bytes.Add(-int64(size))
	g.host.bytes.Add(-int64(size))
}

// enqueue takes a proposal from the inbox.
func (g *Group) enqueue(p Proposal) {
	if !g.isLeader {
		g.release(p.Size())
		p.Done(NotLeaderError{g.lead})
		return
	}
	if !g.postpone(p) {
		g.push(p)
	}
}

func (g *Group) push(p Proposal) {
	g.queue.push(p, g.host.tune.lightBytes()/2)
	g.waiting++
}

// CatchUp calls done once all earlier proposals have been answered. done must not block.
func (g *Group) CatchUp(done func()) {
	ok := g.loop.call(g, func() {
		if g.waiting == 0 {
			done()
			return
		}
		g.queue.endOvertaking()
		g.catching = append(g.catching, catching{g.waiting, done})
	})
	if !ok {
		done()
	}
}

// passed notes that the oldest n proposals have been answered.
func (g *Group) passed(n int) {
	g.waiting -= n
	if len(g.catching) == 0 {
		return
	}
	kept := g.catching[:0]
	for _, c := range g.catching {
		c.left -= n
		if c.left > 0 {
			kept = append(kept, c)
			continue
		}
		c.done()
	}
	clear(g.catching[len(kept):])
	g.catching = kept
}

// propose gives Raft entries while there is something to propose and room in
// the window.
func (g *Group) propose() {
	if g.loop.round.open && !g.hasTurn {
		if !g.queue.empty() || g.held != nil || g.tickDue {
			g.loop.touchLater(g)
		}
		return
	}
	if g.mayLeadAlone() {
		g.leadAlone()
	}
	for g.isReady && !g.blocked && g.mayPropose() {
		b := g.held
		if b == nil {
			b = g.gather()
		}
		if b == nil {
			return
		}
		g.held = nil
		if !g.proposeBatch(b) {
			g.held, g.blocked = b, true
		} else if g.node != nil && b.size > g.host.tune.lightBytes() {
			return // the backlog counts the entry only with Raft's next Ready
		}
	}
}

// mayPropose reports whether the leader is free to add entries.
func (g *Group) mayPropose() bool {
	return g.members.asked == nil && g.handing == nil && g.pause.timer == nil && g.time.started
}

// hasRoomForSmall reports whether the window has room for an entry below tuning.worthBytes. Large
// entries do not count, since they would keep small proposals waiting.
func (g *Group) hasRoomForSmall() bool {
	small := 0
	for _, b := range g.inFlight {
		if b.size < g.host.tune.worthBytes {
			small++
		}
	}
	if small == 0 {
		return len(g.inFlight) <= g.host.tune.entriesInFlight
	}
	return !g.alone() && small < g.host.tune.smallInFlight && len(g.inFlight) < g.host.tune.entriesInFlight
}

// hasRoomForAll reports whether the window has room for an entry of the oldest proposals.
func (g *Group) hasRoomForAll() bool {
	t := &g.host.tune
	if len(g.inFlight) > 0 && g.queue.bytes() < t.worthBytes {
		return g.hasRoomForSmall()
	}
	return len(g.inFlight) < t.entriesInFlight && g.flying < t.bytesInFlight
}

// gather takes the next entry's proposals from the queue. It returns an empty batch for a tick,
// and nil if nothing can be proposed now.
func (g *Group) gather() *batch {
	q, light := &g.queue, g.host.tune.lightBytes()
	if q.empty() && (!g.tickDue || g.host.AwaitsUpgrade()) {
		return nil
	}
	most := min(g.host.tune.entryBytes, g.host.stepBytes())
	all := g.hasRoomForAll() && (q.bytes() <= light || g.admit(max(min(q.bytes(), most), q.oldest().first().size)))
	if !all && (q.ordinary.empty() || q.ordinary.bytes > light || !g.hasRoomForSmall()) {
		return nil
	}
	b := g.newBatch()
	if !all || !q.deferred.empty() {
		q.takeOrdinary(b, light)
	}
	if all {
		q.takeOldest(b, most)
	}
	return b
}

// proposeBatch encodes an entry and passes it to Raft, or to the store while Raft is bypassed.
// It returns false if Raft dropped the entry.
func (g *Group) proposeBatch(b *batch) bool {
	now, mono := g.logTime()
	h := g.nextHeader(now)
	var pooled *Buffer
	body := g.newBody(b)
	if g.mayPool(b.bytes) {
		pooled = NewBuffer(b.bytes + maxHeaderSize)
		body = pooled.B[:0]
	}
	body = h.appendTo(body)
	if b.bulk && g.splicer != nil {
		body, b.splices = g.splicer.Splice(body, b.splices, now, b.proposals)
	} else {
		body = g.sm.Encode(body, now, b.proposals)
	}
	if !b.bulk && pooled == nil {
		g.loop.body = body
		if cap(body) > 2*g.host.tune.entryBytes {
			g.loop.body = nil // do not retain an oversized buffer
		}
	}
	switch {
	case g.node == nil && b.bulk:
		g.appendAlone(b, body)
	case g.node == nil:
		g.appendAlone(b, bytes.Clone(body))
	case pooled != nil:
		if !g.proposeToRaft(placeholder) {
			return false
		}
		pooled.B = body
		g.pooled.proposed = append(g.pooled.proposed, pooled)
	case !g.proposeToRaft(body):
		return false
	}
	b.size = store.Spliced(body, b.splices)
	b.ticks = 0
	g.inFlight = append(g.inFlight, b)
	g.flying += b.size
	g.tickDue = false
	if len(b.proposals) == 0 {
		g.ticked, g.tickedAt = now, mono
	}
	return true
}

// proposeToRaft returns false if Raft dropped the entry. Raft copies the data.
func (g *Group) proposeToRaft(data []byte) bool {
	if g.proposal == nil {
		g.proposal = &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64), Entries: []*raftpb.Entry{{}}}
	}
	*g.proposal.From, g.proposal.Entries[0].Data = uint64(g.self), data
	err := g.node.Step(g.proposal)
	g.proposal.Entries[0].Data = nil
	if err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		panic(&raftPanic{"proposing: " + err.Error()})
	}
	return err == nil
}

// newBody returns an empty buffer for encoding an entry. Usually that is the loop's
// scratch buffer, since the entry is copied anyway. While Raft is bypassed, an entry of
// Bulk proposals is not copied; it gets a pooled buffer that is recycled after apply.
func (g *Group) newBody(b *batch) []byte {
	b.bulk = g.node == nil && bulk(b.proposals)
	if b.bulk {
		size := b.bytes + maxHeaderSize
		if g.splicer != nil {
			for _, p := range b.proposals {
				size -= p.(Bulk).Bulk()
			}
		}
		return g.loop.bodies.take(size)
	}
	return g.loop.body[:0]
}

// bulk reports whether ps is non-empty and all are Bulk.
func bulk(ps []Proposal) bool {
	for _, p := range ps {
		if _, ok := p.(Bulk); !ok {
			return false
		}
	}
	return len(ps) > 0
}

// reuse recycles an applied entry's buffer, which the store no longer references.
func (g *Group) reuse(b *batch) {
	if !b.bulk {
		return
	}
	if g.host.tune.poison {
		for i := range b.body {
			b.body[i] = poison
		}
	}
	g.loop.bodies.put(b.body)
	clear(b.splices)
	b.written = true
}

// landed removes and returns the batch of the oldest entry in flight, which has been committed.
// The batch's bytes are released from the byte limit before the entry is applied. Otherwise the
// limit could refuse a proposal that Apply itself makes, and would do so again on every retry.
func (g *Group) landed() *batch {
	if len(g.inFlight) == 0 {
		return nil
	}
	b := g.inFlight[0]
	n := copy(g.inFlight, g.inFlight[1:])
	g.inFlight[n] = nil
	g.inFlight = g.inFlight[:n]
	g.flying -= b.size
	g.release(b.bytes)
	b.bytes, g.stuck = 0, 0
	return b
}

// tickFlying times out proposals and steps down when nothing has committed for stuckTicks. That
// can happen even with a live quorum, if a member of that quorum needs a snapshot first. The
// timed-out entries stay in flight.
func (g *Group) tickFlying() {
	if !g.isLeader || g.isReady && len(g.inFlight) == 0 && g.held == nil {
		g.stuck = 0
		return
	}
	g.stuck++
	if g.stuck < stuckTicks {
		return
	}
	for _, b := range g.inFlight {
		g.answer(b, ErrUnknown)
		b.answered = true
	}
	g.refuseWaiting(ErrBusy)
	g.stuck = 0
	g.abdicate()
}

// answer answers the proposals of a batch.
func (g *Group) answer(b *batch, err error) {
	g.release(b.bytes)
	b.bytes = 0
	g.loop.answered += len(b.proposals)
	g.loop.round.answered += len(b.proposals)
	for i, p := range b.proposals {
		b.proposals[i] = nil
		p.Done(err)
	}
	n := len(b.proposals)
	b.proposals = b.proposals[:0]
	g.passed(n)
}

// finish answers the proposals of a batch and recycles the batch.
func (g *Group) finish(b *batch, err error) {
	g.answer(b, err)
	if b.chunk != nil {
		b.chunk.Release()
	}
	// Reuse the list of splices only if the entry was written; otherwise the store may still
	// read that list.
	next := batch{proposals: b.proposals}
	if b.written {
		next.splices = b.splices[:0]
	}
	*b = next
	g.spare = append(g.spare, b)
}

func (g *Group) newBatch() *batch {
	if n := len(g.spare); n > 0 {
		b := g.spare[n-1]
		g.spare = g.spare[:n-1]
		return b
	}
	return &batch{}
}

// refuseWaiting fails all proposals that Raft has not accepted.
func (g *Group) refuseWaiting(err error) {
	if b := g.held; b != nil {
		g.held = nil
		g.finish(b, err)
	}
	g.resumePostponed()
	queue, refused := g.queue, 0
	g.queue, g.blocked, g.tickDue = proposalQueue{}, false, false
	for ; !queue.empty(); refused++ {
		x := queue.pop(queue.oldest())
		g.release(x.size)
		x.p.Done(err)
	}
	g.passed(refused)
}

// endLeadership handles the loss of leadership. Proposals that are in the log fail with
// ErrUnknown, and all others fail with the given error.
func (g *Group) endLeadership(err error) {
	g.isLeader, g.isReady = false, false
	flying := g.inFlight
	g.inFlight, g.flying = nil, 0
	for _, b := range flying {
		g.finish(b, ErrUnknown)
	}
	g.refuseWaiting(err)
	if errors.Is(err, ErrNotLeader) {
		g.endHandOver(nil)
	}
	g.endHandOver(err)
	g.members.end()
	g.offers = nil
}

// armDeadline schedules a tick for the state machine's next deadline. None is needed
// while an entry is in flight, because applying it checks deadlines.
func (g *Group) armDeadline() {
	if !g.isReady || !g.time.started || g.tickDue || len(g.inFlight) > 0 || g.held != nil {
		return
	}
	deadline, ok := g.sm.NextDeadline()
	if !ok || g.armed && g.armedFor <= deadline {
		return
	}
	now, mono := g.logTime()
	wait := time.Duration(min(deadline-now, maxDeadlineWait)) * time.Millisecond
	if deadline <= g.ticked {
		// The deadline was already due at the latest tick, and that tick did not clear it, so
		// space out further ticks.
		wait = max(wait, g.tickedAt+minTickSpacing-mono)
	}
	if wait <= 0 || g.tickDue {
		g.tickDue = true
		g.loop.touchLater(g)
		return
	}
	g.armed, g.armedFor = true, deadline
	if g.timer == nil {
		g.timer = g.host.clock.AfterFunc(wait, g.onTimer)
	} else {
		g.timer.Reset(wait)
	}
}
