package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file shows the planner's work to the operator, and takes the operator's requests.

var (
	// ErrNotRetired refuses to retire nodes; nothing has changed.
	ErrNotRetired = errors.New("no node is retired")
	// ErrNotMoved refuses to move a replica; nothing has changed.
	ErrNotMoved = errors.New("the replica cannot be moved")
)

// Move is a replica's move to another node.
type Move struct {
	Shard record.ShardID
	// To is 0 until the move begins.
	From, To record.NodeID
	Reason   member.Reason
	// Copied is how many of the replica's Bytes have arrived.
	Copied, Bytes uint64
	// Blocked says why the move does not advance, "" if it does.
	Blocked string
}

// addMoves adds the planner's part to a status.
func (m *Manager) addMoves(s *Status, members *member.Snapshot) {
	if s.Alone {
		s.Settled = true
		return
	}
	facts := m.facts(members)
	for i := range s.Shards {
		if shard := &s.Shards[i]; !s.lacksLeader(shard) { // the planner only waits for the next report
			g := facts.Groups[shard.ID]
			g.Leaderless = false
			facts.Groups[shard.ID] = g
		}
	}
	plan := members.Plan(facts)
	s.Settled = len(plan.Commands) == 0
	for i := range s.Shards {
		shard := &s.Shards[i]
		p := members.Placement(shard.ID)
		growing := len(p.Voters) == 1 && len(p.Learners) > 1 && shard.ID != record.MetadataShard
		if growing || s.changesLeader(shard) || p.Move.To != 0 || !p.Done() && p.Revision > 0 {
			s.Settled = false
		}
		if p.Move.To != 0 {
			s.Moves = append(s.Moves, m.describeMove(s, shard, p))
		}
	}
	for _, w := range plan.Waiting {
		s.Moves = append(s.Moves, Move{
			Shard:   w.Shard,
			From:    w.From,
			Reason:  w.Reason,
			Bytes:   facts.Groups[w.Shard].Bytes,
			Blocked: string(w.Blocked),
		})
	}
	slices.SortStableFunc(s.Moves, func(a, b Move) int { return cmp.Compare(a.Shard, b.Shard) })
}

// describeMove describes the move that a shard has under way.
func (m *Manager) describeMove(s *Status, shard *ShardStatus, p *member.Placement) Move {
	move := Move{Shard: shard.ID, From: p.Move.From, To: p.Move.To, Reason: p.Move.Reason, Copied: shard.Bytes, Bytes: shard.Bytes}
	target := m.reports.get(move.To)
	switch {
	case s.lacksLeader(shard):
		move.Blocked = string(m.members().LeaderlessObstacle(shard.ID))
	case !target.state().counts() && target.state() != Starting:
		move.Blocked = fmt.Sprintf("node %d %s", move.To, troubles[target.state()])
	}
	if p.Copying() {
		move.Copied = 0
		if target != nil {
			move.Copied = min(target.Copied[shard.ID], move.Bytes)
		}
	}
	return move
}

// current returns the members as of a ReadIndex, for a request that needs member.MovableReplicas.
func (m *Manager) current(ctx context.Context) (*member.Snapshot, error) {
	if err := m.env.await(ctx, func(done func(error)) { m.broker.ReadBarrier(record.MetadataShard, done) }); err != nil {
		return nil, err
	}
	s := m.members()
	if s.Founded() && !s.Has(member.MovableReplicas) {
		return nil, errOnlyReplacement
	}
	return s, nil
}

// Retire removes nodes permanently, or none of them if it refuses. For nodes with data it returns once the
// request is logged: the planner then moves their replicas away and retires them, which ends their
// processes. A gateway must have stopped, and is retired at once. The exclusive queues of a retired node are
// deleted. Retire skips a node that is retiring or retired already. Errors: member.ErrUnknownNode,
// ErrNotRetired, broker.ErrUpgradeUnfinished.
func (m *Manager) Retire(ctx context.Context, ids ...record.NodeID) error {
	s, err := m.current(ctx)
	if err != nil {
		return err
	}
	withData, gateways, err := m.checkRetire(s, ids)
	if err != nil {
		return err
	}
	for i, id := range withData {
		_, err := m.command(ctx, &member.SetRetiring{Node: id, Retiring: true})
		if errors.Is(err, member.ErrInvalid) { // another request has come in between
			return errors.Join(fmt.Errorf("%w: %w", ErrNotRetired, err), m.CancelRetire(ctx, withData[:i]...))
		}
		if err != nil && !errors.Is(err, member.ErrRetired) {
			return fmt.Errorf("%w; 'polylog cluster status' shows which nodes are retiring", err)
		}
	}
	for _, id := range gateways { // last, because this cannot be cancelled
		if _, err := m.command(ctx, &member.Retire{Node: id}); err != nil && !errors.Is(err, member.ErrRetired) {
			return err
		}
	}
	return nil
}

