package replica

import "go.etcd.io/raft/v3"

// This file notices when a member fails to take over a group that its leader has handed to it.

// noteOffer remembers the term of the election that a leader's MsgTimeoutNow has just started.
func (g *Group) noteOffer() {
	if s := g.node.BasicStatus(); s.RaftState == raft.StateCandidate {
		g.takeoverTerm = s.GetTerm()
	}
}

// judgeTakeover ends a takeover once this member is ready to lead, or another member leads instead.
func (g *Group) judgeTakeover() {
	switch {
	case g.takeoverTerm == 0 || uint64(g.term) < g.takeoverTerm:
	case g.isReady:
		g.takeoverTerm = 0
	case g.lead != 0 && g.lead != g.host.node:
		g.takeoverTerm = 0
		g.host.takeoverFailed.Store(true)
	}
}

// TakeFailedTakeover reports whether a takeover of any group has failed since the last call.
func (h *Host) TakeFailedTakeover() bool { return h.takeoverFailed.Swap(false) }
