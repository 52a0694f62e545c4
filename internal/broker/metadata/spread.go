package metadata

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Clients change and use definitions at any node. So a change is made from a state that
// has all that was answered before, and answered when all nodes have it: what was
// declared on one is there on the others.

// changes are what waits for the state to be such.
type changes struct {
	waiting []change
	asking  bool
}

type change struct {
	do    func(error)
	since time.Duration
}

// current calls do, on the group's loop and in the order of the calls, when this node has
// applied all that was answered before; with an error if that is not to be had. Any
// goroutine.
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

// ask asks the majority for all that wait.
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

// spread calls done when all nodes that can be reached have applied what this one has.
// It is called on the group's loop.
func (m *machine) spread(done func()) {
	if fault.On(fault.StaleRoute) {
		done()
		return
	}
	m.AwaitMembers(m.index, done)
}
