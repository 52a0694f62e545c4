package replica

import (
	"slices"
	"sync"
)

// backlog keeps the WAL's queue short (ADR 15). The WAL writes in order, so a small entry waits for all
// the bytes before it. Large entries are therefore proposed only while the WAL has less than two
// flushes to do: one in progress, and one that keeps the disk busy after it. Until then their proposals
// stay in the groups' queues, where small ones can overtake them. The waiting groups take turns, an
// entry each. It is safe for concurrent use.
type backlog struct {
	mu      sync.Mutex
	all     unwritten
	own     int // the bytes of all that this node appended as a leader
	waiting []waiter
	granted bool // a group has been given its turn, and has not ended it
}

// unwritten counts large appends that are not durable yet.
type unwritten struct{ appends, bytes int }

// waiter is a group that wants to propose an entry of some bytes.
type waiter struct {
	g     *Group
	bytes int
}

// hasRoom reports whether an entry may be proposed, given the size of a flush; b.mu is held.
//
// The entries of other leaders count too, but cannot be held back. So this node may always have one
// entry, and a quarter of the bytes. A larger share would let three nodes raise each other's backlog.
func (b *backlog) hasRoom(bytes, step int) bool {
	return b.all.appends < 2 || b.all.bytes+bytes/2 <= 2*step || b.own <= b.all.bytes/4
}

// admit reports whether the group may propose a large entry now. If not, the group gets a turn later.
func (g *Group) admit(bytes int) bool {
	if g.hasTurn {
		g.hasTurn = false
		return true
	}
	if g.host.Stalled() >= slowDiskTicks*tickInterval/2 {
		return true // a loop notices a hung disk only by its own writes
	}
	b := &g.host.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 && !b.granted && b.hasRoom(bytes, g.host.stepBytes()) {
		return true
	}
	if !g.awaitsTurn {
		g.awaitsTurn = true
		b.waiting = append(b.waiting, waiter{g, bytes})
	}
	return false
}

// stepBytes returns the size of one flush.
func (h *Host) stepBytes() int { return min(h.store.StepBytes(), stepEntries*h.tune.entryBytes) }

// appended counts a large append.
func (b *backlog) appended(w *write, bytes int, own bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w.large.appends, w.large.bytes = w.large.appends+1, w.large.bytes+bytes
	b.all.appends, b.all.bytes = b.all.appends+1, b.all.bytes+bytes
	if own {
		w.own, b.own = w.own+bytes, b.own+bytes
	}
}

// written ends the count of a write's large appends.
func (h *Host) written(w *write) {
	if w.large.appends == 0 {
		return
	}
	b := &h.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all.appends, b.all.bytes, b.own = b.all.appends-w.large.appends, b.all.bytes-w.large.bytes, b.own-w.own
	w.large, w.own = unwritten{}, 0
	h.grantTurn()
}

// grantTurn gives the first waiting group its turn, if there is room; the backlog's mu is held.
func (h *Host) grantTurn() {
	b := &h.backlog
	if b.granted || len(b.waiting) == 0 || !b.hasRoom(b.waiting[0].bytes, h.stepBytes()) {
		return
	}
	g := b.waiting[0].g
	b.waiting = slices.Delete(b.waiting, 0, 1)
	b.granted = g.loop.call(g, g.onTurn)
}

// takeTurn lets the group propose one large entry, if it still can, and passes the turn on.
func (g *Group) takeTurn() {
	g.awaitsTurn = false
	if !g.loop.stopped && g.isReady {
		g.hasTurn = true
		g.advance()
		g.hasTurn = false
	}
	b := &g.host.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	b.granted = false
	g.host.grantTurn()
}
