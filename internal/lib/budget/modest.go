package budget

import (
	"container/list"
	"time"
)

// A client is modest while it holds at most 1/modestDivisor of a pool. Modest clients pass the
// queue and may exceed the limit, so that neither a very large message nor a crowd of stalled
// clients holds up ordinary requests. Two bounds apply:
//
//	bytes of the clients that passed ≤ limit/passingDivisor
//	used − the largest holder        ≤ limit + limit/passingDivisor
//
// The first leaves the queue its turn, since any reservation is admitted to a half-empty pool.
// The second bounds the clients that passed and then outgrew that size.

// modest reports whether an account that holds the given bytes is modest.
func (p *pool) modest(held int64) bool { return held <= p.limit.Load()/modestDivisor }

// total returns the bytes that the account will hold once w is admitted.
func (w *waiter) total() int64 { return w.account.held.Load() + w.wants }

// surveyLocked returns the pool bytes held by the clients that bypassed the wait queue and are
// not waiting now, and the pool bytes held by the largest client.
func (p *pool) surveyLocked() (passed, largest int64) {
	for _, a := range p.holders {
		held := a.held.Load()
		largest = max(largest, pooled(held))
		a.passed = a.passed && pooled(held) > 0 && p.modest(held)
		if a.passed && len(a.waiters) == 0 {
			passed += pooled(held)
		}
	}
	return passed, largest
}

// eachModestLocked visits the modest waiters.
func (p *pool) eachModestLocked(visit func(*waiter)) {
	for _, waiters := range [...]*list.List{&p.growing, &p.queue} {
		for e := waiters.Front(); e != nil; e = e.Next() {
			if w := e.Value.(*waiter); p.modest(w.total()) {
				visit(w)
			}
		}
	}
}

// admitModestLocked lets modest waiters pass the queue: the newest first, so that a backlog does
// not delay a newcomer, and then the smallest. Its arguments are the results of surveyLocked.
func (p *pool) admitModestLocked(passed, largest int64) {
	limit := p.limit.Load()
	room := limit / passingDivisor
	admitFirst := func(before func(a, b *waiter) bool) (next *waiter, admitted bool) {
		p.eachModestLocked(func(w *waiter) {
			if next == nil || before(w, next) {
				next = w
			}
		})
		if next == nil || passed+pooled(next.total()) > room || p.used.Load()-largest+next.wants > limit+room {
			return next, false
		}
		passed += pooled(next.total())
		next.account.passed = true
		p.grantLocked(next)
		return next, true
	}
	newest, admitted := admitFirst(func(a, b *waiter) bool { return !a.since.Before(b.since) })
	if newest == nil || !admitted && time.Since(newest.since) >= modestWait {
		return // smaller waiters must not take the memory being freed for the newest
	}
	for admitted = true; admitted; {
		_, admitted = admitFirst(func(a, b *waiter) bool { return a.total() <= b.total() })
	}
}

// overdrawModest reports whether an answer of n more bytes may be kept although the pool is
// beyond Overdraw's bound. That exception is only for accounts that are still modest with those
// bytes.
func (p *pool) overdrawModest(a *Account, n int64) bool {
	if !p.modest(a.held.Load() + n) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, largest := p.surveyLocked()
	limit := p.limit.Load()
	ok := p.used.Load()-largest+n <= overdrawFactor*limit+limit/passingDivisor
	p.refusedModest = p.refusedModest || !ok
	return ok
}

// modestHeldUpLocked reports whether a modest client has waited for at least modestWait, or
// Overdraw has refused a modest client's answer since the last call.
func (p *pool) modestHeldUpLocked() bool {
	heldUp, now := p.refusedModest, time.Now()
	p.refusedModest = false
	p.eachModestLocked(func(w *waiter) { heldUp = heldUp || now.Sub(w.since) >= modestWait })
	return heldUp
}
