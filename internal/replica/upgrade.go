package replica

// This file keeps a data folder readable by an older release until the feature level has been raised (ADR 34).

// Upgrader is a Proposal that may be needed to raise the feature level.
type Upgrader interface {
	// MayPrecedeUpgrade reports whether the proposal is of a kind that all releases know.
	MayPrecedeUpgrade() bool
}

// AwaitUpgrade restricts the host until Upgraded is called. Its groups then elect leaders, replicate and apply
// as usual. But leaders log no ticks, proposals other than an Upgrader's wait, and nothing is stored or sent that
// some release would not understand. It must be called before any group is opened.
func (h *Host) AwaitUpgrade() { h.restricted.Store(true) }

// Upgraded permanently ends the restriction of AwaitUpgrade. Any goroutine may call it, any number of times.
func (h *Host) Upgraded() {
	if h.restricted.Swap(false) {
		h.eachGroup(func(g *Group) {
			g.resumePostponed()
			g.loop.touch(g)
		})
	}
}

// AwaitsUpgrade reports whether the host is restricted. Any goroutine may call it.
func (h *Host) AwaitsUpgrade() bool { return h.restricted.Load() }

// postpone keeps a leader's proposal until the upgrade, and reports whether it has done so.
func (g *Group) postpone(p Proposal) bool {
	if !g.host.AwaitsUpgrade() {
		g.resumePostponed() // p must not overtake them
		return false
	}
	if u, ok := p.(Upgrader); ok && u.MayPrecedeUpgrade() {
		return false
	}
	g.postponed = append(g.postponed, p)
	return true
}

// resumePostponed moves the postponed proposals to the queue.
func (g *Group) resumePostponed() {
	for _, p := range g.postponed {
		g.push(p)
	}
	g.postponed = nil
}
