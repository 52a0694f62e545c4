package pubsub

import (
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// A node's losses are in its memory, so it cannot report them after it has stopped. It therefore sends opLeave once
// it has nothing left to deliver or report. An incarnation that ends without opLeave may have lost messages of any
// channel, and the other nodes drop their subscribers unless its mark shows that it has not (confirm.go).
//
// A node that starts later has missed that opLeave, so its peers tell it when the incarnation stopped. A subscriber
// that is younger than the stop has missed nothing.

// incarnation is the latest process of another node that this hub has heard from. Hub.mu guards it.
type incarnation struct {
	number uint64 // 0 for none
	// running is set from the incarnation's opHello until its opLeave.
	running bool
	// reported is the node's latest batch with a table. That batch has reported all earlier losses.
	reported Position
	// absence runs from the loss of the connection until the node's table arrives on a new one.
	absence clock.Timer
	// stopped is the node's latest incarnation that is known to have sent opLeave to any node, 0 for none. It has
	// published nothing after the monotonic time stoppedAt.
	stopped   uint64
	stoppedAt time.Duration
}

func (h *Hub) incarnationOf(node record.NodeID) *incarnation {
	if h.incarnations[node] == nil {
		h.incarnations[node] = new(incarnation)
	}
	return h.incarnations[node]
}

// handleHello drops the subscribers that may have missed messages of a node's earlier incarnations.
func (h *Hub) handleHello(node record.NodeID, number, previous uint64, uptime time.Duration) {
	last := h.incarnationOf(node)
	if number != last.number && (last.running || previous != last.number) {
		ended := h.o.Clock.Mono() - uptime
		if previous != 0 && previous == last.stopped {
			ended = min(ended, last.stoppedAt)
		}
		h.checkMark(node, func(missed bool) {
			if missed {
				h.dropSubscribedBy(ended, NodeRestarted, node)
			}
		})
	}
	last.number, last.running = number, true
}

// noteStop records that an incarnation had stopped by a monotonic time. Delays between nodes only make that time
// later, so the earliest report is the most exact.
func (i *incarnation) noteStop(number uint64, at time.Duration) {
	if number > i.stopped || number == i.stopped && at < i.stoppedAt {
		i.stopped, i.stoppedAt = number, at
	}
}

// appendStops appends an opStopped for each third node that has stopped, and may start again.
func (h *Hub) appendStops(batch []byte, to record.NodeID) []byte {
	for _, node := range slices.Sorted(maps.Keys(h.incarnations)) {
		if i := h.incarnations[node]; i.stopped != 0 && node != to && !h.o.IsRetired(node) {
			batch = appendStopped(batch, node, i.stopped, h.o.Clock.Mono()-i.stoppedAt)
		}
	}
	return batch
}

// startAbsence checks a disconnected node's mark every absenceTimeout, unless the node has left. It drops all
// subscribers once they may have missed a message.
func (h *Hub) startAbsence(node record.NodeID) {
	last := h.incarnationOf(node)
	if last.absence != nil || !h.active {
		return
	}
	var timer clock.Timer
	timer = h.o.Clock.AfterFunc(absenceTimeout, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if last.absence != timer {
			return
		}
		if !last.running && last.number != 0 {
			last.absence = nil
			return
		}
		h.checkMark(node, func(missed bool) {
			if last.absence != timer { // the node is back, and reports its losses
				return
			}
			last.absence = nil
			if missed {
				h.dropSubscribedBy(h.o.Clock.Mono(), NodeAbsent, node)
			} else if !h.o.IsRetired(node) {
				h.startAbsence(node)
			}
		})
	})
	last.absence = timer
}

func (i *incarnation) endAbsence() {
	if i.absence != nil {
		i.absence.Stop()
		i.absence = nil
	}
}

// Leave refuses further requests with replica.ErrStopped, and tells each connected node when it has received all of this
// node's messages. It blocks until they have acknowledged that, leaveTimeout has passed, or cancel is closed.
func (h *Hub) Leave(cancel <-chan struct{}) {
	h.mu.Lock()
	h.leaving, h.active = true, true
	h.flushAll()
	h.mu.Unlock()
	h.awaitPeers(leaveTimeout, cancel, func(p *peer) bool { return p.left || p.leaveSent && p.drained() })
}

// drained reports whether the peer has acknowledged all that this node has for it.
func (p *peer) drained() bool { return len(p.inFlight)+len(p.backlog) == 0 && !p.needsControl() }
