package redisgroups

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// waitList holds the consumers that wait for a group's next entries. An append wakes
// only the first.
type waitList struct {
	// first is the waiter that an append wakes. The shard's loop reads it
	// without a lock.
	first atomicptr.Pointer[Place]

	mu     sync.Mutex
	last   *Place
	waiter *shard.Waiter
	part   *shard.Partition
}

// Place is a consumer's place in a group's wait list.
type Place struct {
	group      *Group
	wake       func()
	prev, next *Place
}

func (l *waitList) init(n *shard.Node, p *shard.Partition) {
	l.part = p
	l.waiter = n.NewWaiter(func() {
		if f := atomicptr.Load(&l.first); f != nil {
			f.wake()
		}
	})
}

// Wait puts a consumer at the end of the wait list, after Deliver has found nothing. wake is
// called, on any goroutine, when entries may be available; the consumer then tries again, and
// calls Leave or Stay. wake must not block.
func (g *Group) Wait(wake func()) *Place {
	p := &Place{group: g, wake: wake}
	l := &g.waiters
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		atomicptr.Store(&l.first, p)
		l.arm(g)
	} else {
		l.last.next, p.prev = p, l.last
	}
	l.last = p
	if atomicptr.Load(&g.position) == nil { // the group was deleted before the consumer joined the list
		wake()
	}
	return p
}

// Stay keeps the place of a consumer that was woken and has found nothing.
func (p *Place) Stay() {
	l := &p.group.waiters
	l.mu.Lock()
	defer l.mu.Unlock()
	if atomicptr.Load(&l.first) == p {
		l.arm(p.group)
	}
}

// Leave gives up the place. The next waiter is woken if entries are left.
func (p *Place) Leave() {
	l := &p.group.waiters
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.next != nil {
		p.next.prev = p.prev
	} else {
		l.last = p.prev
	}
	if p.prev != nil {
		p.prev.next = p.next
		return
	}
	atomicptr.Store(&l.first, p.next)
	l.arm(p.group)
}

// arm arranges for the first waiter to be woken when the stream has undelivered entries, at
// once if it already has some. l.mu is held.
func (l *waitList) arm(g *Group) {
	l.waiter.Cancel()
	if atomicptr.Load(&l.first) == nil {
		return
	}
	if atomicptr.Load(&g.position) == nil {
		atomicptr.Load(&l.first).wake()
		return
	}
	l.waiter.Wait([]shard.Interest{{Partition: l.part, Seen: record.Offset(g.drained.Load()), Stable: true}}, 1, forever)
}

// forever stands for no timeout.
const forever = 100 * 365 * 24 * time.Hour

// wakeAll wakes all waiters, so that they recheck the group.
func (l *waitList) wakeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := atomicptr.Load(&l.first); p != nil; p = p.next {
		p.wake()
	}
}
