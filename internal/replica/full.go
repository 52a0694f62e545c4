package replica

import (
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// A follower whose disk is full drops its leader's entries, and the other members continue without it
// (ADR 69). The follower is called starved from then until it has caught up. Meanwhile the node's clients
// do not use it, and it frees the records that the group no longer needs (discard.go).

// fullness is a group's state for a full disk. The group's loop owns all but the atomics.
type fullness struct {
	starved      atomic.Bool
	majorityFull atomic.Bool
	// target is the highest index that a starved member knows to be committed.
	target record.Index
	// askTicks counts down to the next WantRetained.
	askTicks int
	// mark is the index as of which this member has discarded records. While it has applied less, its
	// state refers to records that it lacks. Checkpoints store the mark.
	mark record.Index
	// surplus holds the offsets below which records are discarded once the mark is durable.
	surplus []Retained
}

// TakesEntries reports whether the disk has room for the entries of other leaders.
func (h *Host) TakesEntries() bool { return h.store.TakesEntries() }

// Starved reports whether this member has fallen behind for lack of disk space, and has not caught up
// since. A change is announced by Movable.MembersChanged.
func (g *Group) Starved() bool { return g.full.starved.Load() }

// SetMajorityFull says whether the group can commit only with a voter whose disk is full. Its leader
// must then refuse records, because the followers spend their reserves on the remaining entries.
func (g *Group) SetMajorityFull(full bool) { g.full.majorityFull.Store(full) }

// MajorityFull returns the value of SetMajorityFull.
func (g *Group) MajorityFull() bool { return g.full.majorityFull.Load() }

// hasRoomFor reports whether the entries of an append may be written.
func (g *Group) hasRoomFor(m *raftpb.Message) bool {
	return g.hasRoom(m.GetCommit() <= m.GetIndex()+uint64(len(m.GetEntries())))
}

// hasRoom reports whether entries may be written. The disk's reserve is for the entries without which
// nothing could be deleted: the metadata's, and those that cannot commit without this member. The
// latter applies only if the member is current, since a backlog of records would use up the reserve.
func (g *Group) hasRoom(current bool) bool {
	vital := g.id == record.MetadataShard || current && g.MajorityFull()
	return g.host.store.TakesEntries() || vital && g.host.store.TakesVitalEntries()
}

// starve notes that this member lacks the room to reach a committed index. It returns false if the
// group or the feature level does not allow a starved member.
func (g *Group) starve(committed record.Index) bool {
	if _, ok := g.sm.(Discarder); !ok || g.isLeader || g.host.AwaitsUpgrade() {
		return false
	}
	g.full.target = max(g.full.target, committed)
	if !g.full.starved.Swap(true) {
		g.full.askTicks = 0
		g.membersChanged()
	}
	return true
}

// marked reports whether this member lacks records that its state refers to. It must not serve
// records then, because the receiver would take the gap for a deletion that it has applied.
func (g *Group) marked() bool {
	return g.Applied() < g.full.mark && !fault.On(fault.MarkedReplicaServes)
}

// restoreMark adopts the mark of the checkpoint from which the group starts.
func (g *Group) restoreMark(mark record.Index) {
	g.full.mark = mark
	if g.host.alone {
		g.forgetLostEntries()
	} else if g.marked() {
		g.full.starved.Store(true)
	}
}

// forgetLostEntries stops waiting for entries that a recovery has given up.
func (g *Group) forgetLostEntries() {
	g.full.mark, g.full.target, g.full.surplus = 0, 0, nil
	g.full.starved.Store(false)
}

// markAt returns the mark for a checkpoint at an index, 0 if it needs none.
func (g *Group) markAt(applied record.Index) record.Index {
	if applied >= g.full.mark || fault.On(fault.DiscardBeforeMark) {
		return 0
	}
	return g.full.mark
}

// tickStarved frees space for a starved member, and notices when it has caught up.
func (g *Group) tickStarved() {
	f := &g.full
	switch {
	case !g.Starved():
	case g.isReady || g.Applied() >= max(f.target, f.mark) && g.hasRoom(true):
		f.surplus = nil // the applied entries have deleted those records
		f.starved.Store(false)
		g.membersChanged()
	case f.surplus != nil:
		g.discardSurplus()
	case f.askTicks > 0:
		f.askTicks--
	case !g.isLeader:
		f.askTicks = retainedTicks
		g.host.send(g.lead, Message{Group: g.id, Snapshot: &SnapshotMessage{Kind: WantRetained}})
	}
}
