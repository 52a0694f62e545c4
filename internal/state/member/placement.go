package member

import (
	"fmt"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Placement lists the nodes that hold a shard's replicas. It is immutable.
type Placement struct {
	// Revision increases across all shards. 0 is the initial placement, on the founder alone.
	Revision uint32
	// Voters are 1, 3 or 5 nodes; Learners have a replica but no vote. Both are sorted.
	Voters, Learners []record.NodeID
	// Leader is the voter that should lead, or 0; see Preferred.
	Leader record.NodeID
	// Move is the move under way, if any. Its target is first a learner, and then a voter in the
	// place of its source. Placed ends it.
	Move Move
	// Settled is the revision of the latest placement that the Raft group is known to have
	// reached, 0 if none is. Settled <= Revision.
	Settled uint32
	// Set is the first shard of the AddShards that created this shard, 0 for the cluster's first
	// shards. Initial means that this is still the placement of that command, so that the voters
	// may create the Raft group.
	Set     record.ShardID
	Initial bool
	// settledVoters are the voters at revision Settled.
	settledVoters []record.NodeID
	// leaving lists the nodes that were removed after revision Settled. The Raft group may still
	// need them.
	leaving []record.NodeID
	// former lists the nodes that once held a replica and could get one again.
	former []record.NodeID
	// p.again maps each node that lost its replica and later got a new one to the placement
	// revision that added the new replica.
	again map[record.NodeID]uint32
}

// Move is the replacement of one voter of a shard by another node.
type Move struct {
	From, To record.NodeID
	Reason   Reason
}

// Reason says why a replica moves. The numbers are part of the log's format.
type Reason uint8

// The reasons for a move.
const (
	ForReplace Reason = iota + 1 // a node has joined in the place of the source
	ForRepair                    // the source has been silent for too long
	ForRacks                     // the shard will span more racks
	ForRetire                    // the source is retiring
	ForDisk                      // the source's disk is too full
	ForBalance                   // the numbers of replicas become more even
	ForManual                    // an operator has asked for it
	ForLoad                      // bytes or load become more even
	reasons
)

// String returns the reason's name, "" for none.
func (r Reason) String() string {
	return [reasons + 1]string{"", "replace", "repair", "racks", "retire", "disk", "balance", "manual", "load"}[min(r, reasons)]
}

// Added distinguishes a node's current replica of the shard from replicas that the node held
// earlier, whose Raft state is gone. It returns 0 for the node's first replica, and otherwise
// the placement revision that added the node again.
func (p *Placement) Added(n record.NodeID) uint32 { return p.again[n] }

// Has reports whether a node is to hold a replica of the shard.
func (p *Placement) Has(n record.NodeID) bool {
	return slices.Contains(p.Voters, n) || slices.Contains(p.Learners, n)
}

// Keeps reports whether a node must keep its replica: the placement has the node, or its removal
// is not yet Placed.
func (p *Placement) Keeps(n record.NodeID) bool { return p.Has(n) || slices.Contains(p.leaving, n) }

// Released reports whether a node must drop its replica: its removal has been Placed.
func (p *Placement) Released(n record.NodeID) bool {
	return p.Settled > 0 && slices.Contains(p.former, n)
}

// Done reports whether the Raft group is known to have reached this placement. It is always false
// without MovableReplicas.
func (p *Placement) Done() bool { return p.Settled == p.Revision && p.Settled > 0 }

// Copying reports whether the target of a move is still a learner.
func (p *Placement) Copying() bool { return p.Move.To != 0 && !slices.Contains(p.Voters, p.Move.To) }

// Preferred returns the voter that should lead the given shard, whose placement p is.
func (p *Placement) Preferred(id record.ShardID) record.NodeID {
	if p.Leader != 0 {
		return p.Leader
	}
	return p.Voters[int(id)%len(p.Voters)]
}

// Equal reports whether two placements have the same voters and learners.
func (p *Placement) Equal(o *Placement) bool {
	return slices.Equal(p.Voters, o.Voters) && slices.Equal(p.Learners, o.Learners)
}

// Placement returns where a shard is kept.
func (s *Snapshot) Placement(id record.ShardID) *Placement {
	if p := s.places[id]; p != nil {
		return p
	}
	return &Placement{Voters: []record.NodeID{s.founder}}
}

// Shards returns the ids of the groups that have been placed, ascending. Once the cluster has a
// second node with data, these are all groups, the metadata group among them.
func (s *Snapshot) Shards() []record.ShardID { return slices.Sorted(maps.Keys(s.places)) }

func (s *State) place(cmd *Place) (Result, error) {
	old := s.snapshot.Placement(cmd.Shard)
	if old.Revision != cmd.After {
		return Result{}, fmt.Errorf("%w: shard %d has revision %d", ErrStale, cmd.Shard, old.Revision)
	}
	// Placed does not change the revision, so a plan to return to the previous voters can arrive
	// after one of them was told to drop its replica.
	if i := slices.IndexFunc(cmd.Voters, old.Released); i >= 0 {
		return Result{}, fmt.Errorf("%w: node %d has given up shard %d", ErrStale, cmd.Voters[i], cmd.Shard)
	}
	if err := s.checkPlace(cmd); err != nil {
		return Result{}, err
	}
	s.root(func(next *Snapshot) { next.revision++ })
	s.putPlace(cmd.Shard, old.next(s.snapshot.revision, cmd, s.snapshot.Has(MovableReplicas)))
	return Result{Revision: s.snapshot.revision}, nil
}

// checkPlace validates everything in a Place but its revision.
func (s *State) checkPlace(cmd *Place) error {
	now, nodes := s.snapshot, slices.Concat(cmd.Voters, cmd.Learners)
	if slices.ContainsFunc(cmd.Voters, now.IsGateway) || cmd.Shard != record.MetadataShard && slices.ContainsFunc(nodes, now.IsGateway) {
		return fmt.Errorf("%w: a gateway is only a learner of the metadata group", ErrInvalid)
	}
	bounded := cmd.Shard != record.MetadataShard || !now.Has(MovableReplicas)
	if n := len(cmd.Voters); n%2 == 0 || n > MaxVoters || bounded && len(nodes) > maxReplicas {
		return fmt.Errorf("%w: a shard has 1, 3 or 5 voters, not %d", ErrInvalid, n)
	}
	if !ascends(cmd.Voters) || !ascends(cmd.Learners) {
		return fmt.Errorf("%w: nodes must be sorted and distinct", ErrInvalid)
	}
	for i, id := range nodes {
		if _, err := s.living(id); err != nil && !s.retiredInPlace(cmd.Shard, id) {
			return err
		}
		if i >= len(cmd.Voters) && slices.Contains(cmd.Voters, id) {
			return fmt.Errorf("%w: node %d twice", ErrInvalid, id)
		}
	}
	if !cmd.needsMovableReplicas() {
		return nil
	}
	if cmd.Leader != 0 && !slices.Contains(cmd.Voters, cmd.Leader) {
		return fmt.Errorf("%w: the preferred leader, node %d, is not a voter", ErrInvalid, cmd.Leader)
	}
	if m := cmd.Move; m != (Move{}) {
		oneVotes := slices.Contains(cmd.Voters, m.From) != slices.Contains(cmd.Voters, m.To)
		if m.Reason.String() == "" || now.Node(m.From) == nil || !slices.Contains(nodes, m.To) || now.IsGateway(m.To) || !oneVotes {
			return fmt.Errorf("%w: the move from node %d to node %d does not match the placement", ErrInvalid, m.From, m.To)
		}
	}
	return now.require(MovableReplicas)
}

// retiredInPlace reports whether a shard is still placed on a node that a recovery has retired.
func (s *State) retiredInPlace(shard record.ShardID, id record.NodeID) bool {
	p := s.snapshot.places[shard]
	return p != nil && p.Has(id)
}

// next returns the placement that results from applying cmd to p, with or without MovableReplicas. A node that
// returns while it is still leaving has kept its replica, and so keeps its Raft id.
func (p *Placement) next(revision uint32, cmd *Place, movable bool) *Placement {
	next := &Placement{
		Revision: revision, Voters: cmd.Voters, Learners: cmd.Learners, Leader: cmd.Leader, Move: cmd.Move,
		Settled: p.Settled, Set: p.Set, settledVoters: p.settledVoters, again: map[record.NodeID]uint32{},
	}
	for _, n := range slices.Concat(p.leaving, p.Voters, p.Learners) {
		switch {
		case next.Has(n):
		case movable:
			next.leaving = append(next.leaving, n)
		default:
			next.former = append(next.former, n)
			continue
		}
		if p.again[n] > 0 {
			next.again[n] = p.again[n]
		}
	}
	for _, n := range p.former {
		if next.Has(n) {
			next.again[n] = revision
		} else {
			next.former = append(next.former, n)
		}
	}
	slices.Sort(next.former)
	slices.Sort(next.leaving)
	if p.Done() && next.Equal(p) { // the Raft group has nothing to do
		return next.reached()
	}
	return next
}

// reached returns p as it is once the Raft group has reached it.
func (p *Placement) reached() *Placement {
	next := *p
	next.Settled, next.settledVoters, next.leaving = p.Revision, p.Voters, nil
	next.former, next.again = slices.Sorted(slices.Values(slices.Concat(p.former, p.leaving))), maps.Clone(p.again)
	for _, n := range p.leaving {
		delete(next.again, n)
	}
	if !p.Copying() {
		next.Move = Move{}
	}
	return &next
}

func ascends(nodes []record.NodeID) bool {
	for i := 1; i < len(nodes); i++ {
		if nodes[i-1] >= nodes[i] {
			return false
		}
	}
	return true
}

func (s *State) putPlace(id record.ShardID, p *Placement) {
	page.Touch(s.pages, pageKey{kind: pagePlace, id: uint64(id)})
	next := *s.snapshot
	next.places = maps.Clone(next.places)
	if next.places == nil {
		next.places = map[record.ShardID]*Placement{}
	}
	next.places[id] = p
	s.snapshot = &next
}

func (s *State) placed(cmd *Placed) error {
	if err := s.snapshot.require(MovableReplicas); err != nil {
		return err
	}
	p := s.snapshot.Placement(cmd.Shard)
	if p.Revision != cmd.Revision || p.Revision == 0 {
		return fmt.Errorf("%w: shard %d has revision %d", ErrStale, cmd.Shard, p.Revision)
	}
	if !p.Done() {
		s.putPlace(cmd.Shard, p.reached())
	}
	return nil
}

func (s *State) addShards(cmd *AddShards) error {
	if err := s.snapshot.require(MovableReplicas); err != nil {
		return err
	}
	shards := s.snapshot.Shards()
	if len(shards) < 2 || len(cmd.Places) == 0 {
		return fmt.Errorf("%w: shards are added to placed ones, at least one at a time", ErrInvalid)
	}
	first := shards[len(shards)-1] + 1
	if int(first)-1+len(cmd.Places) > maxShards {
		return fmt.Errorf("%w shards: a cluster has at most %d", ErrTooMany, maxShards)
	}
	for i := range cmd.Places {
		c := &cmd.Places[i]
		if c.Shard != first+record.ShardID(i) {
			return fmt.Errorf("%w: the next shard is %d", ErrStale, first)
		}
		if len(c.Learners) > 0 || c.Move != (Move{}) {
			return fmt.Errorf("%w: a new shard has only voters", ErrInvalid)
		}
		if err := s.checkPlace(c); err != nil {
			return err
		}
	}
	s.root(func(next *Snapshot) { next.revision++ })
	for _, c := range cmd.Places {
		s.putPlace(c.Shard, &Placement{Revision: s.snapshot.revision, Voters: c.Voters, Leader: c.Leader, Set: first, Initial: true})
	}
	return nil
}

// without returns a copy of a list of nodes that lacks the given ones.
func without(nodes []record.NodeID, removed ...record.NodeID) []record.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(n record.NodeID) bool { return slices.Contains(removed, n) })
}

// with returns a sorted copy of a list of nodes that also has the given one.
func with(nodes []record.NodeID, added record.NodeID) []record.NodeID {
	return slices.Sorted(slices.Values(append(without(nodes, added), added)))
}
