package listen

import (
	"sync"
	"sync/atomic"
)

// Poller reads sockets on behalf of their connections, many per goroutine. With small
// requests on many connections, waking a goroutine for each costs more than the read,
// and half of its reads would find no data.
//
// Its goroutines start with the first watched socket. It is safe for concurrent use.
type Poller struct {
	loops []*pollLoop
	next  atomic.Uint32 // index in loops, for the next socket
}

// NewPoller returns a poller with n goroutines.
func NewPoller(n int) *Poller {
	p := &Poller{loops: make([]*pollLoop, n)}
	for i := range p.loops {
		p.loops[i] = &pollLoop{watched: make(map[uint64]*Watch)}
	}
	return p
}

// Watch returns a watch on s, or nil if s is nil or polling is unsupported.
//
// handle receives the bytes read, on one goroutine at a time. It must be quick, must not block
// and must not retain b. If it returns false, the socket is handed back to its connection's
// goroutine.
//
// The argument alone is true if each recent poll had only one ready socket. The poller then
// saves no goroutine wake-ups, so the connection is better served by its own goroutine, which
// is allowed to block.
//
// returned is called when the poller hands the socket back, and must not block. That happens when handle
// returns false, or when the poller's read hits EOF or an error, which the owner's next read will see too.
func (p *Poller) Watch(s *Socket, handle func(b []byte, alone bool) bool, returned func()) *Watch {
	if s == nil || len(p.loops) == 0 {
		return nil
	}
	r := p.loops[int(p.next.Add(1))%len(p.loops)]
	w := &Watch{loop: r, socket: s, handle: handle, returned: returned}
	if !r.register(w) {
		return nil
	}
	return w
}

// Close ends the goroutines. Nothing is read any more.
func (p *Poller) Close() {
	for _, r := range p.loops {
		r.close()
	}
}

// Watch is a socket that a Poller can read. It belongs to one goroutine.
type Watch struct {
	loop     *pollLoop
	id       uint64 // within the loop
	socket   *Socket
	handle   func(b []byte, alone bool) bool
	returned func()

	mu   sync.Mutex // held while the poller reads
	lent bool       // the socket is registered with epoll
}

// Lend hands the socket to the poller, including data already pending. It reports
// whether that succeeded.
func (w *Watch) Lend() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lent = w.loop.poll.add(w.socket, w.id) == nil
	return w.lent
}

// Reclaim takes the socket back, and reports whether the poller still had it. Once it returns, the handle
// function is not running, and is not called again before the next Lend.
func (w *Watch) Reclaim() (wasLent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wasLent = w.lent
	if wasLent {
		w.deregisterLocked()
	}
	return wasLent
}

// deregisterLocked deregisters the socket, so that its data no longer wakes the poller.
func (w *Watch) deregisterLocked() {
	w.lent = false
	w.loop.poll.remove(w.socket)
}

// Close ends the watch. The socket must have been given back, reclaimed or
// closed.
func (w *Watch) Close() { w.loop.unregister(w) }

// read drains the socket, as edge-triggered polling requires. A short read means
// drained, unless the peer has closed the connection and EOF is still to be read.
func (w *Watch) read(buf []byte, ended, alone bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.lent {
		n, err := w.socket.Read(buf)
		switch {
		case n > 0 && !w.handle(buf[:n], alone), err != nil, n == 0 && ended: // EOF may follow half a TLS record
			w.deregisterLocked()
			w.returned()
		case n == 0, n < len(buf) && !ended:
			return
		}
	}
}

// pollLoop is one goroutine of a poller with the sockets that it waits for.
type pollLoop struct {
	poll  *poll
	start sync.Once

	mu      sync.Mutex
	watched map[uint64]*Watch
	last    uint64 // the last id assigned
	closed  bool

	ready   []readable // owned by the loop's goroutine
	buf     []byte
	singles int // consecutive polls with one ready socket
}

// readable is a socket that has something to read.
type readable struct {
	watch *Watch
	ended bool // the peer has closed the connection
}

// register registers a watch, starting the goroutine if needed.
func (r *pollLoop) register(w *Watch) bool {
	r.start.Do(func() {
		p, err := newPoll()
		if err != nil {
			return // without epoll, each connection reads on its own goroutine
		}
		r.poll, r.buf = p, make([]byte, pollBuffer)
		go p.run(r.markReady, r.read)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.poll == nil || r.closed {
		return false
	}
	r.last++
	w.id = r.last
	r.watched[w.id] = w
	return true
}

func (r *pollLoop) unregister(w *Watch) {
	r.mu.Lock()
	delete(r.watched, w.id)
	r.mu.Unlock()
}

func (r *pollLoop) close() {
	r.start.Do(func() {})
	r.mu.Lock()
	was := r.closed
	r.closed = true
	r.mu.Unlock()
	if r.poll != nil && !was {
		r.poll.close()
	}
}

// markReady notes a socket that has something to read.
func (r *pollLoop) markReady(id uint64, ended bool) {
	r.mu.Lock()
	w := r.watched[id]
	r.mu.Unlock()
	if w != nil {
		r.ready = append(r.ready, readable{w, ended})
	}
}

// read reads the ready sockets.
func (r *pollLoop) read() {
	switch len(r.ready) {
	case 0: // a spurious wake-up
	case 1:
		r.singles++
	default:
		r.singles = 0
	}
	for _, s := range r.ready {
		s.watch.read(r.buf, s.ended, r.singles > aloneAfter)
	}
	clear(r.ready)
	r.ready = r.ready[:0]
}