// checkRetire returns those of the nodes that Retire must change, or why they cannot leave together.
func (m *Manager) checkRetire(s *member.Snapshot, ids []record.NodeID) (withData, gateways []record.NodeID, _ error) {
	for _, id := range ids {
		switch n := s.Node(id); {
		case n == nil && id == m.broker.NodeID():
			return nil, nil, fmt.Errorf("%w: it is the only node", ErrNotRetired)
		case n == nil:
			return nil, nil, fmt.Errorf("%w: %d", member.ErrUnknownNode, id)
		case n.Retired || n.Retiring:
		case !n.Gateway:
			withData = append(withData, id)
		case m.reports.get(id) != nil:
			return nil, nil, fmt.Errorf("%w: gateway %d still answers; stop it first", ErrNotRetired, id)
		default:
			gateways = append(gateways, id)
		}
	}
	if len(withData) > 0 {
		if err := s.CheckRetire(m.facts(s), withData...); err != nil {
			return nil, nil, fmt.Errorf("%w: %w", ErrNotRetired, err)
		}
	}
	return withData, gateways, nil
}

// CancelRetire lets retiring nodes stay, or none of them if one is unknown or retired already. Balancing
// gives them replicas again. Errors: member.ErrUnknownNode, member.ErrRetired, broker.ErrUpgradeUnfinished.
func (m *Manager) CancelRetire(ctx context.Context, ids ...record.NodeID) error {
	s, err := m.current(ctx)
	if err != nil {
		return err
	}
	var retired []record.NodeID
	for _, id := range ids {
		if n := s.Node(id); n == nil {
			return fmt.Errorf("%w: %d", member.ErrUnknownNode, id)
		} else if n.Retired {
			retired = append(retired, id)
		}
	}
	if retired != nil {
		return fmt.Errorf("%w: %s; nothing was cancelled, and a retired machine can join again with an empty folder", member.ErrRetired, listed(retired))
	}
	for _, id := range ids {
		if _, err := m.command(ctx, &member.SetRetiring{Node: id}); err != nil {
			return err
		}
	}
	return nil
}

// logRetiring logs when this node's retirement begins or is cancelled.
func (m *Manager) logRetiring(s *member.Snapshot) {
	self := s.Node(m.broker.NodeID())
	if self == nil || self.Retiring == m.retiring {
		return
	}
	m.retiring = self.Retiring
	if m.retiring {
		m.o.Logger.Info("this node is retiring: it stops when its replicas have moved away")
	} else {
		m.o.Logger.Info("this node's retirement is cancelled")
	}
}

// Move begins to move a shard's replica from one node to another. The planner completes the move,
// or gives it up if its target fails. Errors: ErrNotMoved, broker.ErrUpgradeUnfinished.
func (m *Manager) Move(ctx context.Context, shard record.ShardID, from, to record.NodeID) error {
	s, err := m.current(ctx)
	if err != nil {
		return err
	}
	facts, move := m.facts(s), member.Move{From: from, To: to, Reason: member.ForManual}
	switch {
	case !s.Founded():
		return fmt.Errorf("%w: there is only one node", ErrNotMoved)
	case s.Placement(shard).Move == move && from != 0:
		return nil
	case facts.Balance:
		return fmt.Errorf("%w: balancing would undo it; start all nodes with --cluster-balance off first", ErrNotMoved)
	}
	cmd, err := s.PlanMove(facts, shard, from, to)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotMoved, err)
	}
	_, err = m.command(ctx, cmd)
	if !errors.Is(err, member.ErrStale) {
		return err
	}
	// An attempt whose answer was lost may have made the command stale.
	if s, err = m.current(ctx); err != nil {
		return err
	}
	if p := s.Placement(shard); p.Move == move || slices.Contains(p.Voters, to) && !slices.Contains(p.Voters, from) {
		return nil
	}
	return fmt.Errorf("%w: the replicas of shard %d have just changed; try again", ErrNotMoved, shard)
}
