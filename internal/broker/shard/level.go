package shard

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// ErrUpgradeUnfinished refuses an operation that needs a higher feature level than the
// cluster has; nothing happened.
var ErrUpgradeUnfinished = errors.New("this needs the new data format: upgrade all nodes, then finish the upgrade with 'polylog cluster finish-upgrade'")

// featureLevel is a node's view of the logged feature level.
type featureLevel struct {
	members atomic.Pointer[member.Snapshot]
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
	n.level.members.Store(s)
	n.publishLayout(s)
	n.startAnnouncing()
}

// FeatureLevel returns the logged feature level, which may be lower than the program's. It takes
// no lock. A data shard's apply must not read it, because replicas learn it at different
// times.
func (n *Node) FeatureLevel() uint32 {
	if s := n.level.members.Load(); s != nil {
		return s.FeatureLevel()
	}
	return 1
}

// RequireLevel calls done(nil) once the feature level is at least level; call it before
// proposing a command of that level. A single node raises its data format and logs the level
// first. A cluster whose upgrade is not final answers ErrUpgradeUnfinished, and so does a node
// that cannot write its new format. Other errors are those of ReadBarrier and Proposer.Propose.
//
// Calls are answered in order, on any goroutine and possibly before RequireLevel returns. done
// must not block.
func (n *Node) RequireLevel(level uint32, done func(error)) {
	l := &n.level
	s := l.members.Load()
	switch {
	case s != nil && s.FeatureLevel() >= level && !l.raising.Load(), fault.On(fault.IgnoreLevel) && s != nil && s.Founded():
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

// raiseLevel raises a single node to the program's feature level, and answers the waiters. It begins
// with a read barrier: a member that is still replaying its metadata also looks like a single node,
// and would log a command that older members cannot read.
func (n *Node) raiseLevel() {
	n.ReadBarrier(record.MetadataShard, func(err error) {
		switch s := n.level.members.Load(); {
		case err != nil:
			n.answerLevelWaiters(err)
		case s.Founded() || s.FeatureLevel() >= member.HighestLevel:
			n.answerLevelWaiters(ErrUpgradeUnfinished)
		default:
			n.logLevelAlone()
		}
	})
}

// logLevelAlone raises the data format, logs the feature level, and answers the waiters.
func (n *Node) logLevelAlone() {
	n.RunInBackground(func() {
		if err := n.Store.RaiseFormat(member.HighestLevel); err != nil {
			n.answerLevelWaiters(fmt.Errorf("%w (%w)", ErrUpgradeUnfinished, err))
			return
		}
		cmd := &member.SetLevelAlone{Level: member.HighestLevel}
		n.Proposer(record.MetadataShard).Propose(NoClient, KindMember, cmd.AppendTo(nil), func(_ any, err error) {
			if err == nil || errors.Is(err, member.ErrFounded) { // returned only to waiters whose level is still not logged
				err = ErrUpgradeUnfinished
			}
			n.answerLevelWaiters(err)
		})
	})
}

// answerLevelWaiters answers all waiters: with nil if the level that they need is logged, and
// otherwise with the given error.
func (n *Node) answerLevelWaiters(refusal error) {
	l := &n.level
	for first := true; ; first = false {
		l.mu.Lock()
		waiters := l.waiters
		if !first && len(waiters) > 0 && n.FeatureLevel() < member.HighestLevel {
			l.mu.Unlock()
			n.raiseLevel() // these waiters arrived after the failure, whose cause may be gone
			return
		}
		l.waiters = nil
		l.raising.Store(len(waiters) > 0)
		l.mu.Unlock()
		if len(waiters) == 0 {
			return
		}
		for _, w := range waiters {
			if n.FeatureLevel() >= w.level {
				w.done(nil)
			} else {
				w.done(refusal)
			}
		}
	}
}
