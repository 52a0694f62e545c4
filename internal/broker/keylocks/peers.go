package keylocks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// No message is retried by a timer. The transport loses one only with its connection, and on a new connection both
// nodes repeat their requests and their grants.

// Links carries messages to other nodes; see shard.Links.
type Links interface {
	Work(to record.NodeID, session uint64, stream uint32, body []byte) bool
}

// peer is another node. Locks.mu guards it.
type peer struct {
	connected bool
	// lost is the monotonic time at which the latest connection ended, or this node started.
	lost time.Duration
	// publishing is set while Options.Absent has not finished.
	publishing bool
	// requests has the peer's requests in this node's table, by id.
	requests map[uint64]*request
}

type outgoing struct {
	to   record.NodeID
	body []byte
}

// Connect sets the transport. It must be called before Linked and Lock. incarnation rises with each start.
func (l *Locks) Connect(links Links, incarnation uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.links, l.lastID = links, max(l.lastID, incarnation<<idBits)
}

// Close ends all waits for other nodes, so that no caller outlives the transport. The broker must refuse writes by then.
func (l *Locks) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, h := range l.holds {
		if h.waitsFor != 0 {
			h.resume()
		}
	}
}

func (l *Locks) peer(node record.NodeID) *peer {
	p := l.peers[node]
	if p == nil {
		p = &peer{lost: l.started, requests: map[uint64]*request{}}
		l.peers[node] = p
	}
	return p
}

// send queues a message if the node is connected, and reports that.
func (l *Locks) send(to record.NodeID, body []byte) bool {
	connected := l.peer(to).connected
	if connected {
		l.outbox = append(l.outbox, outgoing{to, body})
	}
	return connected
}

// unlock releases l.mu, and sends the queued messages in order. The transport is called without the mutex.
func (l *Locks) unlock() {
	for !l.sending && len(l.outbox) > 0 {
		messages, links := l.outbox, l.links
		l.outbox, l.sending = nil, true
		l.mu.Unlock()
		for _, m := range messages {
			links.Work(m.to, 0, stream, m.body)
		}
		l.mu.Lock()
		l.sending = false
	}
	l.mu.Unlock()
}

// Linked reports a new connection to a node, or its loss. Either way, earlier messages in both directions may be lost.
func (l *Locks) Linked(node record.NodeID, up bool) {
	now := l.o.Clock.Mono()
	l.mu.Lock()
	defer l.unlock()
	p := l.peer(node)
	if p.connected {
		p.lost = now
	}
	if !up {
		l.disconnect(node)
		return
	}
	p.connected = true
	if !l.exchanged {
		return
	}
	l.send(node, resetMessage(now-p.lost, l.exclusiveUse.idleFor(now)))
	for _, id := range slices.Sorted(maps.Keys(l.holds)) {
		if h := l.holds[id]; len(h.local.exclusive) > 0 && slices.Contains(h.asked, node) {
			l.send(node, lockMessage(id, h.local.exclusive))
		}
	}
	// The peer may have seen the connection first, so its requests can be new. It releases those that are not.
	for _, id := range slices.Sorted(maps.Keys(p.requests)) {
		if p.requests[id].missing == 0 {
			l.send(node, grantedMessage(id))
		}
	}
}

func (l *Locks) disconnect(node record.NodeID) {
	p := l.peer(node)
	p.connected = false
	l.dropRequests(node)
	for _, h := range l.holds {
		if h.waitsFor == node {
			h.resume()
		}
	}
}

// dropRequests ends a node's requests, but keeps the granted ones for Options.Orphaned.
func (l *Locks) dropRequests(node record.NodeID) {
	p := l.peer(node)
	var granted, waiting []*request
	for _, id := range slices.Sorted(maps.Keys(p.requests)) {
		r := p.requests[id]
		r.granted = func() {}
		if r.missing == 0 {
			granted = append(granted, r)
		} else {
			waiting = append(waiting, r)
		}
	}
	clear(p.requests)
	l.releaseAll(waiting)
	release := func() {
		l.mu.Lock()
		defer l.unlock()
		l.releaseAll(granted)
	}
	if len(granted) > 0 {
		l.o.Orphaned(node, release)
	}
}

func (l *Locks) releaseAll(requests []*request) {
	for _, r := range requests {
		l.table.shorten(r, 0)
	}
}

// Received handles a message for which IsPeerMessage is true. An error means that it is malformed.
func (l *Locks) Received(from record.NodeID, body []byte) error {
	m, err := parseMessage(body)
	if err != nil {
		return fmt.Errorf("a message of node %d about key locks: %w", from, err)
	}
	if m.kind == msgReset {
		if l.reset(from, m) {
			l.o.Overlap(from)
		}
		return nil
	}
	l.mu.Lock()
	defer l.unlock()
	l.exchanged = true
	p := l.peer(from)
	switch r, h := p.requests[m.id], l.holds[m.id]; {
	case m.kind == msgLock && r == nil:
		p.requests[m.id] = &request{exclusive: m.keys, granted: func() { l.send(from, grantedMessage(m.id)) }}
		l.table.enqueue(p.requests[m.id])
	case m.kind == msgRelease && r != nil:
		l.table.shorten(r, m.keep)
		if m.keep == 0 {
			delete(p.requests, m.id)
		}
	case m.kind == msgGranted && h == nil:
		l.send(from, releaseMessage(m.id, 0))
	case m.kind == msgGranted && h.waitsFor == from:
		h.resume()
	}
	return nil
}

// reset forgets a node's requests. It reports whether that node has held an exclusive lock, and this one any lock,
// while they were disconnected.
func (l *Locks) reset(from record.NodeID, m message) bool {
	now := l.o.Clock.Mono()
	l.mu.Lock()
	defer l.unlock()
	l.exchanged = true
	p := l.peer(from)
	l.dropRequests(from)
	window := max(m.disconnected, now-p.lost)
	return m.idle <= window && l.anyUse.idleFor(now) <= window
}
