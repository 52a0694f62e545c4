package transport

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// errStalled ends a work connection whose bytes arrive after a stall.
var errStalled = errors.New("it was stalled, so its messages may be out of date")

// stallGuard reads a work connection, and fails instead of returning bytes that follow a gap of
// more than stallTime. After a network partition or a process freeze, TCP delivers the data
// sent in the meantime, but the clients that issued those commands may have given up. After
// reconnecting, the sender resends the commands that are still needed.
type stallGuard struct {
	from  io.Reader
	clock clock.Clock
	heard atomic.Int64 // monotonic time of the latest read
	// onRead is called with the preceding gap before the bytes of a read are returned.
	onRead func(gap time.Duration)
}

// newStallGuard returns the guard of an inbound work connection. Shorter gaps than stallTime are
// reported to the Worker.
func (p *Peers) newStallGuard(node record.NodeID, from io.Reader) *stallGuard {
	g := &stallGuard{from: from, clock: p.o.Clock, onRead: func(gap time.Duration) {
		p.silence.end(p.o.Clock.Mono())
		if gap > lateTime {
			p.o.Worker.Stalled(node)
		}
	}}
	g.heard.Store(int64(g.clock.Mono()))
	return g
}

// silence tracks the gaps in which no node was heard. Its times are monotonic, and 0
// until the event first happens.
type silence struct {
	heard   atomic.Int64 // time of the latest read
	resumed atomic.Int64 // time of the latest read that followed a gap of lateTime
}

// end records a read at the given time.
func (s *silence) end(at time.Duration) {
	now := int64(at)
	if heard := s.heard.Load(); heard != 0 && now-heard > int64(lateTime) {
		s.resumed.Store(now)
	}
	s.heard.Store(now)
}

// Interrupted reports whether all nodes fell silent together for lateTime, within the last
// stallTime. This node was then frozen or cut off. It takes no lock.
func (p *Peers) Interrupted() bool {
	s := &p.silence
	heard := time.Duration(s.heard.Load()) // loaded first: s.resumed is stored before s.heard
	if heard == 0 {
		return false
	}
	now, resumed := p.o.Clock.Mono(), time.Duration(s.resumed.Load())
	return now-heard > lateTime && now-heard <= stallTime || resumed != 0 && now-resumed <= stallTime
}

// quiet returns the time since the latest read. Any goroutine may call it.
func (g *stallGuard) quiet() time.Duration {
	return g.clock.Mono() - time.Duration(g.heard.Load())
}

// Read implements io.Reader.
func (g *stallGuard) Read(b []byte) (int, error) {
	n, err := g.from.Read(b)
	gap := g.quiet()
	if err == nil && gap > stallTime {
		return 0, errStalled
	}
	if n > 0 {
		g.onRead(gap)
	}
	g.heard.Store(int64(g.clock.Mono()))
	return n, err
}

// Silent reports whether the work connection from a node is missing or stalled.
func (p *Peers) Silent(id record.NodeID) bool { return p.SilentFor(id, stallTime) }

// SilentFor reports whether the work connection from a node is missing, or has delivered nothing
// for d. A working connection delivers something at least twice a second.
func (p *Peers) SilentFor(id record.NodeID, d time.Duration) bool {
	n := (*atomicptr.Load(&p.known))[id]
	if n == nil {
		return true
	}
	n.contact.mu.Lock()
	defer n.contact.mu.Unlock()
	return n.contact.inbound == nil || n.contact.inbound.guard.quiet() > d
}
