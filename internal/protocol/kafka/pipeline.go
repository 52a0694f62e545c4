package kafka

import "sync"

// pipeline keeps a connection's calls in arrival order. The reader appends calls; the writer
// handles the oldest call (the head) once it is ready. The writer is whichever goroutine has
// claimed the pipeline: the connection's own, or a shared flusher for prompt calls, whose
// responses are cheap to write and never block.
type pipeline struct {
	mu    sync.Mutex
	slots [maxInFlight]slot // a call's slot is its number modulo maxInFlight
	first uint64            // number of the head
	next  uint64            // number of the call that is added next
	held  int               // frame bytes of the unanswered calls
	ended bool              // no call is added any more
	gone  bool              // the connection is aborted
	// polling is the head call while it is in a long poll, otherwise nil. It can be woken to
	// respond at any time.
	polling *call
	claimed bool // a goroutine is the writer
	owed    bool // the last writer left unwritten bytes
	// p.prompt, if set, passes the claimed pipeline to a shared flusher. It is called with the
	// lock held.
	prompt func()
	// p.here, if set, answers prompt calls on the current goroutine rather than on a shared
	// flusher.
	here func()
	// drained is set if no input is buffered after the latest call. The reader owns it.
	drained bool

	work chan struct{} // wakes the connection's own writer
	room chan struct{} // wakes the reader
	over chan struct{} // closed once the pipeline accepts no more calls
}

type slot struct {
	call  *call
	ready bool
}

func newPipeline() *pipeline {
	return &pipeline{work: make(chan struct{}, 1), room: make(chan struct{}, 1), over: make(chan struct{})}
}

// add appends a call, blocking while the pipeline is full. If ready is set, the writer may
// handle the call immediately. If the connection has ended, add returns false and does not
// append the call.
func (p *pipeline) add(c *call, ready bool) bool {
	size := len(c.frame.B)
	p.mu.Lock()
	for !p.gone && !p.ended && !p.fitsLocked(size) {
		p.mu.Unlock()
		<-p.room
		p.mu.Lock()
	}
	if p.gone || p.ended {
		p.mu.Unlock()
		return false
	}
	c.number = p.next
	p.slots[c.number%maxInFlight] = slot{c, ready}
	p.next++
	p.held += size
	if ready && c.number == p.first {
		p.wakeWriterLocked()
	}
	p.mu.Unlock()
	return true
}

// fits reports whether add would accept a call with a frame of size bytes without blocking. A
// true result stays valid until the next call is added.
func (p *pipeline) fits(size int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fitsLocked(size)
}

func (p *pipeline) fitsLocked(size int) bool {
	n := p.next - p.first
	return n == 0 || n < maxInFlight && p.held+size <= maxHeld
}

// ready says that the writer may work on c. Any goroutine may call it.
func (p *pipeline) ready(c *call) {
	p.mu.Lock()
	p.slots[c.number%maxInFlight].ready = true
	if c.number == p.first {
		p.wakeWriterLocked()
	}
	p.mu.Unlock()
}

// readyHere is like pipeline.ready, but answers c on the calling goroutine if c is the head and
// c.prompt is set.
func (p *pipeline) readyHere(c *call) {
	p.mu.Lock()
	p.slots[c.number%maxInFlight].ready = true
	mine := c.number == p.first && c.prompt && p.here != nil && !p.claimed && !p.owed && !p.gone
	switch {
	case mine:
		p.claimed = true
	case c.number == p.first:
		p.wakeWriterLocked()
	}
	p.mu.Unlock()
	if mine {
		p.here()
	}
}

// The method only reports whether the latest call is the sole call in flight and no further
// input is buffered. It must be called by the reader.
func (p *pipeline) only() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.drained && p.next-p.first == 1
}

// wakeWriterLocked ensures that a writer handles the head, which is ready. If a goroutine has
// claimed the pipeline, nothing is needed: it checks the head again before releasing its claim.
func (p *pipeline) wakeWriterLocked() {
	switch {
	case p.claimed:
	case p.prompt != nil && !p.owed && !p.gone && p.slots[p.first%maxInFlight].call.prompt:
		p.claimed = true
		p.prompt()
	default:
		signal(p.work)
	}
}

