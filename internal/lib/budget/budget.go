package budget

import (
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

// ErrClosed ends a wait for memory because its client was closed or cancelled.
var ErrClosed = errors.New("the client disconnected while waiting for memory")

// Budget is the memory for all requests and answers of a server. It is safe for concurrent
// use, and needs no closing.
type Budget struct {
	requests, answers pool
	mu                sync.Mutex // the lock of both pools
}

// New returns a budget of limit bytes, half for requests and half for answers. It logs the
// clients that it disconnects.
func New(limit int64, log *slog.Logger) *Budget {
	b := new(Budget)
	b.requests.log, b.answers.log = log.With("holding", "a request"), log.With("holding", "an answer")
	b.requests.mu, b.answers.mu = &b.mu, &b.mu
	b.requests.other, b.answers.other = &b.answers, &b.requests
	b.SetLimit(limit)
	return b
}

// LimitFor returns the budget, in bytes, for a process with the given memory limit in bytes. If
// memory is 0 (unknown), it returns DefaultLimit.
func LimitFor(memory uint64) int64 {
	if memory == 0 {
		return DefaultLimit
	}
	return int64(min(max(memory/memoryDivisor, minLimit), maxLimit))
}

// SetLimit changes the limit, in bytes. Existing reservations stay valid.
func (b *Budget) SetLimit(limit int64) {
	for _, p := range [...]*pool{&b.requests, &b.answers} {
		p.limit.Store(limit / 2)
		p.wake(nil)
	}
}

// Limit returns the limit in bytes.
func (b *Budget) Limit() int64 { return b.requests.limit.Load() + b.answers.limit.Load() }

// BeforeCopy returns garbage to the operating system if a message of the given size in bytes exceeds the budget. Such
// a message is copied faster than the collector frees its earlier copies. BeforeCopy blocks, so a shard's loop must not
// call it. A nil Budget does nothing.
func (b *Budget) BeforeCopy(size int) {
	if b != nil && int64(size) > b.Limit() {
		debug.FreeOSMemory()
	}
}

// AnswersOverdrawn reports whether answers hold more memory than the pool would have granted
// through Await. Callers that reserve memory for an answer only after it has arrived must then
// stop requesting answers.
func (b *Budget) AnswersOverdrawn() bool {
	p := &b.answers
	limit := p.limit.Load()
	bound := limit + limit/passingDivisor
	if p.used.Load() <= bound {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, largest := p.surveyLocked()
	return p.used.Load()-largest > bound
}

// Usage describes one half of a budget.
type Usage struct {
	// Limit and Reserved are bytes. Reserved may exceed Limit.
	Limit, Reserved int64
	// Waiting is the number of reservations that wait, and LongestWait the age of the oldest.
	Waiting     int
	LongestWait time.Duration
	// Waits counts the reservations that had to wait, and Disconnects the stalled clients
	// that were disconnected.
	Waits, Disconnects int64
}

// Usage returns the current state of both halves.
func (b *Budget) Usage() (requests, answers Usage) { return b.requests.usage(), b.answers.usage() }

// Client is one user of a budget: a connection, an HTTP request or a job.
type Client struct {
	Requests, Answers Account

	name       string
	cancel     <-chan struct{}
	disconnect func()
	nested     bool
}

// Nest marks a client that works on behalf of another client, which has already reserved
// memory. A nested client's reservations count against the pool but never wait, since the two
// clients would deadlock. Call it before the first reservation.
func (c *Client) Nest() { c.nested = true }

// Open returns a client, which the caller must close. name identifies the client in the log.
// Closing the channel cancel, which may be nil, ends the client's waits. The function
// disconnect is called on a new goroutine if the client stalls, and must make the caller drop
// the client's memory.
func (b *Budget) Open(name string, cancel <-chan struct{}, disconnect func()) *Client {
	c := &Client{name: name, cancel: cancel, disconnect: disconnect}
	c.Requests.client, c.Requests.pool = c, &b.requests
	c.Answers.client, c.Answers.pool = c, &b.answers
	return c
}

// Close releases all reservations of the client and ends its waits. Afterwards the reservations
// cannot grow, and releasing them has no effect. Any goroutine may call Close, more than once.
func (c *Client) Close() {
	c.Requests.close()
	c.Answers.close()
}

// Cost returns the bytes to reserve for n bytes that will exist in the given number of
// copies. Copies of the first Allowance bytes are not counted, so that small requests stay
// within the allowance.
func Cost(n, copies int) int { return n + (copies-1)*max(n-Allowance, 0) }
