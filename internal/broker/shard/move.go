package shard

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// ReplicaInfo describes this node's replica of a data shard.
type ReplicaInfo struct {
	Shard record.ShardID
	// Revision is that of the replica's Raft id; see member.Placement.Added.
	Revision uint32
	// Bytes estimates the size of the replica's records on this node's disk. Copied is the size of
	// a snapshot that it is receiving, so far.
	Bytes, Copied int64
}

// Replicas describes the replicas of data shards that this node has, including those that clients
// do not use, in order. It visits every partition.
func (n *Node) Replicas() (all []ReplicaInfo) {
	var held []*Partition
	n.handles.Lock()
	for _, p := range n.handles.byID {
		if p.held.Load() {
			held = append(held, p)
		}
	}
	n.handles.Unlock()
	bytes := map[*Shard]int64{}
	for _, p := range held {
		bytes[p.shard] += p.LastReplica().LocalBytes()
	}
	for _, id := range n.Shards() {
		s := n.Shard(id)
		if g := s.Group(); g != nil {
			all = append(all, ReplicaInfo{Shard: id, Revision: g.Self().Revision(), Bytes: bytes[s], Copied: g.Copied()})
		}
	}
	return all
}

// beginMove returns the callback that ends an addition or removal of the replica, or nil after
// failing done because another one is under way.
func (s *Shard) beginMove(done func(error)) func(error) {
	switch {
	case s.Closed():
		done(replica.ErrStopped)
	case s.moving.Swap(true):
		done(fmt.Errorf("%w: the replica of shard %d is being added or dropped", replica.ErrBusy, s.id))
	default:
		return func(err error) {
			s.moving.Store(false)
			done(err)
		}
	}
	return nil
}

// AddReplica is replica.Host.Add for the shard. It does nothing if the node has that replica, and first
// drops an older one, as DropReplica does. Further errors: ErrBusy, ErrStopped.
func (s *Shard) AddReplica(revision uint32, founders []record.NodeID, owns func(record.PartitionID) bool, done func(error)) {
	done = s.beginMove(done)
	if done == nil {
		return
	}
	add := func(err error) {
		if err != nil {
			done(err)
			return
		}
		s.node.Host.Add(s.id, s, revision, founders, func(err error) {
			if err == nil { // this runs on the shard's loop
				s.stored = true
				s.reconsider()
			}
			done(err)
		})
	}
	switch g := s.Group(); {
	case g == nil:
		add(nil)
	case g.Self() == replica.MemberOf(s.node.ID, revision):
		done(nil)
	default:
		s.dropGroup(g, revision, owns, add)
	}
}

// DropReplica is replica.Group.Drop for the shard, and does nothing without a replica. Further errors:
// ErrBusy, ErrStopped.
func (s *Shard) DropReplica(revision uint32, owns func(record.PartitionID) bool, done func(error)) {
	done = s.beginMove(done)
	if done == nil {
		return
	}
	if g := s.Group(); g != nil {
		s.dropGroup(g, revision, owns, done)
		return
	}
	done(nil)
}

// dropGroup also removes the partitions that the replica still has although the catalog has deleted them.
func (s *Shard) dropGroup(g *replica.Group, revision uint32, owns func(record.PartitionID) bool, done func(error)) {
	g.Drop(revision, func(id record.PartitionID) bool { return owns(id) || s.lastParts[id] != nil }, func(err error) {
		s.lastParts = nil
		done(err)
	})
}

// Dropped implements replica.Movable. The shard is remote already. Its handles stay valid, since the
// partitions live on elsewhere.
func (s *Shard) Dropped() {
	atomicptr.Store(&s.group, nil)
	clear(s.remoteSenders)
	for id, p := range s.parts {
		p.held.Store(false)
		p.state, p.compacted = nil, false
		if id.Hidden() {
			s.node.Forget(id)
		}
	}
	s.lastParts, s.parts = s.parts, nil
	if err := s.Restore(func(func(key, value []byte) error) error { return nil }); err != nil {
		panic(fmt.Sprintf("shard %d cannot be emptied: %v", s.id, err))
	}
}
