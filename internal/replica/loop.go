package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// loop drives a fixed subset of the groups. Input from clients, other members, the store and
// timers arrives as events in its inbox. Each call of l.step drains the inbox, advances every
// affected group, and passes all their appends to the store at once.
type loop struct {
	host   *Host
	index  int
	groups []*Group // in the order of Open
	wake   chan struct{}

	inbox struct {
		sync.Mutex
		events   []event
		messages [2]int // queued messages without and with payload
		bytes    int    // payload of the queued messages
		closed   bool
		wanted   int // number of events that ends the wait in loop.await
	}

	// driver is held, while Run is active, by the goroutine that steps the loop: either the
	// loop's own goroutine or a caller of Help.
	driver sync.Mutex
	// driven is set while the stepping goroutine is certain to recheck the inbox, so that new
	// events need no wake-up.
	driven atomic.Bool

	// The remaining fields belong to the goroutine that steps the loop.
	answered  int // proposals answered by the latest step
	spare     []event
	dirty     []*Group
	again     []*Group // groups to advance in the next step
	open      []*write // this step's appends to the store
	round     round
	expected  int          // see Loop.Expect
	unflushed int          // bytes appended since the last flush decision, plus one per append
	writes    []*write     // free list
	writing   int          // writes in flight
	stalled   atomic.Int64 // ticks with writes in flight but none completed
	body      []byte       // the entry being encoded
	bodies    bodies       // buffers for entries that are kept until applied
	cuts      loopCuts
	ticker    clock.Timer
	ticking   bool
	onTick    func()
	stopped   bool
}

type eventKind uint8

const (
	evCall eventKind = iota
	evPropose
	evRefuse
	evMessage
	evAppended
)

// event is something for the loop to do.
type event struct {
	kind eventKind
	g    *Group    // the group to advance afterwards
	p    Proposal  // evPropose, evRefuse
	err  error     // evRefuse
	fn   func()    // evCall
	msg  *envelope // evMessage
	w    *write    // evAppended
}

// envelope is a received message. It belongs to the inbox until the loop has handled it.
type envelope struct {
	from record.NodeID
	m    Message
}

var envelopes = sync.Pool{New: func() any { return new(envelope) }}

func newLoop(h *Host, i int) *loop {
	l := &loop{host: h, index: i, wake: make(chan struct{}, 1)}
	l.onTick = func() { l.call(nil, l.tick) }
	l.round.full = make(chan struct{}, 1)
	return l
}

// put adds an event to the inbox, and returns false if the loop is closed.
func (l *loop) put(e event) bool {
	wake, ok := l.leave(e)
	if wake {
		signal(l.wake)
	}
	return ok
}

// leave is like l.put, but does not wake the loop; it reports whether a wake-up is needed.
func (l *loop) leave(e event) (wake, ok bool) {
	l.inbox.Lock()
	if l.inbox.closed {
		l.inbox.Unlock()
		return false, false
	}
	if e.kind == evMessage && !l.hasPlace(&e.msg.m) {
		l.inbox.Unlock()
		return false, true
	}
	first := len(l.inbox.events) == 0
	l.inbox.events = append(l.inbox.events, e)
	if n := l.inbox.wanted; n > 0 && len(l.inbox.events) >= n {
		l.inbox.wanted = 0
		signal(l.round.full)
	}
	l.inbox.Unlock()
	return first && !l.driven.Load(), true
}

// hasPlace reserves inbox space for a message, and returns false if there is none.
func (l *loop) hasPlace(m *Message) bool {
	kind, size := 0, m.Size()
	if size > 0 {
		kind = 1
	}
	if l.inbox.messages[kind] >= maxInboxMessages || size > 0 && l.inbox.bytes >= maxInboxBytes {
		return false
	}
	l.inbox.messages[kind]++
	l.inbox.bytes += size
	return true
}

// call runs fn on the loop and then advances g, unless g is nil.
func (l *loop) call(g *Group, fn func()) bool { return l.put(event{kind: evCall, g: g, fn: fn}) }

func (l *loop) receive(g *Group, from record.NodeID, m Message) {
	e := envelopes.Get().(*envelope)
	*e = envelope{from, m}
	l.put(event{kind: evMessage, g: g, msg: e})
}

