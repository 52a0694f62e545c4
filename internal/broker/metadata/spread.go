package metadata

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Clients change and use definitions at any node. So a change starts from a state that
// includes every acknowledged change, and is acknowledged when all reachable nodes have
// applied it: a queue declared on one node exists on the others.

// changes holds the changes that wait for this node's state to be up to date.
type changes struct {
	waiting []change
	asking  bool
}

type change struct {
	do    func(error)
	since time.Duration
}

// current calls do once this node has applied every acknowledged change, or with an
// error if that cannot be confirmed. do runs on the group's loop, in the order of the
// calls. Safe from any goroutine.
func (m *machine) current(do func(error)) {
	m.Post(func() {
		switch {
		case m.Group().Shared():
			m.changes.waiting = append(m.changes.waiting, change{do, m.b.node.Clock.Mono()})
			m.ask()
		case !m.Leads():
			do(replica.ErrNotLeader)
		default:
			do(nil)
		}
	})
}

// ask issues one ReadIndex for all waiting changes.
func (m *machine) ask() {
	c := &m.changes
	n := len(c.waiting)
	if n == 0 || c.asking {
		return
	}
	c.asking = true
	m.Group().ReadIndex(func(err error) {
		c.asking = false
		late := m.b.node.Clock.Mono()-c.waiting[0].since > changePatience || m.b.node.Closed()
		if err != nil && !late && !errors.Is(err, replica.ErrStopped) {
			m.b.node.Clock.AfterFunc(changePause, func() { m.Post(m.ask) })
			return
		}
		ready := c.waiting[:n:n]
		c.waiting = c.waiting[n:]
		for _, x := range ready {
			x.do(err)
		}
		m.ask()
	})
}

// spread calls done when all reachable nodes have applied this node's latest entry. It
// is called on the group's loop.
func (m *machine) spread(done func()) {
	if fault.On(fault.StaleRoute) {
		done()
		return
	}
	m.AwaitMembers(m.index, done)
}
