package shard

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// Waiter is a long poll. It wakes once: when enough bytes were appended to its partitions, when
// one of them changes its leader or log start offset or is deleted, or on timeout. Create one
// per connection or session and reuse it for successive waits, from one goroutine at a time.
// Call Cancel when done, even after it has woken: until then its partitions reference it.
//
// For a remote partition the watermarks are those of its Log, the bytes are an estimate, and a change
// of leader does not wake.
type Waiter struct {
	wake  func()
	clock clock.Clock
	timer clock.Timer

	// generation counts the waits; its lowest bit is set while one is under way. It makes a
	// late timer harmless.
	generation atomic.Uint64
	deadline   atomic.Int64 // clock.Mono at which the wait times out
	need       atomic.Int64 // bytes still missing

	nodes []waitNode
}

// waitNode is a waiter's entry in the wait list of one partition. That list's lock guards the
// links.
type waitNode struct {
	w          *Waiter
	list       *waitList
	prev, next *waitNode
	linked     bool
	stable     bool
}

// waitList is the waiters of one partition.
type waitList struct {
	mu    sync.Mutex
	first *waitNode
	// n counts the waiters, so that an append without any takes no lock.
	n atomic.Int32
}

// Interest names a partition to wait for, and the watermark that its reader has seen.
type Interest struct {
	Partition *Partition
	// Seen is the watermark that the last read was limited by. If it has moved
	// since, Wait wakes at once.
	Seen record.Offset
	// Stable means that this watermark was LastStable, not HighWatermark.
	Stable bool
	// Cold, if not nil, is the ErrCold that the last read returned. The end of that load wakes too.
	Cold error
}

// NewWaiter returns a waiter that calls wake once for each Wait that is not canceled. wake runs
// on a shard's loop, on a timer or inside Wait; it must not block and must not call the
// waiter's methods.
func (n *Node) NewWaiter(wake func()) *Waiter {
	return &Waiter{wake: wake, clock: n.Clock}
}

// Wait starts waiting until the given number of bytes (at least 1) has been appended to the
// partitions, or until the timeout. The previous wait must have ended. The slice is not
// retained.
func (w *Waiter) Wait(parts []Interest, need int, timeout time.Duration) {
	w.unlink()
	w.need.Store(int64(max(need, 1)))
	w.deadline.Store(int64(w.clock.Mono() + timeout))
	generation := w.generation.Add(1) | 1
	w.generation.Store(generation)
	if timeout <= 0 {
		w.fire(generation)
		return
	}
	if cap(w.nodes) < len(parts) {
		w.nodes = make([]waitNode, len(parts))
	}
	w.nodes = w.nodes[:len(parts)]
	for i := range parts {
		p := parts[i].Partition
		w.nodes[i] = waitNode{w: w, list: &p.waiters, stable: parts[i].Stable}
		p.waiters.add(&w.nodes[i])
		// Check after linking, so that no append or deletion is missed.
		if p.watermarkSeen(parts[i].Stable) != parts[i].Seen || p.Deleted() {
			w.nodes = w.nodes[:i+1]
			w.fire(generation)
			return
		}
		if err := parts[i].Cold; err != nil && p.shard.Remote() { // the leader does not report the end of its load
			timeout = min(timeout, ResendDelay)
			w.deadline.Store(int64(w.clock.Mono() + timeout))
		} else if err != nil {
			w.fireWhenLoaded(err, generation)
		}
	}
	if w.timer == nil {
		w.timer = w.clock.AfterFunc(timeout, w.expire)
	} else {
		w.timer.Reset(timeout)
	}
}

// Cancel ends the wait without waking, and takes the waiter out of its partitions' lists. It
// reports whether there was a wait to end: false means that wake() has been or is being called,
// or that no wait was under way.
func (w *Waiter) Cancel() bool {
	generation := w.generation.Load()
	ended := generation&1 == 1 && w.generation.CompareAndSwap(generation, generation+1)
	w.unlink()
	return ended
}

// unlink removes the waiter from all wait lists. Afterwards no shard's loop references any of
// its waitNodes.
func (w *Waiter) unlink() {
	if w.timer != nil {
		w.timer.Stop()
	}
	for i := range w.nodes {
		w.nodes[i].list.remove(&w.nodes[i])
	}
	w.nodes = w.nodes[:0]
}

// fire ends the given wait and wakes, unless it has ended already.
func (w *Waiter) fire(generation uint64) {
	if generation&1 == 1 && w.generation.CompareAndSwap(generation, generation+1) {
		w.wake()
	}
}

func (w *Waiter) fireWhenLoaded(cold error, generation uint64) {
	store.WhenLoaded(cold, func() { w.fire(generation) })
}

func (w *Waiter) expire() {
	generation := w.generation.Load()
	if int64(w.clock.Mono()) >= w.deadline.Load() {
		w.fire(generation)
	}
}

func (l *waitList) add(n *waitNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n.next = l.first
	if l.first != nil {
		l.first.prev = n
	}
	l.first = n
	n.linked = true
	l.n.Add(1)
}

func (l *waitList) remove(n *waitNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unlink(n)
}

// unlink takes n out; the lock is held.
func (l *waitList) unlink(n *waitNode) {
	if !n.linked {
		return
	}
	if n.prev != nil {
		n.prev.next = n.next
	} else {
		l.first = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	}
	n.prev, n.next, n.linked = nil, nil, false
	l.n.Add(-1)
}

// notifyAppended reports newly readable bytes, in total and below the last stable offset. The
// watermarks must already be updated.
func (l *waitList) notifyAppended(bytes, stable int) {
	if l.n.Load() == 0 {
		return
	}
	l.wakeIf(func(n *waitNode) bool {
		if n.stable {
			return stable > 0 && n.w.need.Add(-int64(stable)) <= 0
		}
		return bytes > 0 && n.w.need.Add(-int64(bytes)) <= 0
	})
}

// wakeAll wakes all waiters.
func (l *waitList) wakeAll() {
	if l.n.Load() == 0 {
		return
	}
	l.wakeIf(func(*waitNode) bool { return true })
}

// wakeIf wakes the chosen waiters and unlinks finished ones. It wakes under the lock,
// which is safe because wake does not block.
func (l *waitList) wakeIf(choose func(*waitNode) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := l.first; n != nil; {
		next := n.next
		generation := n.w.generation.Load()
		if generation&1 == 0 || choose(n) {
			l.unlink(n)
			n.w.fire(generation)
		}
		n = next
	}
}
