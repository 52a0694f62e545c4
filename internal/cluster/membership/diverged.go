package membership

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// divergence lists the nodes whose replicas were found to differ from this node's; see
// replica.Status. It is part of the status reports.
type divergence struct {
	Differs  []record.NodeID `json:"differs,omitempty"`
	Diverged []record.NodeID `json:"diverged,omitempty"`
	// Outsiders are the nodes that the reporting node has seen on the other side of a cluster
	// split.
	Outsiders []transport.Outsider `json:"outsiders,omitempty"`
}

// ownDivergence collects the findings of this node's replicas.
func (m *Manager) ownDivergence() (d divergence) {
	for _, id := range m.groups() {
		if g := m.host.Group(id); g != nil {
			s := g.Status()
			d.Differs, d.Diverged = append(d.Differs, s.Differs...), append(d.Diverged, s.Diverged...)
		}
	}
	slices.Sort(d.Differs)
	slices.Sort(d.Diverged)
	return divergence{slices.Compact(d.Differs), slices.Compact(d.Diverged), m.Outsiders()}
}

// addDivergence adds the findings of all reachable nodes to a status.
func (m *Manager) addDivergence(s *Status) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		var found divergence
		if n.ID == m.broker.NodeID() {
			found = m.ownDivergence()
			found.Diverged = append(found.Diverged, *atomicptr.Load(&m.diverged)...)
		} else if r := m.reports.get(n.ID); r != nil {
			found = r.divergence
		}
		for _, id := range found.Diverged {
			if other := s.node(id); other != nil && !other.Reachable() {
				other.State = Diverged
			}
		}
		n.differs, s.Outsiders = found.Differs, append(s.Outsiders, found.Outsiders...)
	}
	slices.SortFunc(s.Outsiders, transport.Outsider.Compare)
	s.Outsiders = slices.Compact(s.Outsiders)
}

// rememberDiverged saves the list of diverged nodes in the data folder, because a diverged node
// stops, so its divergence cannot be detected again. A node is removed from the list when it is
// retired, or when it is back and in sync.
func (m *Manager) rememberDiverged(s *Status, members *member.Snapshot) {
	before := *atomicptr.Load(&m.diverged)
	now := slices.DeleteFunc(slices.Clone(before), func(id record.NodeID) bool {
		if n := s.node(id); n != nil {
			return n.State.counts() && n.State != Behind
		}
		return members.Node(id) != nil // keep an unknown node listed: the log is still being replayed
	})
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State == Diverged && !slices.Contains(now, n.ID) {
			now = append(now, n.ID)
		}
	}
	if slices.Equal(now, before) {
		return
	}
	atomicptr.Store(&m.diverged, &now)
	m.folder.Lock()
	defer m.folder.Unlock()
	m.o.Folder.DivergedNodes = now
	if err := m.o.Folder.save(); err != nil {
		m.o.Logger.Warn("the list of diverged nodes could not be saved", "error", err)
	}
}

// Diverging counts the nodes that have stopped as diverged, or whose committed entries another
// node has found to differ from its own.
func (s *Status) Diverging() (count int) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.State == Diverged || slices.ContainsFunc(s.Nodes, func(other NodeStatus) bool { return slices.Contains(other.differs, n.ID) }) {
			count++
		}
	}
	return count
}

// divergenceAdvice says how to recover from replicas that differ, "" if none do.
func (s *Status) divergenceAdvice() string {
	const recoverOne = "if no majority can run, choose the node whose data is to be kept and run 'polylog cluster recover' on its folder"
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State == Diverged {
			advice := fmt.Sprintf("replace node %d: start it with an empty data folder and --cluster-replace %[1]d", n.ID)
			if s.leaderless() > 0 {
				advice += "; " + recoverOne
			}
			return advice
		}
	}
	if s.leaderless() == 0 {
		return "" // the node that the majority contradicts is about to stop
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; len(n.differs) > 0 {
			return fmt.Sprintf("nodes %d and %d hold different data, as after a restore from snapshots; %s",
				min(n.ID, n.differs[0]), max(n.ID, n.differs[0]), recoverOne)
		}
	}
	return ""
}
