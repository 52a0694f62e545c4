package member

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

func (s *State) setRetiring(cmd *SetRetiring) error {
	if err := s.snapshot.require(MovableReplicas); err != nil {
		return err
	}
	old, err := s.living(cmd.Node)
	if err != nil {
		return err
	}
	// CheckRetire has looked at this, but two requests may have passed it at the same time.
	staying := slices.DeleteFunc(s.snapshot.DataNodes(), func(n *Node) bool { return n.Retiring || n == old })
	if cmd.Retiring && len(staying) < Replicas && len(s.snapshot.Placement(record.MetadataShard).Voters) >= Replicas {
		return fmt.Errorf("%w: only %d nodes with data would be left", ErrInvalid, len(staying))
	}
	n := *old
	n.Retiring = cmd.Retiring
	s.put(&n)
	return nil
}

func (s *State) retire(cmd *Retire) error {
	old, err := s.living(cmd.Node)
	switch {
	case err != nil:
		return err
	case cmd.IfRetiring && !old.Retiring:
		return fmt.Errorf("%w: node %d is not retiring", ErrStale, cmd.Node)
	case !s.snapshot.free(cmd.Node):
		return fmt.Errorf("%w: node %d keeps shards", ErrInvalid, cmd.Node)
	}
	if p := s.snapshot.Placement(record.MetadataShard); p.Has(old.ID) {
		next := &Place{After: p.Revision, Voters: p.Voters, Learners: without(p.Learners, old.ID), Leader: p.Leader, Move: p.Move}
		if p.Move.To == old.ID {
			next.Move = Move{}
		}
		if _, err := s.place(next); err != nil {
			return err // unreachable: the rest of a valid placement is valid
		}
	}
	n := *old
	n.Retired, n.Retiring = true, false
	s.put(&n)
	for _, id := range s.snapshot.Shards() {
		if p := s.snapshot.places[id]; slices.Contains(p.former, n.ID) || slices.Contains(p.leaving, n.ID) {
			next := *p
			next.former, next.leaving = without(p.former, n.ID), without(p.leaving, n.ID)
			s.putPlace(id, &next)
		}
	}
	return nil
}

// Departing reports whether a node is retired, or is retiring and holds no data any more. Its connections
// are then expected to end.
func (s *Snapshot) Departing(id record.NodeID) bool {
	n := s.Node(id)
	return n != nil && (n.Retired || n.Retiring && s.free(id))
}

// free reports whether no group needs a node. With MovableReplicas, the metadata group does not
// need a learner, unless that learner may still vote in the Raft group.
func (s *Snapshot) free(id record.NodeID) bool {
	if len(s.places) == 0 || s.Has(MovableReplicas) && len(s.places) == 1 { // the data shards are not placed yet
		return id != s.founder
	}
	for shard, p := range s.places {
		mereLearner := shard == record.MetadataShard && slices.Contains(p.Learners, id) && (p.Done() || s.IsGateway(id))
		if p.Keeps(id) && !mereLearner {
			return false
		}
	}
	return true
}
