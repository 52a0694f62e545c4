package replica

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/record"
)

// handOver is a leadership transfer in progress. New proposals are queued, and the proposals in
// flight commit before Raft transfers, so that no outcome is left unknown. Queued proposals are
// refused if the transfer succeeds, and proposed by this member if it fails.
type handOver struct {
	to    MemberID
	done  []func(error)
	asked bool // TransferLeader was called
	ticks int  // ticks since the transfer began; reset by TransferLeader
}

// HandOver transfers leadership to a node; 0 picks the most up-to-date voter. done runs
// on the group's loop, with nil once this member has stepped down, or with ErrRefused
// (no candidate, or none took over within a second or two), ErrNotLeader or ErrStopped.
func (g *Group) HandOver(to record.NodeID, done func(error)) {
	ok := g.loop.call(g, func() {
		g.handOver(g.successor(func(m MemberID) bool { return to == 0 || m.Node() == to }), done)
	})
	if !ok {
		done(ErrStopped)
	}
}

func (g *Group) handOver(successor MemberID, done func(error)) {
	switch h := g.handing; {
	case g.stopped:
		done(g.stopError())
	case !g.isLeader:
		done(NotLeaderError{g.lead})
	case successor == 0 || h != nil && h.to != successor:
		done(ErrRefused)
	case h != nil:
		h.done = append(h.done, done)
	default:
		g.handing = &handOver{to: successor, done: []func(error){done}}
	}
}

// successor returns the most up-to-date other voter that the given filter accepts, or 0.
func (g *Group) successor(may func(MemberID) bool) (best MemberID) {
	if g.node == nil || !g.isLeader {
		return 0
	}
	var most uint64
	g.node.WithProgress(func(i uint64, _ raft.ProgressType, p tracker.Progress) {
		id := MemberID(i)
		if id == g.self || !slices.Contains(g.conf.GetVoters(), i) || !may(id) {
			return
		}
		if score := 2 * p.Match; best == 0 || score+active(&p) > most {
			best, most = id, score+active(&p)
		}
	})
	return best
}

// active returns 1 for a recently active member, otherwise 0.
func active(p *tracker.Progress) uint64 {
	if p.RecentActive {
		return 1
	}
	return 0
}

// goOnHandingOver asks Raft for the transfer once nothing is in flight.
func (g *Group) goOnHandingOver() {
	if h := g.handing; h != nil && !h.asked && (len(g.inFlight) == 0 || h.ticks >= handOverTicks) {
		h.asked, h.ticks = true, 0
		g.node.TransferLeader(uint64(h.to))
		g.loop.touchLater(g)
	}
}

// tickHandOver fails the transfer once Raft has abandoned it.
func (g *Group) tickHandOver() {
	h := g.handing
	if h == nil {
		return
	}
	h.ticks++
	if h.asked && h.ticks > electionTicks+1 {
		g.endHandOver(ErrRefused)
	}
}

// checkSuccessor fails a transfer whose target is no longer a voter. The timeout in
// tickHandOver is not enough, because the sole member of a group gets no ticks.
func (g *Group) checkSuccessor() {
	if h := g.handing; h != nil && !slices.Contains(slices.Concat(g.conf.GetVoters(), g.conf.GetVotersOutgoing()), uint64(h.to)) {
		g.endHandOver(ErrRefused)
	}
}

// endHandOver reports the transfer's result to its callers.
func (g *Group) endHandOver(err error) {
	if h := g.handing; h != nil {
		g.handing = nil
		for _, done := range h.done {
			done(err)
		}
	}
}

// successorOf adds the transfer's target to a NotLeaderError that names no leader.
func (h *handOver) successorOf(err error) error {
	if not, ok := errors.AsType[NotLeaderError](err); ok && not.Leader == 0 && h != nil {
		return NotLeaderError{h.to.Node()}
	}
	return err
}

// CommitDelay returns for how long this leader's oldest entry has waited to be committed and applied, in
// steps of 100 ms. It is 0 on a follower. Any goroutine may call it.
func (g *Group) CommitDelay() time.Duration {
	return time.Duration(g.commitDelay.Load()) * tickInterval
}

func (g *Group) tickCommitDelay() {
	oldest := 0
	for _, b := range g.inFlight {
		b.ticks++
		oldest = max(oldest, b.ticks)
	}
	g.commitDelay.Store(int64(oldest))
}

// Abdicate makes a leader step down at once, so that the other voters elect one of them. Unlike HandOver it
// needs no voter to receive the entries in flight, whose outcome is therefore unknown. Any goroutine may call it.
func (g *Group) Abdicate() {
	g.loop.call(g, func() {
		successor := g.successor(func(MemberID) bool { return true })
		if successor == 0 || g.stopped || g.commitDelay.Swap(0) == 0 {
			return
		}
		// The entries that still trickle in would put off the followers' election, until this member wins it.
		g.sendRaft(&raftpb.Message{
			Type: raftpb.MsgTimeoutNow.Enum(), From: new(uint64(g.self)), To: new(uint64(successor)), Term: new(uint64(g.term)),
		})
		g.host.logger.Warn("commits are late: stepping down as leader", "group", uint32(g.id))
		g.stepDown(uint64(successor))
	})
}

// abdicate steps down when nothing commits although a majority responds, because another member
// might be able to reach a majority that can write.
func (g *Group) abdicate() {
	others := slices.DeleteFunc(slices.Clone(g.conf.GetVoters()), func(v uint64) bool { return v == uint64(g.self) })
	if len(others) == 0 || len(g.offers) > 0 { // a member that receives a snapshot will soon be able to write
		return
	}
	g.host.logger.Warn("commits are stalled: stepping down as leader", "group", uint32(g.id))
	g.stepDown(others[0])
}

// stepDown makes this leader a follower by passing Raft a fabricated message from another
// member with a higher term. It also delays this member's next campaign.
func (g *Group) stepDown(other uint64) {
	g.restTicks = 2 * electionTicks
	g.stepRaft(&raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), From: new(other), To: new(uint64(g.self)), Term: new(uint64(g.term) + 1),
	})
}

// unreachable tells Raft that entries in flight to a node were lost.
func (g *Group) unreachable(node record.NodeID) {
	if g.node == nil || !g.isLeader {
		return
	}
	for _, id := range slices.Concat(g.conf.GetVoters(), g.conf.GetLearners()) {
		if MemberID(id).Node() == node {
			g.node.ReportUnreachable(id)
		}
	}
}
