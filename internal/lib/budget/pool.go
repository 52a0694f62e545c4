package budget

import (
	"container/list"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// pool is one half of a budget.
type pool struct {
	log         *slog.Logger
	limit, used atomic.Int64
	waiting     atomic.Int32 // queue.Len() + growing.Len()
	// oversizeWaiters counts the waiters that the other pool may exclude (oversize.go).
	oversizeWaiters atomic.Int32
	other           *pool

	mu *sync.Mutex // shared with the other pool
	// growing lists the waiters that already hold pool memory, and queue lists the others. Both
	// hold *waiter, oldest first.
	growing, queue list.List
	newestNext     bool // which end of queue is admitted next
	// refusedModest is set if Overdraw has refused a modest answer since the last sweep.
	refusedModest bool

	holders  []*Account // accounts that may hold pool memory; see sweep
	sweeping bool       // a sweep is scheduled

	waits, disconnects int64
}

// waiter is a reservation that is waiting to grow. w.has is its current size and w.wants the
// additional bytes that it needs.
type waiter struct {
	account    *Account
	has, wants int64
	oversize   bool // when the wait began, the account would have exceeded the pool's limit
	since      time.Time
	result     chan error

	in *list.List // nil once the wait has ended
	at *list.Element
}

// pinned returns the bytes of the pool that stay reserved for as long as w waits.
func (w *waiter) pinned() int64 { return min(w.has, pooled(w.account.held.Load())) }

// take reserves n bytes if they fit and no waiter would be overtaken.
func (p *pool) take(n int64) bool {
	for p.waiting.Load() == 0 {
		used := p.used.Load()
		if used+n > p.limit.Load() {
			break
		}
		if p.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
	return false
}

// spare returns the bytes that one client may take for optional use.
func (p *pool) spare() int { return int(max(p.limit.Load()-p.used.Load(), 0) / offerDivisor) }

// await blocks until the pool has granted the account the additional bytes in wants.
func (p *pool) await(a *Account, has, wants int64) error {
	w := &waiter{account: a, has: has, wants: wants, since: time.Now(), result: make(chan error, 1), in: &p.queue}
	if pooled(has) > 0 {
		w.in = &p.growing
	}
	w.oversize = w.total() > p.limit.Load()
	if w.oversize {
		p.oversizeWaiters.Add(1)
	}
	p.mu.Lock()
	w.at = w.in.PushBack(w)
	a.waiters = append(a.waiters, w)
	a.waits.Add(1)
	p.waiting.Add(1)
	p.admitLocked(a)
	if w.in != nil {
		p.waits++
	}
	p.mu.Unlock()
	var checks <-chan time.Time
	if a.gone != nil {
		checks = time.Tick(goneInterval)
	}
	for {
		select {
		case err := <-w.result:
			if limit := p.limit.Load(); err == nil && has+wants > limit && wants > limit/passingDivisor {
				// Return garbage to the OS first: an earlier reservation this large may have
				// left as many bytes uncollected, and the process may not have memory for both.
				debug.FreeOSMemory()
			}
			return err
		case <-checks:
			if a.gone() {
				a.client.Close()
			}
		case <-a.client.cancel:
			return p.cancel(w)
		}
	}
}

// cancel ends a wait, unless it has just ended, and returns its result.
func (p *pool) cancel(w *waiter) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.in != nil {
		p.endLocked(w, ErrClosed)
		p.admitLocked(nil)
	}
	return <-w.result
}

// wake admits waiters after memory was released by an account, which may be nil.
func (p *pool) wake(a *Account) {
	if p.waiting.Load() > 0 || p.other.oversizeWaiters.Load() > 0 {
		p.mu.Lock()
		p.admitOtherLocked()
		p.admitLocked(a)
		p.mu.Unlock()
	}
}

// admitLocked admits the waiters that can proceed. The argument, which may be nil, is an
// account whose size has changed: its waiters skip the queue if they now fit its allowance.
func (p *pool) admitLocked(changed *Account) {
	if changed != nil {
		for _, w := range slices.Clone(changed.waiters) {
			if changed.held.Load()+w.wants <= Allowance {
				p.grantLocked(w)
			}
		}
	}
	for {
		w, pinned := p.nextLocked()
		if w == nil {
			return
		}
		used, limit := p.used.Load(), p.limit.Load()
		fits := used+w.wants <= limit
		large := used-w.pinned() <= limit/2 // admit a large waiter once the pool is half empty, or it might never fit
		if !fits && !large {
			if passed, largest := p.surveyLocked(); used-passed > pinned { // otherwise every holder is waiting, which is a deadlock
				p.admitModestLocked(passed, largest)
				return
			}
		}
		if w.in == &p.queue {
			p.newestNext = !p.newestNext
		}
		w.account.passed = false
		p.grantLocked(w)
	}
}

// nextLocked returns the waiter whose turn it is, and the bytes that all waiters pin. The
// largest holder comes first, so that only one reservation at a time exceeds the limit.
func (p *pool) nextLocked() (next *waiter, pinned int64) {
	rival := p.rivalLocked()
	for e := p.growing.Front(); e != nil; e = e.Next() {
		w := e.Value.(*waiter)
		pinned += w.pinned()
		if !p.excluded(w, rival) && (next == nil || w.has > next.has) {
			next = w
		}
	}
	if next == nil {
		next = p.firstInQueueLocked(rival)
	}
	return next, pinned
}

func (p *pool) grantLocked(w *waiter) {
	if w.account.Closed() {
		p.endLocked(w, ErrClosed)
		return
	}
	if w.account.add(w.wants) > 0 {
		p.watchLocked(w.account)
	}
	p.endLocked(w, nil)
}

func (p *pool) endLocked(w *waiter, err error) {
	a := w.account
	w.in.Remove(w.at)
	w.in = nil
	a.waiters = slices.DeleteFunc(a.waiters, func(other *waiter) bool { return other == w })
	a.waits.Add(-1)
	p.waiting.Add(-1)
	if w.oversize {
		p.oversizeWaiters.Add(-1)
	}
	w.result <- err
}

func (p *pool) usage() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := Usage{Limit: p.limit.Load(), Reserved: p.used.Load(), Waiting: int(p.waiting.Load()), Waits: p.waits, Disconnects: p.disconnects}
	for _, oldest := range [...]*list.Element{p.growing.Front(), p.queue.Front()} {
		if oldest != nil {
			u.LongestWait = max(u.LongestWait, time.Since(oldest.Value.(*waiter).since))
		}
	}
	return u
}
