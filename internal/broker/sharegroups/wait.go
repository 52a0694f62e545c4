package sharegroups

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/store"
)

// waitList holds the fetches that wait for one share, the oldest first.
type waitList struct {
	mu     sync.Mutex
	places list.List // of *place
	// woken is the fetch that was woken last. No other is woken until it has retried and left
	// the list.
	woken *place
}

// place is a fetch's entry in the wait list of one share.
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
	l.places.Remove(p.element)
	if l.woken == p {
		l.woken = nil
	}
}

// forever stands for no timeout.
const forever = 100 * 365 * 24 * time.Hour

// offer wakes a waiting fetch if records are available, or arranges for the next append to do
// so. It is called after every event, other than an append, that can make records available.
// c.mu is held.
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

// Wait is called after an Exchange that acquired no records. It arranges for wake() to be
// called when another Exchange may acquire some. wake() may be called more than once, from any
// goroutine or before Wait returns, and must not block. The wait ends with the next Exchange or
// with Release; one of them must follow soon after wake(), since the next waiting member is
// woken only then.
func (r *Request) Wait(wake func()) {
	for i := range r.Parts {
		switch p := &r.Parts[i]; {
		case !p.Fetch || p.Err != nil:
		case p.cold != nil: // the wait list would wake at once, because records are available
			r.awaitLoad(p.cold, wake)
		default:
			at := &place{handle: p.handle, wake: wake}
			r.places = append(r.places, at)
			at.update((*waitList).add)
		}
	}
}

// awaitLoad calls wake when a load has ended, unless the wait has ended before.
func (r *Request) awaitLoad(cold error, wake func()) {
	if r.awaitsLoads == nil {
		r.awaitsLoads = new(atomic.Bool)
		r.awaitsLoads.Store(true)
	}
	waiting := r.awaitsLoads
	store.WhenLoaded(cold, func() {
		if waiting.Swap(false) {
			wake()
		}
	})
}

// endWait leaves all wait lists, which lets the next fetch be woken.
func (r *Request) endWait() {
	if r.awaitsLoads != nil {
		r.awaitsLoads.Store(false)
		r.awaitsLoads = nil
	}
	for _, at := range r.places {
		at.update((*waitList).remove)
	}
	r.places = r.places[:0]
}

// update adds the entry to its wait list or removes it, and then calls offer.
func (p *place) update(change func(*waitList, *place)) {
	h := p.handle
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	change(&h.waiting, p)
	h.offer()
}
