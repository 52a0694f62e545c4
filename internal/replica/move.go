package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file adds replicas to a running host and drops them (ADR 54). A node's replicas of one
// group are ordered by their revisions, and the store remembers the latest even after a drop. The
// caller must not start an Add or a Drop of a group while another is under way.

// storedReplica is what the durable checkpoint says about this node's replica of a group.
type storedReplica struct {
	exists, dropped bool
	revision        uint32
}

func (h *Host) stored(id record.ShardID) (storedReplica, error) {
	_, _, conf, ok := h.store.Applied(id)
	if !ok {
		return storedReplica{}, nil
	}
	m, err := parseCutMeta(conf)
	return storedReplica{exists: true, dropped: h.store.Dropped(id), revision: m.self.Revision()}, err
}

// Add opens an empty replica with the id MemberOf(node, revision), which the group's leader will
// add and fill. If founders is not empty, the group is new: it begins as by Bootstrap, and the
// revision must be 0. The group must not be open. sm is called only on the group's loop.
//
// done runs on any goroutine, or never if the host stops first. Errors: ErrRefused if the node has
// dropped a replica of this revision or a later one, ErrOtherReplica, and those of the disk.
func (h *Host) Add(id record.ShardID, sm StateMachine, revision uint32, founders []record.NodeID, done func(error)) {
	h.work.add(func() {
		if err := h.writeFirstCut(id, revision, founders); err != nil {
			if errors.Is(err, store.ErrDead) {
				h.fail(err)
			}
			done(fmt.Errorf("adding a replica of group %d: %w", id, err))
			return
		}
		h.Loop(id).Post(func() {
			_, err := h.Open(id, sm)
			done(err)
		})
	})
}

func (h *Host) writeFirstCut(id record.ShardID, revision uint32, founders []record.NodeID) error {
	old, err := h.stored(id)
	if err != nil {
		return err
	}
	cut, err := joining(id, MemberOf(h.node, revision))
	if len(founders) > 0 {
		cut, err = Bootstrap(id, founders...)
	}
	switch {
	case err != nil:
		return err
	case !old.exists && len(founders) == 0:
		return h.store.Checkpoint([]store.GroupCut{cut})
	case !old.exists: // a founder's log begins after an entry, which an ordinary checkpoint would look up
	case !old.dropped:
		return ErrOtherReplica
	case revision < old.revision && !(fault.On(fault.CreateShardTwice) && len(founders) > 0):
		// Under its old id, the replica could vote a second time and deny what it has acknowledged.
		return fmt.Errorf("%w: this node dropped the shard at revision %d", ErrRefused, old.revision)
	}
	return h.repairs.store.ReviveGroup(cut)
}

// Drop closes the group and removes this node's replica from the store. revision is that of a
// placement without this replica, which the group has durably reached; owns reports whether a
// partition is the group's, on any goroutine after Movable.Dropped. The state machine must be Movable.
//
// done runs on any goroutine, or never if the host stops first. Error: ErrRefused if this member
// leads, or is not older than the revision. A full disk only delays the answer.
func (g *Group) Drop(revision uint32, owns func(record.PartitionID) bool, done func(error)) {
	g.Post(func() {
		// The id is composed without MemberOf, because it only carries the revision.
		cut, err := joining(g.id, MemberID(g.host.node)|MemberID(revision)<<32)
		if err != nil || g.stopped || g.isLeader || revision <= g.self.Revision() {
			done(errors.Join(err, ErrRefused))
			return
		}
		g.close()
		g.whenIdle = func() {
			g.sm.(Movable).Dropped()
			g.host.work.add(func() { g.removeFromStore(cut.Conf, owns, done) })
		}
	})
}

// close stops the group for Drop. It receives nothing from now on.
func (g *Group) close() {
	g.dropped.Store(true)
	g.sm.(Movable).Stopping() // first, so that the callers who fail below try again elsewhere
	g.stop()
	g.loop.groups = slices.DeleteFunc(g.loop.groups, func(o *Group) bool { return o == g })
	g.host.groupsMu.Lock()
	defer g.host.groupsMu.Unlock()
	delete(g.host.groupsMu.byID, g.id)
}

// goOnDropping continues Drop once the store and the checkpoint under way are done with the group.
// The group's jobs on the work queue need no wait, since they precede the removal.
func (g *Group) goOnDropping() {
	if next := g.whenIdle; next != nil && g.writing == 0 && !g.cut.pending {
		g.whenIdle = nil
		next()
	}
}

// removeFromStore runs on the work queue, and is repeated until it succeeds or the store fails.
func (g *Group) removeFromStore(conf []byte, owns func(record.PartitionID) bool, done func(error)) {
	h := g.host
	switch err := h.repairs.store.DropGroup(g.id, conf, owns); {
	case errors.Is(err, store.ErrDead):
		h.fail(err)
		done(err)
	case err != nil:
		h.logger.Warn("removing a replica failed and will be retried", "group", uint32(g.id), "err", err, "in", cutRetry)
		h.clock.AfterFunc(cutRetry, func() { h.work.add(func() { g.removeFromStore(conf, owns, done) }) })
	default:
		done(nil)
	}
}

// Dropped reports whether Drop has stopped the group. Its requests then fail with ErrNotLeader.
func (g *Group) Dropped() bool { return g.dropped.Load() }

// stopError returns the error for a request to a stopped group.
func (g *Group) stopError() error {
	if g.Dropped() {
		return NotLeaderError{}
	}
	return ErrStopped
}

func (g *Group) membersChanged() {
	if m, ok := g.sm.(Movable); ok {
		m.MembersChanged()
	}
}
