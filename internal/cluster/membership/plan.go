package membership

import (
	"context"
	"errors"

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

// place carries out the placement of the shards that this node leads, a step at a time.
func (m *Manager) place(s *member.Snapshot) {
	for _, id := range m.groups() {
		g, want := m.host.Group(id), s.Placement(id)
		if g == nil || !g.IsLeader() {
			m.settled.Delete(id)
			continue
		}
		if done, ok := m.settled.Load(id); ok && done == want.Revision {
			continue
		}
		if _, busy := m.placing.LoadOrStore(id, true); busy {
			continue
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
