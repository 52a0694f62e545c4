package shard

import (
	"cmp"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file decides whether a node's clients use its own replica of a shard (ADR 54):
//
//	             AddReplica                 votes, and has caught up
//	no replica ──────────────► replica, ───────────────────────────► replica,
//	 (remote)  ◄────────────── remote   ◄─────────────────────────── local
//	             DropReplica                no longer to vote
//
// A remote replica applies entries like any other, but a learner may be hours behind, and a removed
// replica gets no more entries. So clients see it no more than they would see a missing one. The same
// holds for a replica that is starved of disk space (ADR 69).

// layout is what a node derives from the cluster's members. It is immutable.
type layout struct {
	// movable is set in a cluster. others then lists all other nodes, ascending.
	movable bool
	others  []record.NodeID
	// spread means that there are more nodes for data than a shard has replicas, so that shards move
	// routinely. partial means that some node may lack some shard.
	spread, partial bool
}

// replicasPerShard is the number of voters that a data shard has at most, except during a move.
const replicasPerShard = 3

// publishLayout is called on the metadata group's loop when the members or placements have changed.
func (n *Node) publishLayout(s *member.Snapshot) {
	l := &layout{movable: s.AllowsGateways()}
	if l.movable {
		all := s.Nodes()
		l.spread = len(all)-len(s.Gateways()) > replicasPerShard
		for _, o := range all {
			if o.ID != n.ID {
				l.others = append(l.others, o.ID)
				l.partial = l.partial || l.spread || slices.ContainsFunc(n.Shards(), func(id record.ShardID) bool { return !s.Placement(id).Has(o.ID) })
			}
		}
	}
	atomicptr.Store(&n.layout, l)
	for _, id := range n.Shards() {
		shard := n.Shard(id)
		if l.movable && shard.Group() != nil {
			shard.MembersChanged()
		}
		if shard.wantsAccounting() && shard.Leads() {
			shard.Post(shard.startAccounting)
		}
		shard.noteRecovery(s.Recovery(id))
	}
}

// otherNodes returns the other nodes at which shards may be remote, ascending. They include the
// connected nodes that this node's metadata does not have yet.
func (n *Node) otherNodes() []record.NodeID {
	s, l := atomicptr.Load(&n.level.members), atomicptr.Load(&n.layout)
	if !l.movable {
		return nil
	}
	ids := slices.Clone(l.others)
	for key := range n.connected.Range {
		if id := key.(record.NodeID); s.Node(id) == nil {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// MembersChanged implements replica.Movable. Any goroutine may call it.
func (s *Shard) MembersChanged() { s.Post(s.reconsider) }

// Stopping implements replica.Movable.
func (s *Shard) Stopping() { s.reconsider() }

// belongsHere reports whether the node's clients should use its replica.
func (s *Shard) belongsHere() bool {
	g, n := s.Group(), s.node
	if g == nil || g.Dropped() {
		return false
	}
	status, l := g.Status(), atomicptr.Load(&n.layout)
	switch {
	case s.Leads(), fault.On(fault.LearnerIsLocal):
		return true
	case g.Starved() && !fault.On(fault.FullStaysLocal):
		return false
	case !l.spread && !s.Remote():
		// Every node is to have every shard. One that has just joined waits for its copy.
		return status.Member || !n.Sparse && !(l.movable && s.stored)
	}
	members := atomicptr.Load(&n.level.members)
	if members == nil {
		return false
	}
	p := members.Placement(s.id)
	if replica.MemberOf(n.ID, p.Added(n.ID)) != status.Self {
		return false
	}
	if l.spread {
		return status.Votes && slices.Contains(p.Voters, n.ID)
	}
	return status.Member && p.Has(n.ID)
}

// reconsider makes the shard local or remote, as it should be. It is called on the shard's loop.
func (s *Shard) reconsider() {
	s.noteStarved()
	here := s.belongsHere()
	s.away.returning = here && s.Remote()
	switch {
	case s.away.returning:
		s.tryLocal(s.Group().Applied())
		if s.Remote() && !s.away.rechecking && !s.Closed() {
			s.away.rechecking = true
			s.node.Clock.AfterFunc(ResendDelay, func() {
				s.Post(func() {
					s.away.rechecking = false
					s.reconsider()
				})
			})
		}
	case !here && !s.Remote():
		s.becomeRemote()
	}
}

// appliedRemotely is called after a remote replica has applied an entry, which may have answered
// the node's clients.
func (s *Shard) appliedRemotely(i record.Index) {
	s.NoteSeen(i)
	if s.away.returning {
		s.tryLocal(i)
	}
}

// tryLocal makes the shard local if no client can notice: the replica follows the same leader, has
// applied all that the node has seen, and has not skipped a pending command in a snapshot.
func (s *Shard) tryLocal(applied record.Index) {
	if fault.On(fault.LearnerIsLocal) {
		s.becomeLocal(math.MaxUint64)
	} else if leader, term := s.Group().Leader(); leader != 0 && leader == s.Leader() &&
		term == s.Term() && !s.proposalQueue.waitsBelow(s.nextSenderSeq()) {
		s.becomeLocal(applied)
	}
}

// becomeLocal switches the clients to this node's replica, unless they have seen more than the
// given index.
func (s *Shard) becomeLocal(applied record.Index) {
	unanswered, ok := s.node.queries.makeLocal(s, applied)
	if !ok {
		return
	}
	s.away.returning = false
	for _, p := range s.parts {
		p.showSettings()
	}
	s.proposalQueue.restored(s.nextSenderSeq())
	s.indexRequests.failAll(replica.ErrNotLeader)
	s.localityChanged()
	for _, a := range unanswered {
		s.node.Query(s.id, a.query, a.freshness, a.done)
	}
}

// becomeRemote switches the clients to the leader. What they have seen of the replica becomes the
// least that they will see.
func (s *Shard) becomeRemote() {
	s.NoteSeen(s.Seen())
	parts := s.Partitions()
	for _, p := range parts {
		p.noteBounds(p.LastReplica().Bounds())
	}
	s.remote.Store(true)
	for _, p := range parts {
		if p.uncataloged.Load() { // the replica may never apply the deletion
			p.markDeleted()
		}
	}
	s.node.BecameRemote(s.id)
	s.noteHeard()
	s.watchLeader(announceTimeout)
	s.localityChanged()
}

// localityChanged makes everything that waits for the shard ask again, by the new route.
func (s *Shard) localityChanged() {
	s.proposalQueue.leaderChanged(s.Leader(), false) // this tells the leader whether to send results
	for _, c := range s.components {
		if w, ok := c.(LocalityWatcher); ok {
			w.LocalityChanged()
		}
	}
	for _, p := range s.node.partitionsOf(s) {
		p.waiters.wakeAll()
	}
}

// partitionsOf returns the handles of a shard's partitions by id, whether a replica has them or not.
func (n *Node) partitionsOf(s *Shard) (all []*Partition) {
	n.handles.Lock()
	for _, p := range n.handles.byID {
		if p.shard == s {
			all = append(all, p)
		}
	}
	n.handles.Unlock()
	slices.SortFunc(all, func(a, b *Partition) int { return cmp.Compare(a.id, b.id) })
	return all
}

// replicaHearsLeader reports whether Raft confirms a remote shard's leader in place of announcements.
// In a spread cluster only a voter's word counts, because a learner never notices a silent leader.
func (s *Shard) replicaHearsLeader() bool {
	g := s.Group()
	if g == nil {
		return false
	}
	status := g.Status()
	return status.Leader == s.Leader() && status.Term == s.Term() && (status.Votes || !atomicptr.Load(&s.node.layout).spread)
}