// claim makes the connection's goroutine the writer, if there is work and no other writer.
// Shared flushers do not call it: wakeWriterLocked claims the pipeline for them.
func (p *pipeline) claim() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.claimed || p.gone || !p.owed && !p.headReadyLocked() {
		return false
	}
	p.claimed, p.owed = true, false
	return true
}

// headReadyLocked reports whether there is a head and it can be worked on.
func (p *pipeline) headReadyLocked() bool {
	return p.next != p.first && p.slots[p.first%maxInFlight].ready
}

// yield releases the writer's claim on the pipeline, or returns false if the writer has more
// calls to answer. With promptOnly it considers only calls that have call.prompt set. The
// second parameter says whether unwritten bytes remain.
func (p *pipeline) yield(promptOnly, owed bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	ready := p.headReadyLocked()
	if ready && !p.gone && !owed && (!promptOnly || p.slots[p.first%maxInFlight].call.prompt) {
		return false
	}
	p.claimed, p.owed = false, owed
	if promptOnly && (ready || owed || p.gone || p.ended) {
		signal(p.work)
	}
	return true
}

// poll marks c, the head, as being in a long poll, which lasts until p.wake is called or the
// connection ends.
func (p *pipeline) poll(c *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.polling = c
	if p.ended {
		p.wakeLocked()
	}
}

// polls reports whether the head is in a long poll.
func (p *pipeline) polls() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.polling != nil
}

// wake marks the call that is in a long poll as ready. Any goroutine may call it.
func (p *pipeline) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wakeLocked()
}

func (p *pipeline) wakeLocked() {
	if c := p.polling; c != nil {
		p.polling = nil
		p.slots[c.number%maxInFlight].ready = true
		p.wakeWriterLocked()
	}
}

// take returns the head if it is ready, and otherwise nil. With promptOnly the head must also
// have call.prompt set. A call must become ready again before it is returned again. The caller
// must have claimed the pipeline.
func (p *pipeline) take(promptOnly bool) *call {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.slots[p.first%maxInFlight]
	if p.gone || p.next == p.first || !s.ready || promptOnly && !s.call.prompt {
		return nil
	}
	s.ready = false
	return s.call
}

// pop drops the head, which has been answered.
func (p *pipeline) pop() {
	p.mu.Lock()
	s := &p.slots[p.first%maxInFlight]
	p.held -= len(s.call.frame.B)
	*s = slot{}
	p.first++
	p.mu.Unlock()
	signal(p.room)
}

// wait blocks until pipeline.claim may succeed. It returns false when there is nothing left to
// do: the connection was aborted, or it has ended and all calls are answered.
func (p *pipeline) wait() bool {
	p.mu.Lock()
	over := !p.claimed && (p.gone || p.ended && p.next == p.first && !p.owed)
	p.mu.Unlock()
	if over {
		return false
	}
	<-p.work
	return true
}

// end stops accepting calls. The writer answers the remaining ones and exits.
func (p *pipeline) end() {
	p.mu.Lock()
	p.overLocked()
	p.ended = true
	p.wakeLocked()
	p.mu.Unlock()
	signal(p.work)
	signal(p.room)
}

// abandon drops all calls; the results of those in progress are discarded.
func (p *pipeline) abandon() {
	p.mu.Lock()
	p.overLocked()
	p.gone = true
	p.mu.Unlock()
	signal(p.work)
	signal(p.room)
}

func (p *pipeline) overLocked() {
	if !p.ended && !p.gone {
		close(p.over)
	}
}

// stopped reports whether the pipeline has stopped accepting calls.
func (p *pipeline) stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gone || p.ended
}

// heldBytes returns the size of the calls in flight.
func (p *pipeline) heldBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}

// idle reports whether no call is in flight.
func (p *pipeline) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next == p.first
}

// signal wakes the current or next receiver on ch.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
