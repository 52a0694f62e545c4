package listen

import "sync"

// Answerers write responses for many connections. One commit completes many requests,
// and waking each connection's writer would cost more than the writes.
//
// All methods may be called from any goroutine.
type Answerers struct {
	all  []Answerer
	mu   sync.Mutex
	next int // of all, for the next connection
}

// NewAnswerers returns n of them.
func NewAnswerers(n int) *Answerers { return &Answerers{all: make([]Answerer, max(1, n))} }

// Assign returns the answerer of a new connection.
func (a *Answerers) Assign() *Answerer {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.next++
	return &a.all[a.next%len(a.all)]
}

// Answerer is a response-writing goroutine that runs only while it has work.
type Answerer struct {
	mu      sync.Mutex
	waiting []Answering
	spare   []Answering
	running bool
}

// Answering is a connection that may have something to write.
type Answering interface {
	// Answer writes what is ready, without waiting for the client.
	Answer()
}

// Add schedules a call of c.Answer. It does not block.
func (a *Answerer) Add(c Answering) {
	a.mu.Lock()
	a.waiting = append(a.waiting, c)
	start := !a.running
	a.running = true
	a.mu.Unlock()
	if start {
		go a.run()
	}
}

func (a *Answerer) run() {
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
			c.Answer()
		}
		a.spare = waiting[:0]
	}
}
