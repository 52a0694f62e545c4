package membership

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file creates and drops this node's replicas of data shards.

// replicaChanges returns the shards whose replica on this node must be created or dropped.
func (m *Manager) replicaChanges(s *member.Snapshot) (ids []record.ShardID) {
	self := m.broker.NodeID()
	for _, id := range m.broker.Shards() {
		p, g := s.Placement(id), m.host.Group(id)
		missing := p.Has(self) && p.Revision > 0 && (g == nil || g.Self().Revision() < p.Added(self))
		released := p.Released(self) || fault.On(fault.DropBeforePlaced) && p.Keeps(self) && !p.Has(self)
		if _, busy := m.changing.Load(id); !busy && (missing || g != nil && released) {
			ids = append(ids, id)
		}
	}
	return ids
}

// changeReplicas begins those changes. s must be at least as new as a ReadIndex of the metadata
// group: a node that replays its log would drop a replica that it has got since.
func (m *Manager) changeReplicas(s *member.Snapshot) {
	self := m.broker.NodeID()
	for _, id := range m.replicaChanges(s) {
		if _, busy := m.changing.LoadOrStore(id, true); busy {
			continue
		}
		p := s.Placement(id)
		done := func(err error) {
			m.changing.Delete(id)
			m.noteChange(id, p.Has(self), err)
		}
		switch {
		case !p.Has(self):
			m.broker.DropReplica(id, p.Settled, done)
		case p.Initial && slices.Contains(p.Voters, self):
			m.broker.AddReplica(id, 0, p.Voters, done)
		default:
			m.broker.AddReplica(id, p.Added(self), nil, done)
		}
	}
}

// noteChange logs the outcome of creating or dropping a replica. The next step repeats a change
// that has failed, so only the first of several failures is logged.
func (m *Manager) noteChange(id record.ShardID, created bool, err error) {
	if err != nil {
		if _, again := m.unchanged.LoadOrStore(id, true); !again {
			m.o.Logger.Warn("cannot create or drop a replica yet", "shard", uint32(id), "reason", err)
		}
		return
	}
	m.unchanged.Delete(id)
	if created {
		m.o.Logger.Debug("this node has a new replica", "shard", uint32(id))
	} else {
		m.o.Logger.Info("this node has dropped a replica that has moved away", "shard", uint32(id))
	}
	m.again()
}
