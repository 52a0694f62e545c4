package listen

import "sync"

// Flushers write responses for many connections. One commit completes many requests,
// and waking each connection's writer would cost more than the writes.
//
// All methods may be called from any goroutine.
type Flushers struct {
	all  []Flusher
	mu   sync.Mutex
	next int // index in a.all for the next connection
}

// NewFlushers returns a pool of n flushers.
func NewFlushers(n int) *Flushers { return &Flushers{all: make([]Flusher, max(1, n))} }

// Assign returns the flusher of a new connection.
func (a *Flushers) Assign() *Flusher {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next++
	return &a.all[a.next%len(a.all)]
}

// Flusher is a response-writing goroutine that runs only while it has work.
type Flusher struct {
	mu      sync.Mutex
	waiting []Flushable
	spare   []Flushable
	running bool
}

// Flushable is a connection that may have something to write.
type Flushable interface {
	// Flush writes what is ready, without waiting for the client.
	Flush()
}

// Add schedules a call of c.Flush. It does not block.
func (a *Flusher) Add(c Flushable) {
	a.mu.Lock()
	a.waiting = append(a.waiting, c)
	start := !a.running
	a.running = true
	a.mu.Unlock()
	if start {
		go a.run()
	}
}

func (a *Flusher) run() {
	for {
		a.mu.Lock()
		waiting := a.waiting
		if len(waiting) == 0 {
			a.running = false
			a.mu.Unlock()
			return
		}
		a.waiting = a.spare
		a.mu.Unlock()
		for i, c := range waiting {
			waiting[i] = nil
			c.Flush()
		}
		a.spare = waiting[:0]
	}
}
