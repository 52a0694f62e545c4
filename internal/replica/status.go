package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// Status is the local member's view of a group.
type Status struct {
	Leader record.NodeID // 0 if unknown
	Term   record.Term
	// Ready is set if this member leads and has applied all entries of earlier terms, so that
	// it can process proposals.
	Ready bool
	// Voters and Learners are as of the last applied entry. Joint is set during joint
	// consensus.
	Voters, Learners []record.NodeID
	Joint            bool
	Applied          record.Index
	// Self is this member. Member is set if it is among the voters and learners, and Votes if it is
	// a voter. Voters and Learners may name an earlier or later replica on this node instead.
	Self          MemberID
	Member, Votes bool
	// Peers are the other members, as the leader sees them; renewed at least every second.
	Peers []Peer
	// Differs lists the members whose committed entries have recently conflicted with this
	// member's. Diverged lists the conflicting members that have stopped, after this member
	// confirmed that a majority follows it.
	Differs, Diverged []record.NodeID
}

// Peer is a member as its leader sees it.
type Peer struct {
	Node  record.NodeID
	Voter bool
	// Active is set if the member has answered recently, CaughtUp if it lacks only a few
	// committed entries, which are neither large nor old.
	Active, CaughtUp bool
	Behind           uint64 // entries
}

// Status returns the group's status. Its slices must not be modified.
func (g *Group) Status() Status {
	s := *atomicptr.Load(&g.status)
	s.Applied = g.Applied()
	if p := atomicptr.Load(&g.peers); p != nil && s.Ready {
		s.Peers = *p
	}
	return s
}

// Shared reports whether the group has a voter other than this node.
func (g *Group) Shared() bool {
	voters := atomicptr.Load(&g.status).Voters
	return len(voters) != 1 || voters[0] != g.host.node
}

// Closed reports whether the host has closed: nothing that is posted runs any more.
func (g *Group) Closed() bool { return Loop{g.loop}.Closed() }

// HasMember reports whether a node is a voter or a learner as of the last entry applied.
func (g *Group) HasMember(n record.NodeID) bool {
	s := atomicptr.Load(&g.status)
	return slices.Contains(s.Voters, n) || slices.Contains(s.Learners, n)
}

// HasVoter reports whether a node is a voter as of the last entry applied.
func (g *Group) HasVoter(n record.NodeID) bool {
	return slices.Contains(atomicptr.Load(&g.status).Voters, n)
}

// Self returns this member's Raft id.
func (g *Group) Self() MemberID { return atomicptr.Load(&g.status).Self }

// Leader returns the leader, 0 if unknown, and the term.
func (g *Group) Leader() (record.NodeID, record.Term) {
	s := atomicptr.Load(&g.status)
	return s.Leader, s.Term
}

// IsLeader reports whether this member leads and has applied all entries of earlier terms, so
// that it can process proposals.
func (g *Group) IsLeader() bool { return atomicptr.Load(&g.status).Ready }

// Applied returns the index of the last entry applied.
func (g *Group) Applied() record.Index { return record.Index(g.applied.Load()) }

// Members returns the voters and learners as of the last entry applied.
func (g *Group) Members() (voters, learners []record.NodeID) {
	s := atomicptr.Load(&g.status)
	return slices.Clone(s.Voters), slices.Clone(s.Learners)
}

// publish updates the status that other goroutines read.
func (g *Group) publish() {
	g.judgeTakeover()
	differs, diverged := g.conflicts()
	atomicptr.Store(&g.status, &Status{
		Leader: g.lead, Term: g.term, Ready: g.isReady,
		Voters: nodes(g.conf.GetVoters()), Learners: nodes(g.conf.GetLearners()), Joint: g.joint(),
		Self: g.self, Member: isMember(g.conf, g.self), Votes: slices.Contains(g.conf.GetVoters(), uint64(g.self)),
		Differs: differs, Diverged: diverged,
	})
	g.peerTicks = 0
	g.dropFormerPeers()
}

// dropFormerPeers takes removed members out of Status.Peers. tickPeers would not, once a leader
// that is left alone has suspended Raft.
func (g *Group) dropFormerPeers() {
	if old := atomicptr.Load(&g.peers); old != nil {
		s := atomicptr.Load(&g.status)
		atomicptr.Store(&g.peers, new(slices.DeleteFunc(slices.Clone(*old), func(p Peer) bool {
			return !slices.Contains(s.Voters, p.Node) && !slices.Contains(s.Learners, p.Node)
		})))
	}
}

// tickPeers refreshes the members' progress for Status.
func (g *Group) tickPeers() {
	if !g.isReady {
		return
	}
	if g.ticks%lagTicks == 0 {
		g.appliedEarlier = [2]record.Index{g.appliedEarlier[1], g.Applied()}
	}
	g.peerTicks--
	if g.peerTicks > 0 {
		return
	}
	g.peerTicks = peerTicks
	g.checkReplicated()
	var all []Peer
	last := uint64(g.log.log.LastIndex())
	g.node.WithProgress(func(i uint64, t raft.ProgressType, p tracker.Progress) {
		if i == uint64(g.self) {
			return
		}
		all = append(all, Peer{
			Node: MemberID(i).Node(), Voter: t == raft.ProgressTypePeer, Active: p.RecentActive, CaughtUp: g.inSync(&p),
			Behind: last - min(p.Match, last),
		})
	})
	atomicptr.Store(&g.peers, &all)
	if slices.ContainsFunc(all, func(p Peer) bool { return !p.CaughtUp }) {
		g.peerTicks = 1 // refresh soon: a node's readiness depends on CaughtUp
	}
}

// inSync computes the value of Peer.CaughtUp for a member.
func (g *Group) inSync(p *tracker.Progress) bool {
	match, log := record.Index(p.Match), &g.cut.log
	return g.follows(p) && match >= g.appliedEarlier[0] && log.upTo(g.Applied()) <= log.upTo(match)+lagBytes
}
