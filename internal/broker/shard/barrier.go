package shard

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Replicated reports whether other nodes can lead a group, in which case this node's copy may
// be behind.
func (n *Node) Replicated(id record.ShardID) bool {
	g := n.member(id).localGroup()
	return g == nil || g.Shared()
}

// ReadBarrier calls done once this node has applied everything that a group had committed
// when it was called, whichever node leads: a read that follows misses no acknowledged
// write. It waits out elections. done runs on any goroutine, possibly before ReadBarrier
// returns, and must not block. ErrUnavailable if no majority answers in time or the caller is
// Overdue, ErrStopped.
//
// For a remote shard, ReadBarrier raises Member.Seen that far.
func (n *Node) ReadBarrier(id record.ShardID, done func(error)) {
	n.member(id).readBarrier(n.Clock.Mono(), done)
}

// awaitBarrier is ReadBarrier for a caller that may block.
func (n *Node) awaitBarrier(id record.ShardID) error {
	passed := make(chan error, 1)
	n.ReadBarrier(id, func(err error) { passed <- err })
	return clock.Receive(n.Clock, passed)
}

// barrierTimeout is how long ReadBarrier keeps retrying while the group has a leader.
const barrierTimeout = 10 * time.Second

func (m *Member) readBarrier(since time.Duration, done func(error)) {
	n, g := m.node, m.localGroup()
	answered := func(err error) {
		switch {
		case err == nil && m.Overdue(since): // too late: the caller might write after its client gave up
			done(UnavailableError(false))
		case err == nil, errors.Is(err, replica.ErrStopped):
			done(err)
		case n.Closed():
			done(replica.ErrStopped)
		case m.Unavailable() || n.Clock.Mono()-since >= barrierTimeout:
			done(m.UnavailableError(false))
		default:
			n.Clock.AfterFunc(ResendDelay, func() { m.readBarrier(since, done) })
		}
	}
	switch {
	case fault.On(fault.SkipBarrier), g != nil && m.Leads() && !g.Shared():
		done(nil)
	case g == nil:
		m.askIndex(answered)
	default:
		g.ReadIndex(answered)
	}
}
