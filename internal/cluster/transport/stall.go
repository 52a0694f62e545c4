package transport

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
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
	began time.Time
	heard atomic.Int64 // time of the latest read, relative to g.began
	// onRead is called with the preceding gap before the bytes of a read are returned.
	onRead func(gap time.Duration)
}

// newStallGuard returns the guard of an inbound work connection. Shorter gaps than stallTime are
// reported to the Worker.
func (p *Peers) newStallGuard(node record.NodeID, from io.Reader) *stallGuard {
	return &stallGuard{from: from, began: time.Now(), onRead: func(gap time.Duration) {
		p.silence.end()
		if gap > lateTime {
			p.o.Worker.Stalled(node)
		}
	}}
}

// silence tracks the gaps in which no node was heard. Its times are relative to s.began, and 0
// until the event first happens.
type silence struct {
	began   time.Time
	heard   atomic.Int64 // time of the latest read
	resumed atomic.Int64 // time of the latest read that followed a gap of lateTime
}

// end records a read.
func (s *silence) end() {
	now := int64(time.Since(s.began))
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
	now, resumed := time.Since(s.began), time.Duration(s.resumed.Load())
	return now-heard > lateTime && now-heard <= stallTime || resumed != 0 && now-resumed <= stallTime
}

// quiet returns the time since the latest read. Any goroutine may call it.
func (g *stallGuard) quiet() time.Duration {
	return time.Since(g.began) - time.Duration(g.heard.Load())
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
	g.heard.Store(int64(time.Since(g.began)))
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
