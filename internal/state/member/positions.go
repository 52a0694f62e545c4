package member

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// planPositions is Plan at feature level 1, where all nodes hold all shards.
//
// With one or two nodes only the first is a voter, because two voters would lose their quorum
// if either failed. With a third node both new nodes become voters, once they have caught up on
// all shards; until then losing them does no harm.
//
// A position is one node together with any nodes that are replacing it. The newest replacement
// takes over shard by shard, as soon as it has caught up on each. There are three positions; a
// further node that replaces no node is retired.
func (s *Snapshot) planPositions(f *Facts) (plan Plan) {
	voters, learners := s.positions(f.Shards)
	placed := slices.Concat(voters, learners)
	if (len(voters)+len(learners))%2 == 1 && s.caughtUp(f, learners) {
		voters, learners = append(voters, learners...), nil
	}
	for _, id := range f.Shards {
		old := s.Placement(id)
		next := s.fill(f, id, voters, learners)
		if !next.Equal(old) {
			plan.Commands = append(plan.Commands, &Place{Shard: id, After: old.Revision, Voters: next.Voters, Learners: next.Learners})
		}
	}
	if len(plan.Commands) > 0 {
		return plan
	}
	for _, n := range s.Nodes() {
		if (s.successor(n.ID) != n.ID || !slices.Contains(placed, s.position(n.ID))) && s.free(n.ID) {
			plan.Commands = append(plan.Commands, &Retire{Node: n.ID})
		}
	}
	return plan
}

// Full reports whether all positions are taken, so that a further node must replace one. From
// feature level 2 on, a cluster is never full.
func (s *Snapshot) Full() bool {
	if s.FeatureLevel() >= Level2 {
		return false
	}
	voters, learners := s.positions(nil)
	return len(voters)+len(learners) == Replicas
}

// line returns the nodes that share a position (see planPositions) and are not retired, sorted by id.
// The first is the node being replaced, and the last is its successor. A chain of replacements
// is also followed through retired nodes.
func (s *Snapshot) line(id record.NodeID) (line []record.NodeID) {
	first := s.origin(id)
	for _, n := range s.Nodes() {
		if s.origin(n.ID) == first {
			line = append(line, n.ID)
		}
	}
	return line
}

// origin returns the node with which a chain of replacements began.
func (s *Snapshot) origin(id record.NodeID) record.NodeID {
	for n := s.Node(id); n != nil && n.Replaces != 0; n = s.Node(id) {
		id = n.Replaces
	}
	return id
}

// position returns the oldest unretired node that the given node replaces, or the given node if
// it replaces none.
func (s *Snapshot) position(id record.NodeID) record.NodeID {
	return slices.Min(append(s.line(id), id))
}

// successor returns the node that will finally take a node's position: its newest replacement,
// or the node itself.
func (s *Snapshot) successor(id record.NodeID) record.NodeID {
	return slices.Max(append(s.line(id), id))
}

// positions returns the positions that are voters, and those that are still learners.
func (s *Snapshot) positions(shards []record.ShardID) (voters, learners []record.NodeID) {
	for _, id := range shards {
		p := s.Placement(id)
		if len(p.Voters) > len(voters) { // a voter in one shard must become a voter in all
			voters = voters[:0]
			for _, n := range p.Voters {
				voters = append(voters, s.position(n))
			}
		}
	}
	add := func(n record.NodeID) {
		if n = s.position(n); len(voters)+len(learners) < Replicas && !slices.Contains(voters, n) && !slices.Contains(learners, n) {
			learners = append(learners, n)
		}
	}
	for _, id := range shards {
		for _, n := range s.Placement(id).Learners {
			add(n)
		}
	}
	for _, n := range s.Nodes() {
		add(n.ID)
	}
	return voters, learners
}

// caughtUp reports whether the successors of these positions have caught up on all shards.
func (s *Snapshot) caughtUp(f *Facts, positions []record.NodeID) bool {
	for _, id := range f.Shards {
		p := s.Placement(id)
		for _, position := range positions {
			if successor := s.successor(position); !slices.Contains(p.Voters, successor) && !(slices.Contains(p.Learners, successor) && f.Holds(id, successor)) {
				return false
			}
		}
	}
	return true
}

// fill assigns nodes to the positions of one shard. A successor starts as a learner.
func (s *Snapshot) fill(f *Facts, id record.ShardID, voters, learners []record.NodeID) (next Placement) {
	now := s.Placement(id)
	take := func(position record.NodeID) record.NodeID {
		successor := s.successor(position)
		votes := slices.Contains(now.Voters, successor) && !fault.On(fault.FlappingPlan)
		holds := slices.Contains(now.Learners, successor) && f.Holds(id, successor) || fault.On(fault.VoteBeforeCopy)
		if successor == position || votes || holds {
			return successor
		}
		next.Learners = append(next.Learners, successor)
		for _, n := range slices.Concat(now.Voters, now.Learners) {
			if n != successor && s.position(n) == position {
				return n
			}
		}
		return position
	}
	for _, position := range voters {
		next.Voters = append(next.Voters, take(position))
	}
	for _, position := range learners {
		if n := take(position); !slices.Contains(next.Learners, n) {
			next.Learners = append(next.Learners, n)
		}
	}
	slices.Sort(next.Voters)
	slices.Sort(next.Learners)
	return next
}