// step handles all pending events once.
func (l *loop) step() bool {
	l.answered = 0
	l.inbox.Lock()
	events := l.inbox.events
	l.inbox.events, l.inbox.messages, l.inbox.bytes = l.spare, [2]int{}, 0
	l.inbox.Unlock()
	for i := range events {
		l.handle(&events[i])
	}
	worked := len(events) > 0 || len(l.dirty) > 0
	clear(events)
	l.spare = events[:0]
	for i := 0; i < len(l.dirty); i++ {
		l.dirty[i].dirty = false
		l.dirty[i].advance()
	}
	if len(l.dirty) > 0 {
		l.considerCut() // applying alone may make a checkpoint due
	}
	clear(l.dirty)
	l.dirty, l.again = l.again, l.dirty[:0]
	l.submit()
	return l.encodeCuts() || worked
}

func (l *loop) handle(e *event) {
	if l.stopped && e.kind != evCall {
		l.refuse(e)
		return
	}
	switch e.kind {
	case evCall:
		e.fn()
	case evPropose:
		e.g.enqueue(e.p)
	case evRefuse:
		e.p.Done(e.err)
	case evMessage:
		e.g.receive(e.msg.from, e.msg.m)
		*e.msg = envelope{}
		envelopes.Put(e.msg)
	case evAppended:
		l.appended(e.w)
	}
	if e.g != nil {
		l.touch(e.g)
	}
}

// refuse fails an event that arrives after the loop stopped.
func (l *loop) refuse(e *event) {
	switch e.kind {
	case evPropose:
		e.g.release(e.p.Size())
		e.p.Done(ErrStopped)
	case evRefuse:
		e.p.Done(e.err)
	default: // other events need no response
	}
}

// touch schedules g to advance at the end of this step.
func (l *loop) touch(g *Group) {
	if !g.dirty && !l.stopped {
		g.dirty = true
		l.dirty = append(l.dirty, g)
	}
}

// touchLater schedules g to advance in the next step.
func (l *loop) touchLater(g *Group) {
	if !g.dirty && !l.stopped {
		g.dirty = true
		l.again = append(l.again, g)
	}
}

// tick delivers a Raft tick to all groups that need ticks.
func (l *loop) tick() {
	l.ticking = false
	l.watchDisk()
	for _, g := range l.groups {
		if g.needsTicks() && !l.stopped {
			g.tick()
			l.touch(g)
		}
	}
	l.host.pages.expire(l.host)
	l.startTicks()
}

// startTicks arms the ticker if a group needs it. The leader of a single-member group needs no
// ticks, so an idle node sets no timers.
func (l *loop) startTicks() {
	if l.ticking || l.stopped {
		return
	}
	for _, g := range l.groups {
		if g.needsTicks() {
			l.ticking = true
			if l.ticker == nil {
				l.ticker = l.host.clock.AfterFunc(tickInterval, l.onTick)
			} else {
				l.ticker.Reset(tickInterval)
			}
			return
		}
	}
}

// stop stops all groups of the loop; later events are refused.
func (l *loop) stop() {
	if l.stopped {
		return
	}
	l.stopped = true
	if l.ticker != nil {
		l.ticker.Stop()
	}
	for _, g := range l.groups {
		g.stop()
	}
	l.dirty, l.again = nil, nil
}

// close stops the loop and fails the events in its inbox.
func (l *loop) close() {
	l.stop()
	l.inbox.Lock()
	l.inbox.closed = true
	events := l.inbox.events
	l.inbox.events = nil
	l.inbox.Unlock()
	for i := range events {
		l.handle(&events[i])
	}
}

// write is one append to the store, shared by all groups that wrote in one step, with the
// responses to send once it is durable.
type write struct {
	slots   []slot
	entries []store.Entry
	parts   []store.Append // slots and entries in the store's format
	bytes   int
	large   unwritten     // its share of the backlog
	own     int           // the bytes of large that this node appended as a leader
	began   time.Duration // monotonic time of the append; 0 on a loop without replicated groups
	err     error
	done    func(error)
}

