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

// absence tracks, on the metadata group's leader, a node that no other node can reach, or that has shed its clients.
type absence struct {
	// silentSince and sheddingSince are zero while that is not the case.
	silentSince, sheddingSince time.Time
	// ended is set once EndIncarnation is proposed for the node, and cleared if that fails.
	ended atomic.Bool
}

// lasted returns for how long a condition has held, and keeps its beginning in since.
func lasted(holds bool, since *time.Time, now time.Time) time.Duration {
	switch {
	case !holds:
		*since = time.Time{}
		return 0
	case since.IsZero():
		*since = now
	}
	return now.Sub(*since)
}

// endIncarnations deletes the exclusive queues of nodes that have been silent for a long time, have no running process,
// or have shed their clients. A node with a lossy link is never silent for long, and may fail to delete them itself.
func (m *Manager) endIncarnations() {
	now := m.env.Now()
	for _, id := range m.peerIDs {
		silent, sheds := m.reports.get(id) == nil && !m.reports.reached(id), !m.reports.lastVerdict(id).Serves()
		if !silent && !sheds || m.metadata.CutOff() {
			delete(m.absent, id)
			continue
		}
		a := m.absent[id]
		if a == nil {
			a = &absence{}
			m.absent[id] = a
		}
		silentFor, shedFor := lasted(silent, &a.silentSince, now), lasted(sheds, &a.sheddingSince, now)
		gone := silentFor > broker.IncarnationTimeout || silentFor > reportEvery && m.Refuses(id) || shedFor > shedOwnerTime
		if gone && !a.ended.Swap(true) {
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
