package shard

import (
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Replicated reports whether other nodes can lead a group, so that this node's state of it
// may be behind.
func (n *Node) Replicated(id record.ShardID) bool { return n.member(id).group.Shared() }

// ReadBarrier calls done once this node has applied everything that a group had committed
// when it was called, whichever node leads: a read that follows misses no acknowledged
// write. It waits out elections. done runs on any goroutine, possibly before ReadBarrier
// returns, and must not block. ErrBusy if no majority answers in time, ErrStopped.
func (n *Node) ReadBarrier(id record.ShardID, done func(error)) {
	n.member(id).readBarrier(n.Clock.Mono()+barrierTimeout, done)
}

// barrierTimeout is for how long ReadBarrier asks again: enough for several elections.
const barrierTimeout = 10 * time.Second

func (m *Member) readBarrier(deadline time.Duration, done func(error)) {
	n, g := m.node, m.group
	answered := func(err error) {
		switch {
		case err == nil, errors.Is(err, replica.ErrStopped):
			done(err)
		case n.Closed():
			done(replica.ErrStopped)
		case n.Clock.Mono() >= deadline:
			done(fmt.Errorf("%w: no majority of shard %d answers", replica.ErrBusy, g.ID()))
		default:
			n.Clock.AfterFunc(ResendDelay, func() { m.readBarrier(deadline, done) })
		}
	}
	if fault.On(fault.SkipBarrier) || !g.Shared() && m.Leads() {
		done(nil)
		return
	}
	g.ReadIndex(answered)
}
