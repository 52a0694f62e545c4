package membership

import (
	"context"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// plan proposes the planner's commands. It runs on the metadata group's leader.
func (m *Manager) plan(ctx context.Context, s *member.Snapshot) {
	if m.planning.Load() {
		return
	}
	commands := s.Plan(m.facts(s)).Commands
	if len(commands) == 0 {
		return
	}
	m.logPlan(commands)
	m.planning.Store(true)
	m.env.Go(func() {
		defer m.planning.Store(false)
		for _, cmd := range commands {
			if _, err := m.try(ctx, cmd); err != nil {
				m.o.Logger.Info("the plan is made anew", "reason", err)
				return
			}
		}
	})
}

func (m *Manager) logPlan(commands []member.Command) {
	placed := 0
	for _, cmd := range commands {
		switch cmd := cmd.(type) {
		case *member.Place:
			m.o.Logger.Debug("a shard is placed",
				"shard", uint32(cmd.Shard), "voters", cmd.Voters, "learners", cmd.Learners, "leader", uint64(cmd.Leader))
			if move := cmd.Move; move.To == 0 {
				placed++
			} else if !slices.Contains(cmd.Voters, move.To) {
				m.o.Logger.Info("a replica moves",
					"shard", uint32(cmd.Shard), "from", uint64(move.From), "to", uint64(move.To), "reason", move.Reason.String())
			}
		case *member.AddShards:
			m.o.Logger.Info("shards are added for the larger cluster", "shards", len(cmd.Places))
		case *member.Retire:
			m.o.Logger.Info("a node is retired: the cluster has no place for it any more", "node", uint64(cmd.Node))
		}
	}
	if placed > 0 {
		m.o.Logger.Info("shards are placed anew", "shards", placed)
	}
}

// facts returns what the planner must know beside the log. Every node can tell them, so that each
// can explain what the planner does.
func (m *Manager) facts(s *member.Snapshot) member.Facts {
	leaders := m.reports.leaders()
	f := member.Facts{
		Shards: m.groups(), Nodes: map[record.NodeID]member.NodeFacts{}, Groups: map[record.ShardID]member.GroupFacts{},
		RepairAfter: m.o.RepairAfter.Milliseconds(), Balance: !m.o.Manual,
		Holds: func(id record.ShardID, n record.NodeID) bool {
			l, ok := leaders[id]
			// An older report may be about a replica that the node has dropped since.
			return ok && l.Revision == s.Placement(id).Revision && (l.node == n || slices.Contains(l.Holds, n))
		},
	}
	if r := m.reports.get(m.metadata.Controller()); r != nil {
		f.Balance = !r.Manual
	}
	for _, id := range f.Shards {
		l, ok := leaders[id]
		f.Groups[id] = member.GroupFacts{Leaderless: !ok, Bytes: l.Bytes}
	}
	m.addLoadFacts(&f)
	for _, n := range s.Nodes() {
		facts := member.NodeFacts{Unfit: true}
		if r := m.reports.get(n.ID); r != nil {
			unfit := r.Verdict.Rank() == 0 || r.Verdict.Has(fitness.Damaged|fitness.Starved)
			facts = member.NodeFacts{Unfit: unfit, Used: r.DiskUsed, Total: r.DiskTotal}
			if r.Verdict.Has(fitness.FullDisk) {
				facts.Full = m.watch.fullFor(n.ID, m.env.Now()).Milliseconds()
			}
		}
		silent, freeing := m.watch.of(n.ID, m.env.Now())
		facts.Silent, facts.Freeing = silent.Milliseconds(), freeing
		f.Nodes[n.ID] = facts
	}
	return f
}

// place changes the members of the groups that this node leads, a step at a time, and creates and
// drops this node's replicas. Each step begins with a ReadIndex of the metadata group: a node that
// has restarted or fallen behind knows only old placements, and would undo newer ones.
func (m *Manager) place(ctx context.Context, s *member.Snapshot) {
	m.logPlaced(ctx, s)
	if fault.On(fault.DropOnReplay) {
		m.changeReplicas(s)
	}
	if len(m.unsettled(s))+len(m.replicaChanges(s)) == 0 || m.confirming.Swap(true) {
		return
	}
	m.host.Group(record.MetadataShard).ReadIndex(func(err error) {
		defer m.confirming.Store(false)
		if err != nil && !fault.On(fault.StalePlacement) {
			return // the next step asks again
		}
		current := m.members()
		for _, id := range m.unsettled(current) {
			m.placeShard(current, id)
		}
		if err == nil {
			m.changeReplicas(current)
		}
	})
}

// unsettled returns the groups that this node leads and has not seen reach their placement.
func (m *Manager) unsettled(s *member.Snapshot) (ids []record.ShardID) {
	for _, id := range m.groups() {
		if g := m.host.Group(id); g == nil || !g.IsLeader() {
			m.settled.Delete(id)
		} else if done, ok := m.settled.Load(id); !ok || done != s.Placement(id).Revision {
			ids = append(ids, id)
		}
	}
	return ids
}

// placeShard takes one step towards a placement, unless a step or a hand-over is under way.
func (m *Manager) placeShard(s *member.Snapshot, id record.ShardID) {
	g, want := m.host.Group(id), s.Placement(id)
	if g == nil || m.yields(s, id) {
		return
	}
	if _, busy := m.placing.LoadOrStore(id, true); busy {
		return
	}
	g.Place(placeOf(want), func(settled bool, err error) {
		if settled {
			m.settled.Store(id, want.Revision)
		} else if err != nil && !errors.Is(err, replica.ErrRefused) {
			m.o.Logger.Info("cannot change a shard's members", "shard", uint32(id), "reason", err)
		}
		m.placing.Delete(id)
		if err == nil {
			m.again() // there may be another step
		}
	})
}

// yields reports whether this node is to leave a group's voters. It then hands the group over
// first, through the broker, so that the consumers keep their leases.
func (m *Manager) yields(s *member.Snapshot, id record.ShardID) bool {
	voters := s.Placement(id).Voters
	return len(voters) > 1 && !slices.Contains(voters, m.broker.NodeID())
}

// logPlaced logs Placed for the groups that this node has seen reach their placement.
func (m *Manager) logPlaced(ctx context.Context, s *member.Snapshot) {
	if m.loggingPlaced.Load() {
		return
	}
	var due []*member.Placed
	for _, id := range m.groups() {
		if p := s.Placement(id); !p.Done() && p.Revision > 0 {
			if done, ok := m.settled.Load(id); ok && done == p.Revision {
				due = append(due, &member.Placed{Shard: id, Revision: p.Revision})
			}
		}
	}
	if len(due) == 0 {
		return
	}
	m.loggingPlaced.Store(true)
	m.env.Go(func() {
		defer m.loggingPlaced.Store(false)
		for _, cmd := range due {
			if _, err := m.try(ctx, cmd); err != nil && !errors.Is(err, member.ErrStale) {
				return // the next step tries again
			}
		}
	})
}

// again wakes Run for an immediate step.
func (m *Manager) again() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func placeOf(p *member.Placement) replica.Place {
	ids := func(nodes []record.NodeID) (ids []replica.MemberID) {
		for _, n := range nodes {
			ids = append(ids, replica.MemberOf(n, p.Added(n)))
		}
		return ids
	}
	return replica.Place{Voters: ids(p.Voters), Learners: ids(p.Learners)}
}
