package keylocks

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// Hold is the locks of one transaction. Its owner must call Close, and must not call its methods concurrently.
type Hold struct {
	locks *Locks
	id    uint64
	// The remaining fields are guarded by Locks.mu. local is the request in this node's table.
	local request
	// asked has the other nodes that the hold has reached, including those without a connection.
	asked []record.NodeID
	// waitsFor is the other node whose grant is awaited, or 0. proceed receives each awaited grant.
	waitsFor record.NodeID
	proceed  chan struct{}
}

// TryLock is like Lock if that needs neither a wait nor another node. Otherwise it returns nil. It does not block.
func (l *Locks) TryLock(exclusive, shared []Key) *Hold {
	if len(l.o.Others()) > 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.table.free(exclusive, true) || !l.table.free(shared, false) {
		return nil
	}
	l.table.take(exclusive, true)
	l.table.take(shared, false)
	return l.newHold(exclusive, shared)
}

// Lock blocks until it has exclusive locks at this node and all connected ones, and shared locks at this node. An
// exclusive key must occur only once in both lists, which the hold keeps.
func (l *Locks) Lock(exclusive, shared []Key) *Hold {
	others := l.o.Others()
	l.mu.Lock()
	h := l.newHold(exclusive, shared)
	h.proceed = make(chan struct{}, 1)
	l.mu.Unlock()
	self, _ := slices.BinarySearch(others, l.o.Node)
	for _, node := range others[:self] {
		h.lockAt(node)
	}
	l.mu.Lock()
	h.local.granted = h.resume
	l.table.enqueue(&h.local)
	l.mu.Unlock()
	clock.Receive(l.o.Clock, h.proceed)
	for _, node := range others[self:] {
		h.lockAt(node)
	}
	return h
}

func (l *Locks) newHold(exclusive, shared []Key) *Hold {
	l.lastID++
	h := &Hold{locks: l, id: l.lastID, local: request{exclusive: exclusive, shared: shared}}
	l.holds[h.id] = h
	l.noteUse(1)
	l.exclusiveUse.running++
	return h
}

// lockAt returns when another node has granted the exclusive keys, or has no connection.
func (h *Hold) lockAt(node record.NodeID) {
	l := h.locks
	l.mu.Lock()
	h.asked, l.exchanged = append(h.asked, node), true
	if !l.closed && l.send(node, lockMessage(h.id, h.local.exclusive)) {
		h.waitsFor = node
	} else {
		h.resume()
	}
	l.unlock()
	clock.Receive(l.o.Clock, h.proceed)
}

func (h *Hold) resume() {
	h.waitsFor = 0
	h.proceed <- struct{}{}
}

// Keep releases the exclusive keys but for the last n. It does not block.
func (h *Hold) Keep(n int) {
	h.locks.mu.Lock()
	defer h.locks.unlock()
	h.keep(n)
}

func (h *Hold) keep(n int) {
	if n >= len(h.local.exclusive) {
		return
	}
	h.locks.table.shorten(&h.local, n)
	for _, node := range h.asked {
		h.locks.send(node, releaseMessage(h.id, n))
	}
}

// Close releases the remaining keys. It does not block, and may be repeated.
func (h *Hold) Close() {
	l := h.locks
	now := l.o.Clock.Mono()
	l.mu.Lock()
	defer l.unlock()
	if l.holds[h.id] != h {
		return
	}
	h.keep(0)
	l.table.release(h.local.shared)
	delete(l.holds, h.id)
	l.anyUse.end(1, now)
	l.exclusiveUse.end(1, now)
}
