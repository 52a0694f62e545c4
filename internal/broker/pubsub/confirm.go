package pubsub

import (
	"cmp"
	"errors"

	"github.com/polylog-mq/polylog/internal/record"
)

// A node must be able to crash without an unnoticed loss of the messages that it has confirmed (ADR 63). So it confirms
// a message only when each other node has either received it, or been told of its loss, or has a mark. A mark is a
// replicated note that one node has published while it had no connection to another. After a crash, a node without a
// new mark has missed nothing, and keeps its subscribers.

// errNoReceipt says that a connected node has not acknowledged a message in time.
var errNoReceipt = errors.New("another node has not acknowledged the message")

// Position is a point among the batches of one node. The zero value is before all others.
type Position struct{ Incarnation, Sequence uint64 }

// Before reports whether p is earlier than o.
func (p Position) Before(o Position) bool {
	return cmp.Or(cmp.Compare(p.Incarnation, o.Incarnation), cmp.Compare(p.Sequence, o.Sequence)) < 0
}

// Marks stores a position for each sending and receiving node, replicated and durable. The methods do not block, and
// are called without the hub's lock. done runs once, on any goroutine.
type Marks interface {
	// Raise makes this node's mark for another node at least p.
	Raise(to record.NodeID, p Position, done func(error))
	// Read returns another node's mark for this one, with every acknowledged Raise, or the zero value if it has none.
	Read(from record.NodeID, done func(Position, error))
}

// marking is one call of Marks.Raise. Hub.mu guards it, and ended is closed once err is set.
type marking struct {
	ended   chan struct{}
	durable bool
	err     error
}

// unmarked returns a node that has neither a connection nor a mark for its present absence, or 0.
func (h *Hub) unmarked() record.NodeID {
	for _, node := range h.o.Others() {
		if h.peer(node) != nil {
			continue
		}
		if m := h.markings[node]; m == nil || !m.durable {
			return node
		}
	}
	return 0
}

// Confirm blocks until a crash of this node could no longer cause an unnoticed loss of the messages that were published
// before the call. After an error, or if cancel is closed first, subscribers may or may not have received them.
func (h *Hub) Confirm(cancel <-chan struct{}) error {
	h.mu.Lock()
	target := h.stats.Published
	h.mu.Unlock()
	for {
		var node record.NodeID
		if !h.await(syncTimeout, cancel, func() bool {
			node = h.unmarked()
			return h.allPeers(func(p *peer) bool { return p.received >= min(target, p.queued) })
		}) {
			return errNoReceipt
		}
		if node == 0 {
			return nil
		}
		if err := h.mark(node, cancel); err != nil {
			return err
		}
	}
}

// mark blocks until a node has a mark for its present absence, or is connected.
func (h *Hub) mark(node record.NodeID, cancel <-chan struct{}) error {
	h.mu.Lock()
	if h.peer(node) != nil {
		h.mu.Unlock()
		return nil
	}
	m, started := h.markings[node]
	if !started {
		m = &marking{ended: make(chan struct{})}
		h.markings[node] = m
	}
	at := Position{h.incarnation, h.sequence}
	h.mu.Unlock()
	if !started {
		h.o.Marks.Raise(node, at, func(err error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			m.durable, m.err = err == nil, err
			if err != nil && h.markings[node] == m {
				delete(h.markings, node)
			}
			close(m.ended)
		})
	}
	select {
	case <-m.ended:
		return m.err
	case <-cancel:
		return errNoReceipt
	}
}

// checkMark calls then with whether a node may have confirmed messages that this node has neither received nor heard
// of. The caller holds h.mu, and so does then.
func (h *Hub) checkMark(node record.NodeID, then func(missed bool)) {
	if h.stats.Subscribers == 0 {
		then(false)
		return
	}
	reported := h.incarnationOf(node).reported
	h.o.Clock.AfterFunc(0, func() {
		h.o.Marks.Read(node, func(mark Position, err error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			if !h.closed {
				then(err != nil || mark != Position{} && !mark.Before(reported))
			}
		})
	})
}
