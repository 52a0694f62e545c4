package membership

import (
	"errors"
	"maps"
	"slices"
	"time"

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
	*report
	caughtUp bool
}

// rank scores how well suited a node is to lead; 0 means that it must not lead.
func (r *report) rank() int {
	switch {
	case r.Draining || r.Full || r.Unreadable || r.Stalled >= slowDisk.Milliseconds():
		return 0
	case r.Starting:
		return 1
	case r.Partial || r.NoBucket || r.Slow:
		return 2
	case r.Loopback:
		return 3
	}
	return 4
}

// in returns the report as it applies to the given group: damage in other groups is ignored.
func (r *report) in(id record.ShardID) *report {
	if !r.Unreadable || slices.Contains(r.UnreadableGroups, id) {
		return r
	}
	c := *r
	c.Unreadable = false
	return &c
}

// successor returns the node that should take over a group from this node, 0 if none. Its
// arguments are this node's report, the other live voters, and the group's preferred leader. A
// leader yields at once to a node of higher rank. At equal rank it yields only to the preferred
// node, once that node is Steady.
func successor(own *report, others []candidate, preferred record.NodeID) (to record.NodeID) {
	best := 0
	for _, c := range others {
		urgent := c.rank() > own.rank() && (c.caughtUp || own.rank() == 0)
		due := c.rank() == own.rank() && c.id == preferred && c.caughtUp && c.Steady
		if c.rank() == 0 || !urgent && !due {
			continue
		}
		score := 2 * c.rank()
		if c.caughtUp {
			score += 10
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
		fitness := own.in(id)
		if m.yields(s, id) {
			fitness = &report{condition: condition{Draining: true}}
		}
		if to := successor(fitness, others, preferred); to != 0 {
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

// condition returns the facts that decide how suited this node is to lead. reaches lists the peers
// that it hears.
func (m *Manager) condition(s *member.Snapshot, reaches []record.NodeID) condition {
	c := condition{Draining: m.draining.Load(), Starting: !m.ready.Load(), Full: m.diskFull()}
	c.Starved, c.Slow = slices.ContainsFunc(m.broker.Shards(), m.starved), m.diskSlow(s)
	if n := s.Node(m.broker.NodeID()); n != nil {
		kafka := kafkaAddresses(n.Addresses)
		c.Loopback = len(kafka) > 0 && !slices.ContainsFunc(kafka, func(a member.Address) bool { return !isLoopback(a.Address) })
	}
	c.Damaged, c.Unreadable = m.broker.Health().Damaged > 0, len(m.host.Unreadable()) > 0
	c.NoBucket = m.broker.BucketUnreachable()
	c.Partial = m.missing.update(m.missedPeers(s, reaches), m.env.Now()) >= partialAfter
	if c.Full || c.Partial || c.Unreadable || m.host.Stalled() >= slowDisk || m.metadata.CutOff() {
		m.troubledAt = m.env.Now()
	}
	c.Steady = m.env.since(m.troubledAt) > steadyAfter
	return c
}

// gaps holds since when each missed peer has been missed. Each has its own time: among many peers, brief
// gaps overlap, and together they must not look like one long gap.
type gaps map[record.NodeID]time.Time

// update notes which peers are missed now, and returns the longest of their gaps.
func (g gaps) update(missed []record.NodeID, now time.Time) (longest time.Duration) {
	maps.DeleteFunc(g, func(id record.NodeID, _ time.Time) bool { return !slices.Contains(missed, id) })
	for _, id := range missed {
		if _, ok := g[id]; !ok {
			g[id] = now
		}
		longest = max(longest, now.Sub(g[id]))
	}
	return longest
}

// missedPeers returns the peers that this node does not reach, although a node that could lead in its
// place does. In a larger cluster those are only the voters of this node's groups, so
// a node that has lost most of its connections does not unsettle all leaders.
func (m *Manager) missedPeers(s *member.Snapshot, reaches []record.NodeID) []record.NodeID {
	if len(reaches) == len(m.peerIDs) {
		return nil
	}
	others, self := reaches, m.broker.NodeID()
	if s.Size() > member.Replicas {
		others = nil
		for _, id := range m.groups() {
			if voters := s.Placement(id).Voters; slices.Contains(voters, self) {
				others = append(others, voters...)
			}
		}
	}
	own := report{Reaches: reaches}
	var witnesses []*report
	for _, other := range others {
		if r := m.reports.get(other); r != nil && own.reaches(other) {
			witnesses = append(witnesses, r)
		}
	}
	return slices.DeleteFunc(slices.Clone(m.peerIDs), func(id record.NodeID) bool {
		return own.reaches(id) || !slices.ContainsFunc(witnesses, func(r *report) bool { return r.reaches(id) })
	})
}

// Ready records that this node now serves clients, so that it may be chosen to lead groups.
func (m *Manager) Ready() {
	m.ready.Store(true)
	m.again()
}
