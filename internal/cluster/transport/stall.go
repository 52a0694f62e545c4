package transport

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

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
}

// quiet returns the time since the latest read. Any goroutine may call it.
func (g *stallGuard) quiet() time.Duration {
	return time.Since(g.began) - time.Duration(g.heard.Load())
}

// Read implements io.Reader.
func (g *stallGuard) Read(b []byte) (int, error) {
	n, err := g.from.Read(b)
	if err == nil && g.quiet() > stallTime {
		return 0, errStalled
	}
	g.heard.Store(int64(time.Since(g.began)))
	return n, err
}

// Silent reports whether the work connection from a node is missing or stalled.
func (p *Peers) Silent(id record.NodeID) bool { return p.SilentFor(id, stallTime) }

// SilentFor reports whether the work connection from a node is missing, or has delivered nothing
// for d. A working connection delivers something twice a second.
func (p *Peers) SilentFor(id record.NodeID, d time.Duration) bool {
	n := (*p.known.Load())[id]
	if n == nil {
		return true
	}
	n.contact.mu.Lock()
	defer n.contact.mu.Unlock()
	return n.contact.inbound == nil || n.contact.inbound.guard.quiet() > d
}
