package replica

import (
	"bytes"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Place is a group's desired membership. There are 1, 3 or 5 voters: an even number tolerates
// no more failures than one fewer, and with two the loss of either stops both.
type Place struct{ Voters, Learners []MemberID }

// memberChange is the membership change that this leader has in progress; there is one at a
// time.
//
// Members use a new configuration once they have applied it, and at first only the leader knows
// that it is committed. If the members that know this were lost, the remaining members would,
// after a restart, need the vote of a removed member, which may be gone. A change is therefore
// reported as complete only after a further entry commits, which durably tells a majority of
// the new members that the change is committed. For a joint change, that further entry follows
// the entry with which Raft leaves the joint configuration.
type memberChange struct {
	// asked holds a postponed request for a membership change. It is called once the suspended
	// Raft has resumed (alone.go).
	asked func()
	done  func(error)
	mark  []byte // identifies the change in the log
	next  uint64
	// c.applied is set once the change is applied. c.sealed is set once the empty entry that
	// follows the change is proposed.
	applied, sealed bool
}

// Place takes one step from the current membership toward p, so any leader can continue another
// leader's change. New members first become learners. Once all future voters have caught up,
// promotions and removals happen together. A leader that is to be removed first transfers
// leadership.
//
// done runs on the group's loop. settled = true means that the membership durably equals p;
// only then may a removed member be destroyed. If done receives neither that nor an error,
// another step is needed. Errors: ErrRefused (a change is in progress, a member has not caught
// up, or p is invalid; nothing changed), ErrNotLeader, ErrStopped, and ErrUnknown if leadership
// was lost during the step.
func (g *Group) Place(p Place, done func(settled bool, err error)) {
	if !g.loop.call(g, func() { g.place(&p, done) }) {
		done(false, ErrStopped)
	}
}

func (g *Group) place(p *Place, done func(settled bool, err error)) {
	changes, votes := p.next(g.conf)
	switch {
	case g.stopped:
		done(false, g.stopError())
	case !g.isReady:
		done(false, NotLeaderError{g.lead})
	case !p.valid() || g.members.busy() || g.joint():
		done(false, ErrRefused)
	case g.node == nil: // even without changes: only Raft makes the commit index durable
		g.members.asked = func() { g.place(p, done) }
	case votes && !g.prepared(changes):
		done(false, ErrRefused)
	case votes && !slices.Contains(p.Voters, g.self):
		g.leaveTo(p, done)
	default:
		g.change(changes, func(err error) {
			if err != nil {
				done(false, err)
				return
			}
			rest, _ := p.next(g.conf)
			done(len(rest) == 0, nil)
		})
	}
}

// valid reports whether p has distinct nodes and an odd number of voters.
func (p *Place) valid() bool {
	seen := map[record.NodeID]bool{}
	for _, m := range slices.Concat(p.Voters, p.Learners) {
		if m.Node() == 0 || seen[m.Node()] {
			return false
		}
		seen[m.Node()] = true
	}
	return len(p.Voters)%2 == 1
}

// next returns the next step's changes, if any. The second result is true if they change voters
// or remove members.
func (p *Place) next(conf *raftpb.ConfState) (changes []*raftpb.ConfChangeSingle, votes bool) {
	add := func(t raftpb.ConfChangeType, m uint64) {
		changes = append(changes, &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(m)})
	}
	all := slices.Concat(p.Voters, p.Learners)
	for _, m := range all {
		if !isMember(conf, m) {
			add(raftpb.ConfChangeAddLearnerNode, uint64(m))
		}
	}
	if len(changes) > 0 {
		return changes, false
	}
	for _, m := range p.Voters {
		if !slices.Contains(conf.GetVoters(), uint64(m)) {
			add(raftpb.ConfChangeAddNode, uint64(m))
		}
	}
	for _, m := range p.Learners {
		if slices.Contains(conf.GetVoters(), uint64(m)) {
			add(raftpb.ConfChangeAddLearnerNode, uint64(m))
		}
	}
	for _, m := range slices.Concat(conf.GetVoters(), conf.GetLearners()) {
		if !slices.Contains(all, MemberID(m)) {
			add(raftpb.ConfChangeRemoveNode, m)
		}
	}
	if fault.On(fault.TwoVoters) && len(changes) > 1 {
		changes = changes[:1]
	}
	return changes, len(changes) > 0
}

// isMember reports whether id is a voter or a learner.
func isMember(conf *raftpb.ConfState, id MemberID) bool {
	return slices.Contains(conf.GetVoters(), uint64(id)) || slices.Contains(conf.GetLearners(), uint64(id))
}

// prepared reports whether all new voters have caught up. A lagging voter raises the
// quorum without contributing to it.
func (g *Group) prepared(changes []*raftpb.ConfChangeSingle) bool {
	for _, c := range changes {
		if c.GetType() == raftpb.ConfChangeAddNode && !g.caughtUp(MemberID(c.GetNodeId())) && !fault.On(fault.EarlyVote) {
			return false
		}
	}
	return true
}

