package membership

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// plan proposes shard placements. It runs on the metadata group's leader.
func (m *Manager) plan(ctx context.Context, s *member.Snapshot) {
	places, retire := s.Plan(member.Facts{Shards: m.groups(), Holds: m.reports.holds})
	if len(places)+len(retire) == 0 || m.planning.Swap(true) {
		return
	}
	if len(places) > 0 {
		m.o.Logger.Info("shards are placed anew", "shards", len(places), "voters", places[0].Voters, "learners", places[0].Learners)
	}
	m.env.Go(func() {
		defer m.planning.Store(false)
		var commands []member.Command
		for i := range places {
			m.o.Logger.Debug("a shard is placed", "shard", uint32(places[i].Shard), "voters", places[i].Voters, "learners", places[i].Learners)
			commands = append(commands, &places[i])
		}
		for _, id := range retire {
			m.o.Logger.Info("a node is retired: the cluster has no place for it any more", "node", uint64(id))
			commands = append(commands, &member.Retire{Node: id})
		}
		for _, cmd := range commands {
			if _, err := m.try(ctx, cmd); err != nil {
				m.o.Logger.Info("the plan is made anew", "reason", err)
				return
			}
		}
	})
}

// place carries out the placement of the shards that this node leads, a step at a time. Each step
// begins with a ReadIndex of the metadata group: a node that has restarted or fallen behind knows
// only old placements, and would undo newer ones.
func (m *Manager) place(s *member.Snapshot) {
	if len(m.unsettled(s)) == 0 || m.confirming.Swap(true) {
		return
	}
	m.host.Group(record.MetadataShard).ReadIndex(func(err error) {
		defer m.confirming.Store(false)
		if err != nil && !fault.On(fault.StalePlacement) {
			return // the next step asks again
		}
		current := m.members()
		for _, id := range m.unsettled(current) {
			m.placeShard(id, current.Placement(id))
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
func (m *Manager) placeShard(id record.ShardID, want *member.Placement) {
	if _, busy := m.placing.LoadOrStore(id, true); busy {
		return
	}
	m.host.Group(id).Place(placeOf(want), func(settled bool, err error) {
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
