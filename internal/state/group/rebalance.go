package group

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// rebalance starts a rebalance, or completes the current join phase if all members have joined.
func (s *State) rebalance(now record.LogTime, g *group, fx *Effects) {
	switch {
	case g.kind != Classic:
		s.shrunk(now, g, fx)
	case g.phase == PreparingRebalance:
		s.settle(now, g, fx)
	default:
		s.prepare(now, g, fx)
	}
}

// prepare begins a rebalance: all members have to join (again).
func (s *State) prepare(now record.LogTime, g *group, fx *Effects) {
	for _, m := range g.members {
		if !m.synced {
			continue
		}
		s.touchMember(g, m)
		if g.phase == CompletingRebalance {
			s.answerSync(g, m, SyncReply{Err: ErrRebalanceInProgress}, fx)
		}
		m.synced = false
	}
	g.initial = g.phase == Empty
	g.enter(PreparingRebalance, now)
	timeout := g.rebalanceTimeout()
	if g.initial {
		delay := int64(s.settings.InitialDelay)
		g.deadline = now + record.LogTime(delay)
		g.left = max(timeout-delay, 0)
		g.arrived = false
		return
	}
	g.deadline = now + record.LogTime(timeout)
	s.settle(now, g, fx)
}

// settle ends the join phase if all members have joined. The initial rebalance of an empty
// group waits for its deadline instead.
func (s *State) settle(now record.LogTime, g *group, fx *Effects) {
	if !g.initial && g.complete() {
		s.nextGeneration(now, g, fx)
	}
}

// joinsOver handles the deadline of the join phase.
func (s *State) joinsOver(now record.LogTime, g *group, fx *Effects) {
	if g.initial && g.arrived && g.left > 0 {
		// New members arrived during the delay, so wait for more.
		delay := min(int64(s.settings.InitialDelay), g.left)
		g.arrived = false
		g.left -= delay
		g.deadline = now + record.LogTime(delay)
		return
	}
	s.nextGeneration(now, g, fx)
}

// nextGeneration ends the join phase. Dynamic members that did not join are removed; static
// members stay until their session expires.
func (s *State) nextGeneration(now record.LogTime, g *group, fx *Effects) {
	for _, m := range slices.Clone(g.members) {
		if !m.joined && m.instance == "" {
			s.removeMember(g, m, fx)
		}
	}
	if len(g.members) > 0 && !g.ensureLeader() {
		// No member has joined that could be the leader. Wait until one does, or until the
		// static members' sessions expire.
		g.initial = false
		g.deadline = now + record.LogTime(g.rebalanceTimeout())
		return
	}
	g.initial, g.arrived, g.left = false, false, 0
	g.generation++
	if len(g.members) == 0 {
		g.protocol, g.deadline = "", never
		g.enter(Empty, now)
		return
	}
	g.protocol = g.elect()
	g.deadline = now + record.LogTime(g.rebalanceTimeout())
	g.enter(CompletingRebalance, now)
	for _, m := range g.members {
		s.touchMember(g, m)
		if m.joined {
			fx.Joined = append(fx.Joined, Joined{Group: g.id, Member: m.id, Reply: g.joinReply(m)})
		}
		m.joined, m.fresh, m.synced, m.assignment = false, false, false, nil
	}
}

// ensureLeader makes sure that the group leader is a member that has joined this rebalance. It
// returns false if no member has joined.
func (g *group) ensureLeader() bool {
	if m := g.byID[g.leader]; m != nil && m.joined {
		return true
	}
	for _, m := range g.members {
		if m.joined {
			g.leader = m.id
			return true
		}
	}
	return false
}

// syncsOver removes the members that did not ask for their assignment in time.
func (s *State) syncsOver(now record.LogTime, g *group, fx *Effects) {
	g.deadline = never
	removed := false
	for _, m := range slices.Clone(g.members) {
		if !m.synced {
			g.blame(now, RebalanceTimedOut, m)
			s.removeMember(g, m, fx)
			removed = true
		}
	}
	if removed {
		s.prepare(now, g, fx)
	}
}

// sync applies a Sync and returns its reply, or reports that it must wait for the leader's
// assignment.
func (s *State) sync(now record.LogTime, c *Sync, fx *Effects) (r SyncReply, waiting bool) {
	g := s.groups[c.Group]
	if g == nil {
		return SyncReply{Err: ErrUnknownMember}, false
	}
	if err := g.check(c.Member, c.Instance); err != nil {
		return SyncReply{Err: err}, false
	}
	switch {
	case g.kind != Classic:
		return s.syncMixed(now, g, c, fx), false
	case c.Generation != g.generation:
		return SyncReply{Err: ErrIllegalGeneration}, false
	case c.ProtocolType != "" && c.ProtocolType != g.protocolType, c.Protocol != "" && c.Protocol != g.protocol:
		return SyncReply{Err: ErrInconsistentProtocol}, false
	case g.phase == PreparingRebalance:
		return SyncReply{Err: ErrRebalanceInProgress}, false
	}
	s.touch(g)
	defer s.schedule(g)
	m := g.byID[c.Member]
	s.touchMember(g, m)
	m.seen = g.next()
	m.synced = true
	if g.phase == CompletingRebalance && g.leader == m.id {
		s.assign(now, g, c.Assignments, fx)
		waiting = true
	} else if g.phase == CompletingRebalance {
		waiting = true
	} else {
		r = g.syncReply(m)
	}
	if !slices.ContainsFunc(g.members, func(m *member) bool { return !m.synced }) && g.phase == Stable {
		g.deadline = never
	}
	return r, waiting
}

// assign stores the leader's assignment and answers the waiting syncs.
func (s *State) assign(now record.LogTime, g *group, as []Assignment, fx *Effects) {
	given := make(map[string][]byte, len(as))
	for _, a := range as {
		given[a.Member] = a.Data
	}
	g.enter(Stable, now)
	for _, m := range g.members {
		s.touchMember(g, m)
		m.assignment = given[m.id]
		if m.synced {
			s.answerSync(g, m, g.syncReply(m), fx)
		}
	}
}

func (g *group) syncReply(m *member) SyncReply {
	return SyncReply{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.assignment}
}

func (s *State) answerSync(g *group, m *member, r SyncReply, fx *Effects) {
	fx.Synced = append(fx.Synced, Synced{Group: g.id, Member: m.id, Reply: r})
}

// answerWaiting fails a member's waiting join or sync with err.
func (s *State) answerWaiting(g *group, m *member, err error, fx *Effects) {
	if m.joined {
		r := JoinReply{Err: err, Generation: -1, Member: m.id}
		fx.Joined = append(fx.Joined, Joined{Group: g.id, Member: m.id, Reply: r})
	}
	if m.synced && g.phase == CompletingRebalance {
		s.answerSync(g, m, SyncReply{Err: err}, fx)
	}
}
