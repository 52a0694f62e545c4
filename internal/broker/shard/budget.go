package shard

import (
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// budget is the node's back-pressure: it counts the bytes of appends in flight in all
// shards. Connections check it before each read and are notified when they may resume.
// A connection that does not check is refused at the hard limit.
type budget struct {
	clock clock.Clock
	// debt returns how far the node is behind with rewriting its files or uploading them, where 1
	// is the limit.
	debt func() float64
	// When the bytes in flight reach b.pause, connections stop reading. When they reach
	// b.limit, appends are refused.
	pause, limit int64

	used atomic.Int64

	// waiting is len(mu.resume). b.draining is set once b.drained has been called.
	waiting  atomic.Int32
	draining atomic.Bool
	mu       struct {
		sync.Mutex
		resume []func()
		timer  clock.Timer
		armed  bool
		empty  chan struct{} // the channel that b.drained returns
		closed bool
	}
}

func newBudget(limit int64, c clock.Clock, debt func() float64) *budget {
	return &budget{clock: c, debt: debt, pause: limit / pauseDivisor, limit: limit}
}

// acquire charges n bytes, and returns false if the limit was already reached. The append that
// crosses the limit may be of any size, so that a large one need not wait for an empty budget.
func (b *budget) acquire(n int) bool {
	if before := b.used.Add(int64(n)) - int64(n); before >= b.limit {
		b.release(n)
		return false
	}
	return true
}

// release returns n bytes.
func (b *budget) release(n int) {
	used := b.used.Add(-int64(n))
	if b.waiting.Load() > 0 && 2*used <= b.threshold() {
		b.wake()
	}
	if used == 0 && b.draining.Load() {
		b.drained()
	}
}

// threshold returns how many bytes may be in flight before connections pause. It falls as the
// node's debt nears its limit and is negative from that limit on, so that producers cannot
// write faster than the node can rewrite or upload its files.
func (b *budget) threshold() int64 {
	switch debt := b.debt(); {
	case debt >= 1:
		return -1
	case debt > debtThreshold:
		return int64(float64(b.pause) * (1 - debt) / (1 - debtThreshold))
	}
	return b.pause
}

// pauses reports whether connections must stop reading.
func (b *budget) pauses() bool { return b.used.Load() > b.threshold() }

// exempts reports whether a connection with so few bytes in flight may keep reading although others
// pause. It has not caused the backlog, and would wait for half of it after each request. A debt pauses
// all connections, and so does a backlog that may soon not fit into one shard.
func (b *budget) exempts(inFlight int) bool {
	return inFlight <= exemptBytes && b.threshold() == b.pause && b.used.Load() < b.pause+b.pause/2
}

// accepting reports whether a connection may keep reading. If it may not, resume() will be
// called once, when it may continue.
func (b *budget) accepting(resume func()) bool {
	if !b.pauses() {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting.Add(1)
	if !b.pauses() { // recheck: a concurrent release saw no waiter
		b.waiting.Add(-1)
		return true
	}
	b.mu.resume = append(b.mu.resume, resume)
	b.arm()
	return false
}

// arm schedules a recheck, since a falling debt sends no notification. The lock is
// held.
func (b *budget) arm() {
	if b.mu.armed {
		return
	}
	b.mu.armed = true
	if b.mu.timer == nil {
		b.mu.timer = b.clock.AfterFunc(pauseCheckInterval, b.check)
		return
	}
	b.mu.timer.Reset(pauseCheckInterval)
}

func (b *budget) check() {
	b.mu.Lock()
	b.mu.armed = false
	if b.pauses() {
		b.arm()
		b.mu.Unlock()
		return
	}
	b.mu.Unlock()
	b.wake()
}

// drained returns a channel that is closed once no bytes are in flight. Callers must not call
// acquire afterwards.
func (b *budget) drained() <-chan struct{} {
	b.draining.Store(true)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.empty == nil {
		b.mu.empty = make(chan struct{})
	}
	if !b.mu.closed && b.used.Load() == 0 {
		b.mu.closed = true
		close(b.mu.empty)
	}
	return b.mu.empty
}

func (b *budget) wake() {
	b.mu.Lock()
	resume := b.mu.resume
	b.mu.resume = nil
	b.waiting.Add(-int32(len(resume)))
	b.mu.Unlock()
	for _, f := range resume {
		f()
	}
}
