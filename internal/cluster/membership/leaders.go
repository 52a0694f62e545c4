package membership

import (
	"errors"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Each node decides from the status reports whether to transfer the leadership of the groups
// that it leads. A data shard's placement names its preferred leader.

// candidate is a live voter of a group.
type candidate struct {
	id record.NodeID
	fitness.Verdict
	caughtUp bool
}

// in returns the verdict as it applies to the given group: damage in other groups is ignored.
func (r *report) in(id record.ShardID) fitness.Verdict {
	if slices.Contains(r.UnreadableGroups, id) {
		return r.Verdict
	}
	return r.Verdict &^ fitness.Unreadable
}

// successor returns the node that should take over a group from this node, 0 if none. Its
// arguments are this node's verdict, the other live voters, and the group's preferred leader. A
// leader yields at once to a node of higher rank. At equal rank it yields only to the preferred
// node, once that node is no longer fitness.Unsettled.
func successor(own fitness.Verdict, others []candidate, preferred record.NodeID) (to record.NodeID) {
	best := 0
	for _, c := range others {
		urgent := c.Rank() > own.Rank() && (c.caughtUp || own.Rank() == 0)
		due := c.Rank() == own.Rank() && c.id == preferred && c.caughtUp && !c.Has(fitness.Unsettled)
		if c.Rank() == 0 || !urgent && !due {
			continue
		}
		score := 2 * c.Rank()
		if c.caughtUp {
			score += 100
		}
		if c.id == preferred {
			score++
		}
		if score > best {
			to, best = c.id, score
		}
	}
	return to
}

// lead hands over the groups that another node should lead.
func (m *Manager) lead(s *member.Snapshot) {
	self := m.broker.NodeID()
	own := m.reports.get(self)
	for _, id := range m.groups() {
		g, voters := m.host.Group(id), s.Placement(id).Voters
		if own == nil || g == nil || !g.IsLeader() {
			continue
		}
		status := g.Status()
		var others []candidate
		for i := range voters { // each group starts at a different voter, which spreads ties
			v := voters[(i+int(id)/len(voters))%len(voters)]
			if r := m.reports.get(v); r != nil && m.hears(v) && slices.Contains(status.Voters, v) {
				caughtUp := slices.ContainsFunc(status.Peers, func(p replica.Peer) bool { return p.Node == v && p.CaughtUp })
				others = append(others, candidate{v, r.in(id), caughtUp})
			}
		}
		preferred := s.Placement(id).Preferred(id)
		if fault.On(fault.FlappingLeader) {
			preferred = voters[(int(id)+int(self))%len(voters)]
		}
		if id == record.MetadataShard {
			preferred = self // moving this leadership would restart the shovels
		}
		verdict := own.in(id)
		if m.yields(s, id) {
			verdict = fitness.Draining
		}
		switch to := successor(verdict, others, preferred); {
		case to == 0:
		case verdict.Has(fitness.PoorLink) && g.CommitDelay() >= fitness.CommitLimit: // a transfer would wait for these commits
			g.Abdicate()
		default:
			m.handOver(id, to)
		}
	}
}

// handOver transfers the leadership of a group to another node.
func (m *Manager) handOver(id record.ShardID, to record.NodeID) {
	// A leadership transfer pauses the group's clients, so a failed transfer is not retried at
	// once.
	if at, ok := m.refused.Load(id); ok && m.env.since(at.(time.Time)) < handOverRest && !m.draining.Load() {
		return
	}
	if _, busy := m.placing.LoadOrStore(id, true); busy {
		return
	}
	m.broker.HandOver(id, to, func(err error) {
		if errors.Is(err, replica.ErrRefused) {
			m.refused.Store(id, m.env.Now())
			m.o.Logger.Info("cannot transfer a shard's leadership", "shard", uint32(id), "to", uint64(to), "reason", err)
		}
		m.placing.Delete(id)
	})
}
