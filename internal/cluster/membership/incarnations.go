package membership

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// absence tracks, on the metadata group's leader, a node that no other node can reach.
type absence struct {
	since time.Time
	// ended is set once EndIncarnation is proposed for the node, and cleared if that fails.
	ended atomic.Bool
}

// endIncarnations deletes the exclusive queues of dead nodes: nodes that have been silent for a
// long time or have no running process.
func (m *Manager) endIncarnations() {
	for _, id := range m.peerIDs {
		if m.reports.get(id) != nil || m.reports.reached(id) || m.metadata.CutOff() {
			delete(m.absent, id)
			continue
		}
		a := m.absent[id]
		if a == nil {
			a = &absence{since: m.env.Now()}
			m.absent[id] = a
		}
		silent := m.env.since(a.since)
		if (silent > broker.IncarnationTimeout || silent > reportEvery && m.Refuses(id)) && !a.ended.Swap(true) {
			m.o.Logger.Info("a node is considered dead: its exclusive queues are deleted", "node", uint64(id))
			m.metadata.EndIncarnation(id, func(err error) { a.ended.Store(err == nil) })
		}
	}
}

// turnAway ends the process after the cluster has rejected this node. It marks an outdated
// folder, because each further start would raise the start counter and make the folder appear
// newer. It also marks a diverged folder, because after a restart the node would serve that
// data until the divergence was detected again.
func (m *Manager) turnAway(why error) {
	diverged := errors.Is(why, replica.ErrDiverged)
	if errors.Is(why, replica.ErrRolledBack) || errors.Is(why, member.ErrOldFolder) || diverged {
		m.folder.Lock()
		m.o.Folder.Outdated = true
		m.o.Folder.Diverged = m.o.Folder.Diverged || diverged
		why = errors.Join(why, m.o.Folder.save())
		m.folder.Unlock()
	}
	planned := false
	if errors.Is(why, transport.ErrRetired) && m.open.Load() {
		self := m.members().Node(m.broker.NodeID())
		planned = self != nil && (self.Retiring || self.Retired)
	}
	m.o.Fatal(&TurnedAway{why, planned})
}

// HostFailed handles the error that stopped the node's replica.Host.
func (m *Manager) HostFailed(err error) {
	if errors.Is(err, replica.ErrRolledBack) || errors.Is(err, replica.ErrDiverged) {
		m.turnAway(err)
		return
	}
	m.o.Fatal(err)
}