// caughtUp reports whether a member follows the log closely.
func (g *Group) caughtUp(id MemberID) (ok bool) {
	g.node.WithProgress(func(i uint64, _ raft.ProgressType, p tracker.Progress) {
		if i == uint64(id) {
			ok = g.follows(&p)
		}
	})
	return ok
}

func (g *Group) follows(p *tracker.Progress) bool {
	return p.State == tracker.StateReplicate && p.RecentActive && p.Match+promoteLag >= uint64(g.Applied())
}

// leaveTo transfers leadership to a remaining voter, which then takes the next step.
func (g *Group) leaveTo(p *Place, done func(settled bool, err error)) {
	successor := g.successor(func(m MemberID) bool { return slices.Contains(p.Voters, m) })
	if successor == 0 {
		done(false, ErrRefused)
		return
	}
	g.handOver(successor, func(err error) {
		if err == nil {
			err = NotLeaderError{successor.Node()}
		}
		done(false, err)
	})
}

// change proposes a membership change. Given no changes, it only ensures that a majority knows
// that the latest change is committed.
func (g *Group) change(changes []*raftpb.ConfChangeSingle, done func(error)) {
	c := &g.members
	c.next++
	if len(changes) == 0 {
		c.done, c.applied = done, true
		g.sealChange()
		return
	}
	mark := binary.LittleEndian.AppendUint64(nil, uint64(g.term))
	mark = binary.LittleEndian.AppendUint64(mark, c.next)
	if err := g.node.ProposeConfChange(&raftpb.ConfChangeV2{Changes: changes, Context: mark}); err != nil {
		done(ErrRefused)
		return
	}
	c.done, c.mark = done, mark
}

// joint reports whether a joint change has not ended.
func (g *Group) joint() bool { return len(g.conf.GetVotersOutgoing()) > 0 }

// leaveJoint makes Raft try again to end a joint change. Raft drops the entry that does so during a
// leadership transfer, and retries only when it hears that an entry was applied, which in an idle
// group is never. A report of entry 0 triggers that retry and has no other effect.
func (g *Group) leaveJoint() {
	if g.isLeader && g.joint() {
		g.stepSelf(&raftpb.Message{
			Type: raftpb.MsgStorageApplyResp.Enum(), From: new(raft.LocalApplyThread), To: new(uint64(g.self)), Entries: []*raftpb.Entry{{}},
		})
	}
}

// learnCommit takes the commit index from a rejected pre-vote, during a joint change.
//
// A leader that commits its own removal may step down before any remaining voter has heard of
// that commit. The remaining voters then still need the votes of the removed members, which
// refuse if their logs are longer, and which cannot campaign themselves. To break this
// deadlock, a rejection names an entry that its sender has applied. Raft accepts a commit index
// only from a leader, so learnCommit passes Raft a fabricated heartbeat of the current term,
// and then tells Raft to forget that leader.
func (g *Group) learnCommit(refusal *raftpb.Message) {
	s, commit := g.node.BasicStatus(), refusal.GetCommit()
	if !g.joint() || s.RaftState != raft.StatePreCandidate || commit <= s.GetCommit() ||
		!g.logHolds(record.Index(commit), record.Term(refusal.GetLogTerm())) {
		return
	}
	g.stepRaft(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(refusal.GetFrom()), To: new(uint64(g.self)), Term: new(s.GetTerm()), Commit: new(commit),
	})
	g.stepRaft(&raftpb.Message{Type: raftpb.MsgForgetLeader.Enum()})
}

// changed advances the pending change after a configuration entry was applied.
func (g *Group) changed(mark []byte) {
	if c := &g.members; c.done != nil && !c.applied && bytes.Equal(mark, c.mark) {
		c.applied = true
	}
	g.sealChange()
}

// sealChange proposes the empty entry that follows a membership change. Raft drops that entry
// during a leadership transfer; the next tick then proposes it again.
func (g *Group) sealChange() {
	if c := &g.members; c.applied && !c.sealed && !g.joint() {
		c.sealed = g.node.Propose(nil) == nil
	}
}

// settled completes the pending change when this leader's empty entry is applied. After
// the change, the only such entry is that of sealChange.
func (c *memberChange) settled() {
	if done := c.done; done != nil && c.sealed {
		*c = memberChange{next: c.next}
		done(nil)
	}
}

// busy reports whether a change is under way.
func (c *memberChange) busy() bool { return c.done != nil || c.asked != nil }

// end answers the change under way when leadership is lost.
func (c *memberChange) end() {
	if asked := c.asked; asked != nil {
		c.asked = nil
		asked() // fails, as this member no longer leads
	}
	if done := c.done; done != nil {
		*c = memberChange{next: c.next}
		done(ErrUnknown)
	}
}
