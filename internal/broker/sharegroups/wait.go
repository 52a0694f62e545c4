package sharegroups

import (
	"container/list"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// waitList is the fetches that wait for one share, the oldest first.
type waitList struct {
	mu     sync.Mutex
	places list.List // of *place
	// woken is the one whose turn it is. No other is woken until it has tried and left.
	woken *place
}

// place is a fetch in the list of one share.
type place struct {
	handle  *handle
	element *list.Element
	wake    func()
}

func (l *waitList) empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.places.Len() == 0
}

func (l *waitList) wakeFirst() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if first := l.places.Front(); first != nil && l.woken == nil {
		l.woken = first.Value.(*place)
		l.woken.wake()
	}
}

func (l *waitList) add(p *place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.element = l.places.PushBack(p)
}

func (l *waitList) remove(p *place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.places.Remove(p.element); l.woken == p {
		l.woken = nil
	}
}

// forever is how long a share waits for an append.
const forever = 100 * 365 * 24 * time.Hour

// offer wakes a waiting fetch if there is something for it, or sees to it that the next
// append does. It is called after everything else that can give one work. c.mu is held.
func (h *handle) offer() {
	h.appends.Cancel()
	switch {
	case h.share == nil:
		h.waiting.wakeFirst()
	case !h.waiting.empty() && h.room() > 0:
		limit := h.rules.limit(h.part)
		for range h.free(limit) {
			h.waiting.wakeFirst()
			return
		}
		h.appends.Wait([]shard.Interest{{Partition: h.part, Seen: limit, Stable: h.rules.committed}}, 1, forever)
	}
}

// Wait has wake called when another Exchange may acquire something, after one that has
// not. wake may be called more than once, from any goroutine or before Wait returns, and
// must not block. The wait ends with the next Exchange or with Release; one of them must
// follow soon after wake, since the members behind this one are woken only then.
func (r *Request) Wait(wake func()) {
	for i := range r.Parts {
		if p := &r.Parts[i]; p.Fetch && p.Err == nil {
			at := &place{handle: p.handle, wake: wake}
			r.places = append(r.places, at)
			at.update((*waitList).add)
		}
	}
}

// endWait leaves all lists, and passes on the turn.
func (r *Request) endWait() {
	for _, at := range r.places {
		at.update((*waitList).remove)
	}
	r.places = r.places[:0]
}

// update enters or leaves a list.
func (p *place) update(change func(*waitList, *place)) {
	h := p.handle
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	change(&h.waiting, p)
	h.offer()
}
