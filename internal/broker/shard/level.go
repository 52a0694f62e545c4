package shard

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ErrUpgradeUnfinished refuses an operation that needs a higher feature level than the
// cluster has; nothing happened.
var ErrUpgradeUnfinished = errors.New("this needs the new data format: upgrade all nodes, then finish the upgrade with 'polylog cluster finish-upgrade'")

// featureLevel is a node's view of the logged feature level.
type featureLevel struct {
	members atomicptr.Pointer[member.Snapshot]
	// raising is set from the arrival of the first waiter until the last waiter is answered, so
	// that no later call overtakes the waiters. mu guards l.waiters and changes of l.raising.
	raising atomic.Bool
	mu      sync.Mutex
	waiters []levelWaiter
}

type levelWaiter struct {
	level uint32
	done  func(error)
}

// PublishLevel makes the feature level and the nodes of s readable from any goroutine. The
// metadata group's loop calls it.
func (n *Node) PublishLevel(s *member.Snapshot) {
	atomicptr.Store(&n.level.members, s)
	if !s.BelowOldestLevel() && n.Host != nil && n.Host.AwaitsUpgrade() {
		n.Host.Upgraded()
		n.metadata.proposalQueue.resume() // the node's start waits there; the shards' queues retry by themselves
	}
	n.publishLayout(s)
	n.startAnnouncing()
}

// FeatureLevel returns the logged feature level, which may be lower than the program's. It takes
// no lock. A data shard's apply must not read it, because replicas learn it at different
// times.
func (n *Node) FeatureLevel() uint32 {
	if s := atomicptr.Load(&n.level.members); s != nil {
		return s.FeatureLevel()
	}
	return 1
}

// Has reports whether the logged feature level has a capability. See FeatureLevel.
func (n *Node) Has(c member.Capability) bool { return n.FeatureLevel() >= c.Level() }

// RaiseAlone is called when this node has become the leader of a metadata group without other members. It logs
// the level that the node must have to serve clients. Outside a cluster, that is also the folder's data format, which
// gives a new folder its level, and completes a raise that was interrupted.
func (n *Node) RaiseAlone() {
	s, level := atomicptr.Load(&n.level.members), uint32(member.OldestLevel)
	var cmd member.Command = &member.SetLevel{Level: level}
	if !s.Founded() {
		level = max(level, n.Store.Format())
		cmd = &member.SetLevelAlone{Level: level}
	}
	if s.FeatureLevel() >= level || !n.metadata.Leads() {
		return
	}
	n.RunInBackground(func() {
		done := func(_ any, err error) {
			if err != nil && !errors.Is(err, replica.ErrStopped) {
				n.Log.Warn("cannot raise the feature level yet", "error", err)
				n.Clock.AfterFunc(ResendDelay, n.RaiseAlone)
			}
		}
		if err := n.Store.RaiseFormat(level); err != nil {
			done(nil, err)
			return
		}
		n.metadata.ProposeOwn(KindMember, cmd.AppendTo(nil), done)
	})
}

// RequireLevel calls done(nil) once the feature level is at least level. A single node raises its data format and logs the level
// first. A cluster whose upgrade is not final answers ErrUpgradeUnfinished, and so does a node
// that cannot write its new format. Other errors are those of ReadBarrier and Proposer.Propose.
//
// Calls are answered in order, on any goroutine and possibly before RequireLevel returns. done
// must not block.
func (n *Node) RequireLevel(level uint32, done func(error)) {
	l := &n.level
	s := atomicptr.Load(&l.members)
	switch {
	case s != nil && s.FeatureLevel() >= level && !l.raising.Load():
		done(nil)
		return
	case s == nil || s.FeatureLevel() < level && s.Founded():
		done(ErrUpgradeUnfinished)
		return
	}
	l.mu.Lock()
	l.waiters = append(l.waiters, levelWaiter{level, done})
	first := !l.raising.Swap(true)
	l.mu.Unlock()
	if first {
		n.raiseLevel()
	}
}

// highestNeeded returns the highest level that any of the waiters needs, or 0 without waiters.
func highestNeeded(waiters []levelWaiter) (level uint32) {
	for _, w := range waiters {
		level = max(level, w.level)
	}
	return level
}

// raiseLevel raises a single node to the level that the present waiters need, and answers them.
// Going higher would needlessly end the way back to the previous release.
//
// It begins with a read barrier: a member that is still replaying its metadata also looks like a
// single node, and would log a command that older members cannot read.
func (n *Node) raiseLevel() {
	l := &n.level
	l.mu.Lock()
	waiters := l.waiters
	l.waiters = nil
	l.mu.Unlock()
	level := highestNeeded(waiters)
	answer := func(refusal error) { n.answerLevelWaiters(waiters, refusal) }
	n.ReadBarrier(record.MetadataShard, func(err error) {
		switch s := atomicptr.Load(&l.members); {
		case err != nil:
			answer(err)
		case s.Founded() || s.FeatureLevel() >= level:
			answer(ErrUpgradeUnfinished)
		default:
			n.logLevelAlone(level, answer)
		}
	})
}

// logLevelAlone raises the data format and logs the feature level. It then calls answer with
// the error for waiters whose level is still not logged.
func (n *Node) logLevelAlone(level uint32, answer func(refusal error)) {
	n.RunInBackground(func() {
		if err := n.Store.RaiseFormat(level); err != nil {
			answer(fmt.Errorf("%w (%w)", ErrUpgradeUnfinished, err))
			return
		}
		cmd := &member.SetLevelAlone{Level: level}
		n.Proposer(record.MetadataShard).Propose(NoClient, KindMember, cmd.AppendTo(nil), func(_ any, err error) {
			if err == nil || errors.Is(err, member.ErrFounded) {
				err = ErrUpgradeUnfinished
			}
			answer(err)
		})
	})
}

// answerLevelWaiters answers the given waiters: with nil if the level that they need is logged,
// and otherwise with refusal. Waiters that have arrived meanwhile get an attempt of their own
// if they need one.
func (n *Node) answerLevelWaiters(waiters []levelWaiter, refusal error) {
	l := &n.level
	for len(waiters) > 0 {
		for _, w := range waiters {
			if n.FeatureLevel() >= w.level {
				w.done(nil)
			} else {
				w.done(refusal)
			}
		}
		l.mu.Lock()
		if n.FeatureLevel() < highestNeeded(l.waiters) {
			l.mu.Unlock()
			n.raiseLevel()
			return
		}
		waiters, l.waiters = l.waiters, nil
		l.raising.Store(len(waiters) > 0)
		l.mu.Unlock()
	}
}
