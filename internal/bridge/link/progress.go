package link

import (
	"math"
	"sync"
	"sync/atomic"
)

// Unlimited is the Session.Limit of a session with no message limit.
const Unlimited = math.MaxUint64

// progress counts a session's publishes and their outcomes, to detect when it is
// finished. It is safe for concurrent use.
type progress struct {
	mu      sync.Mutex
	changed sync.Cond
	sent    uint64 // messages published
	settled uint64 // publishes acked or nacked
	moved   uint64 // publishes acked
	limit   uint64 // maximum number of messages to publish
	stopped bool
	over    bool
	refused bool // a nack arrived since the last call of pause

	total *atomic.Uint64 // messages moved, including by earlier sessions
}

func newProgress(limit uint64, total *atomic.Uint64) *progress {
	p := &progress{limit: limit, total: total}
	p.changed.L = &p.mu
	return p
}

// take counts a publish, or reports false if the limit is reached or the session is over.
func (p *progress) take() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over || p.sent >= p.limit {
		return false
	}
	p.sent++
	return true
}

// wait blocks until another publish is allowed. It returns false if the session is over.
func (p *progress) wait() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.over && p.sent >= p.limit {
		p.changed.Wait()
	}
	return !p.over
}

// awaitSettled blocks until every publish has an outcome. It returns false if the session is over.
func (p *progress) awaitSettled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.over && p.settled < p.sent {
		p.changed.Wait()
	}
	return !p.over
}

// settle counts acks (moved) and nacks (refused). Nacked messages return to the source.
// It reports whether the session is now finished.
func (p *progress) settle(moved, refused uint64) (last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.settled += moved + refused
	p.moved += moved
	p.total.Add(moved)
	p.changed.Broadcast()
	if refused > 0 {
		p.refused = true
		if p.limit != Unlimited && !p.stopped {
			p.limit += refused
		}
	}
	return p.look()
}

// stop forbids further publishes and reports whether the session is now finished.
func (p *progress) stop() (last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limit, p.stopped = p.sent, true
	return p.look()
}

// look reports whether the session has just finished. It returns true only once.
func (p *progress) look() (last bool) {
	if p.over || p.settled != p.sent || p.sent != p.limit {
		return false
	}
	p.over = true
	p.changed.Broadcast()
	return true
}

// fail ends the session early.
func (p *progress) fail() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over = true
	p.changed.Broadcast()
}

// complete reports whether the session reached its limit, and how many messages it
// moved.
func (p *progress) complete() (bool, uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.stopped && p.sent == p.limit && p.settled == p.sent, p.moved
}

// pause reports whether a message was nacked since the previous call.
func (p *progress) pause() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	refused := p.refused
	p.refused = false
	return refused
}

// tally computes how many publishes a single or cumulative confirm newly covers.
type tally struct {
	confirmedTo uint64              // all publishes up to this number are confirmed
	above       map[uint64]struct{} // confirmed publishes with higher numbers
}

func (t *tally) answer(number uint64, multiple bool) (n uint64) {
	switch {
	case number <= t.confirmedTo:
		return 0
	case multiple:
		n = number - t.confirmedTo
		for a := range t.above {
			if a <= number {
				delete(t.above, a)
				n--
			}
		}
		t.confirmedTo = number
	case number == t.confirmedTo+1:
		t.confirmedTo, n = number, 1
	default:
		if _, again := t.above[number]; again {
			return 0
		}
		if t.above == nil {
			t.above = map[uint64]struct{}{}
		}
		t.above[number] = struct{}{}
		return 1
	}
	for {
		if _, is := t.above[t.confirmedTo+1]; !is {
			return n
		}
		t.confirmedTo++
		delete(t.above, t.confirmedTo)
	}
}
