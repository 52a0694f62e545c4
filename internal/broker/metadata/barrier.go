package metadata

import (
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Clients change and use definitions at any node. A change therefore starts from a state that
// includes every acknowledged change, and is acknowledged only when all reachable nodes have
// applied it. As a result, a queue declared on one node can be used at once on the others.

// barrierQueue holds the changes that wait for this node's state to be up to date.
type barrierQueue struct {
	waiting  []barrierWaiter
	inFlight bool
}

type barrierWaiter struct {
	fn    func(error)
	since time.Duration
}

// readBarrier calls fn once this node has applied every acknowledged change, or with an error
// if that cannot be confirmed in time. fn runs on the group's loop, in the order of the calls.
// Safe from any goroutine.
func (m *machine) readBarrier(fn func(error)) {
	m.Post(func() {
		switch {
		case m.Group().Shared():
			m.barrier.waiting = append(m.barrier.waiting, barrierWaiter{fn, m.meta.node.Clock.Mono()})
			m.requestReadIndex()
		case !m.Leads():
			fn(replica.ErrNotLeader)
		default:
			fn(nil)
		}
	})
}

// changeBarrier is readBarrier for a client's change. fn receives ErrUnavailable if the change was
// held up and the client has gone.
func (m *machine) changeBarrier(client shard.Client, fn func(error)) {
	since := m.meta.node.Clock.Mono()
	m.readBarrier(func(err error) {
		if err == nil && m.Abandoned(client, since) {
			err = shard.UnavailableError(false)
		}
		fn(err)
	})
}

// requestReadIndex issues one ReadIndex for all waiting changes.
func (m *machine) requestReadIndex() {
	c := &m.barrier
	n := len(c.waiting)
	if n == 0 || c.inFlight {
		return
	}
	c.inFlight = true
	m.Group().ReadIndex(func(err error) {
		c.inFlight = false
		if err != nil && !errors.Is(err, replica.ErrStopped) {
			switch {
			case m.meta.node.Closed():
				err = replica.ErrStopped
			case m.Unavailable() || m.meta.node.Clock.Mono()-c.waiting[0].since > changeTimeout:
				err = shard.UnavailableError(false)
			default:
				m.meta.node.Clock.AfterFunc(changeRetryDelay, func() { m.Post(m.requestReadIndex) })
				return
			}
		}
		ready := c.waiting[:n:n]
		c.waiting = c.waiting[n:]
		for _, x := range ready {
			if err == nil && m.Overdue(x.since) {
				x.fn(shard.UnavailableError(false))
				continue
			}
			x.fn(err)
		}
		m.requestReadIndex()
	})
}

// AwaitDefinitions returns once this node has applied every acknowledged change of the
// definitions. It must not be called on a loop. ErrUnavailable, ErrClosed.
func (x *Metadata) AwaitDefinitions() error { return x.AwaitDefinitionsContext(context.Background()) }

// AwaitDefinitionsContext is AwaitDefinitions, but returns ctx's error as soon as ctx is done.
func (x *Metadata) AwaitDefinitionsContext(ctx context.Context) error {
	if !x.machine.Shared() {
		return nil
	}
	asked, answer := x.node.Clock.Mono(), make(chan error, 1)
	x.node.ReadBarrier(x.machine.ID(), func(err error) {
		if err == nil {
			x.confirmContact(asked)
		}
		answer <- err
	})
	if ctx.Done() == nil {
		return clock.Receive(x.node.Clock, answer)
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// awaitReplicas calls done when all reachable nodes have applied this node's latest entry. It
// is called on the group's loop.
func (m *machine) awaitReplicas(done func()) {
	if fault.On(fault.StaleRoute) {
		done()
		return
	}
	m.AwaitMembers(m.index, done)
}