// slot is one group's part of a write.
type slot struct {
	g         *Group
	hard      store.HardState
	hasHard   bool
	from, to  int // range within write.entries
	responses []*raftpb.Message
	alone     record.Index // entry index while Raft is bypassed, otherwise 0
}

func (l *loop) newWrite() *write {
	if n := len(l.writes); n > 0 {
		w := l.writes[n-1]
		l.writes = l.writes[:n-1]
		return w
	}
	w := &write{}
	w.done = func(err error) {
		w.err = err
		if w.began > 0 {
			l.host.disk.wrote(l.host.clock.Mono() - w.began)
		}
		l.put(event{kind: evAppended, w: w})
	}
	return w
}

// add queues entries and a hard state (nil: none) of g; responses are
// delivered once they are durable.
func (l *loop) add(g *Group, hard *store.HardState, ents []*raftpb.Entry, responses []*raftpb.Message) {
	bytes := 0
	for _, e := range ents {
		bytes += len(e.GetData())
	}
	w := l.writeFor(g, bytes)
	s := slot{g: g, from: len(w.entries), responses: responses}
	if hard != nil {
		s.hard, s.hasHard = *hard, true
	}
	for _, e := range ents {
		w.entries = append(w.entries, store.Entry{
			Index: record.Index(e.GetIndex()), Term: record.Term(e.GetTerm()), Kind: uint8(e.GetType()), Data: e.GetData(),
		})
	}
	w.close(s)
}

// addAlone queues the entry of a group whose only member leads.
func (l *loop) addAlone(g *Group, e store.Entry) {
	w := l.writeFor(g, e.Size())
	s := slot{g: g, from: len(w.entries), alone: e.Index}
	w.entries = append(w.entries, e)
	w.close(s)
}

// writeFor returns the write that takes some bytes of a group's entries. A step has one write, unless
// that would be too large for one flush.
func (l *loop) writeFor(g *Group, bytes int) *write {
	n, large := len(l.open), bytes > l.host.tune.lightBytes()
	if n == 0 || large && l.open[n-1].large.appends > 0 && l.open[n-1].bytes+bytes > l.host.stepBytes() {
		l.open = append(l.open, l.newWrite())
	}
	w := l.open[len(l.open)-1]
	w.bytes += bytes
	if large {
		l.host.backlog.appended(w, bytes, g.isLeader)
	}
	return w
}

// close ends a slot with the entries queued so far.
func (w *write) close(s slot) {
	s.to = len(w.entries)
	w.slots = append(w.slots, s)
	s.g.writing, s.g.lastWrite, s.g.lastSlot = s.g.writing+1, w, len(w.slots)-1
}

// submit gives the step's writes to the store.
func (l *loop) submit() {
	if len(l.open) == 0 || l.stopped {
		return
	}
	for _, w := range l.open {
		l.append(w)
	}
	clear(l.open)
	l.open = l.open[:0]
	l.considerCut()
}

func (l *loop) append(w *write) {
	for i := range w.slots {
		s := &w.slots[i]
		part := store.Append{Group: s.g.id, Entries: w.entries[s.from:s.to:s.to], Sync: true}
		if s.hasHard {
			part.HardState = &s.hard
		}
		w.parts = append(w.parts, part)
	}
	l.unflushed += w.bytes + 1
	l.writing++
	w.began = 0
	if l.ticking {
		w.began = l.host.clock.Mono()
	}
	l.host.store.Append(w.parts, w.done)
}

// appended handles a completed write.
func (l *loop) appended(w *write) {
	if w.err != nil {
		l.host.fail(w.err)
		l.stop()
		return
	}
	l.waited(1)
	l.host.written(w)
	for i := range w.slots {
		s := &w.slots[i]
		s.g.writing--
		if s.to > s.from {
			s.g.durable = w.entries[s.to-1].Index
		}
		if s.alone > 0 {
			s.g.sole.durable = s.alone
			s.g.joined(&w.entries[s.from])
		}
		s.g.respond(s.responses)
		l.touch(s.g)
	}
	clear(w.slots)
	clear(w.entries)
	clear(w.parts)
	w.slots, w.entries, w.parts, w.bytes = w.slots[:0], w.entries[:0], w.parts[:0], 0
	l.writes = append(l.writes, w)
	l.considerCut()
}
