package group

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// join applies a Join and returns its reply, or reports that the request must wait.
func (s *State) join(now record.LogTime, c *Join, fx *Effects) (r JoinReply, waiting bool) {
	g := s.groups[c.Group]
	switch {
	case g != nil:
	case !c.New:
		return refuse(c, ErrUnknownMember)
	case c.ProtocolType == "" || len(c.Protocols) == 0:
		return refuse(c, ErrInconsistentProtocol)
	case len(s.groups) >= MaxGroups:
		return refuse(c, ErrTooManyGroups)
	default:
		g = s.create(c.Group, now)
	}
	s.touch(g)
	defer s.schedule(g)
	switch {
	case g.kind == Classic:
	case g.kind == Share:
		return refuse(c, ErrInconsistentProtocol)
	case g.phase == Empty:
		s.convert(now, g, Classic, nil)
	default:
		return s.joinMixed(now, g, c)
	}
	m := g.byID[c.Member]
	if !g.accepts(m, s.settings.MaxSize) {
		if m != nil {
			s.removeMember(g, m, fx)
			s.settle(now, g, fx)
		}
		g.takeReservation(c.Member)
		return refuse(c, ErrGroupFull)
	}
	if !g.supports(c.ProtocolType, c.Protocols) {
		return refuse(c, ErrInconsistentProtocol)
	}
	if c.New {
		return s.joinNew(now, g, c, fx)
	}
	if c.Instance == "" && g.takeReservation(c.Member) {
		return s.addMember(now, g, c, fx)
	}
	if err := g.check(c.Member, c.Instance); err != nil {
		return refuse(c, err)
	}
	return s.rejoin(now, g, m, c, fx)
}

func refuse(c *Join, err error) (JoinReply, bool) {
	return JoinReply{Err: err, Generation: -1, Member: c.Member}, false
}

// accepts checks the group's size limit. During the join phase only members that have joined
// are counted, so if the limit was lowered, the last members to rejoin are removed.
func (g *group) accepts(m *member, limit int32) bool {
	switch g.phase {
	case Empty:
		return true
	case PreparingRebalance:
		return m != nil && m.joined || g.joinedCount() < int(limit)
	default:
		return m != nil || len(g.members) < int(limit)
	}
}

// joinNew handles the Join of a client that has no member id.
func (s *State) joinNew(now record.LogTime, g *group, c *Join, fx *Effects) (JoinReply, bool) {
	switch {
	case g.byID[c.Member] != nil: // the proposer reused a member id
		return refuse(c, ErrUnknownMember)
	case c.Instance != "" && g.static[c.Instance] != nil:
		return s.replace(now, g, g.static[c.Instance], c, fx)
	case c.Instance == "" && c.RequireID:
		return refuse(c, g.reserve(now, c))
	}
	return s.addMember(now, g, c, fx)
}

// reserve keeps a member id for a client, and returns the error that answers its join.
func (g *group) reserve(now record.LogTime, c *Join) error {
	if len(g.reserved) >= maxReserved {
		return ErrGroupFull
	}
	g.reserved = append(g.reserved, reservation{
		member: c.Member, timeout: c.SessionTimeout, deadline: now + record.LogTime(c.SessionTimeout),
	})
	return ErrMemberIDRequired
}

func (s *State) addMember(now record.LogTime, g *group, c *Join, fx *Effects) (JoinReply, bool) {
	s.touchMemberID(g, c.Member)
	g.arrived = true
	m := &member{id: c.Member, instance: c.Instance, fresh: true}
	g.add(m, c.ProtocolType)
	g.update(m, c)
	m.joined = true
	g.blame(now, MemberJoined, m)
	s.rebalance(now, g, fx)
	if g.initial && c.Partitions > 0 && len(g.members) >= int(c.Partitions) && g.complete() {
		s.nextGeneration(now, g, fx) // another member would get no partitions
	}
	return JoinReply{}, true
}

// update copies a member's client details, timeouts and protocols from its Join.
func (g *group) update(m *member, c *Join) {
	m.clientID, m.clientHost = c.ClientID, c.ClientHost
	m.session, m.rebalance = c.SessionTimeout, max(c.RebalanceTimeout, minRebalanceTimeout)
	m.protocols = c.Protocols
	m.seen = g.next()
}

// rejoin handles the Join of an existing member.
func (s *State) rejoin(now record.LogTime, g *group, m *member, c *Join, fx *Effects) (JoinReply, bool) {
	s.touchMember(g, m)
	unchanged := m.matches(c.Protocols)
	switch {
	case g.phase == CompletingRebalance && unchanged:
		// The member may have missed the response to its first join.
		m.seen = g.next()
		return g.joinReply(m), false
	case g.phase == Stable && unchanged && g.leader != m.id:
		// An unchanged follower needs no rebalance. A leader does, because it may have seen
		// changes that its subscription does not show, such as new partitions.
		m.seen = g.next()
		return g.joinReply(m), false
	}
	g.blame(now, m.reasonFor(c), m)
	g.update(m, c)
	m.joined = true
	s.rebalance(now, g, fx)
	return JoinReply{}, true
}

// reasonFor returns why a member rejoins. Comparing raw metadata is not enough, because it also
// changes with the owned partitions.
func (m *member) reasonFor(c *Join) Reason {
	before, _ := Subscribed(c.ProtocolType, m.protocols[0].Metadata)
	if after, _ := Subscribed(c.ProtocolType, c.Protocols[0].Metadata); !slices.Equal(before, after) {
		return SubscriptionChanged
	}
	return MemberRejoined
}

// rename gives a member another id.
func (s *State) rename(g *group, m *member, id string) {
	s.touchMember(g, m)
	s.touchMemberID(g, id)
	delete(g.byID, m.id)
	if g.leader == m.id {
		g.leader = id
	}
	m.id = id
	g.index(m)
}

// replace gives a static member a new member id after its process has restarted (KIP-345).
func (s *State) replace(now record.LogTime, g *group, m *member, c *Join, fx *Effects) (JoinReply, bool) {
	leader := g.leader
	s.answerWaiting(g, m, ErrFencedInstance, fx)
	s.rename(g, m, c.Member)
	m.joined, m.synced = false, m.synced && g.phase == Stable
	g.update(m, c)
	g.review = true
	if g.phase == Stable && g.elect() == g.protocol {
		r := g.joinReply(m)
		// The assignment is unchanged. A leader that supports SkipAssignment is asked not to
		// assign. An older client must not learn that it leads, since a stable group would
		// ignore its assignment.
		r.SkipAssignment = c.CanSkip && g.leader == m.id
		if !c.CanSkip {
			r.Leader, r.Members = leader, nil
		}
		return r, false
	}
	m.joined, m.fresh = true, true
	g.blame(now, MemberReplaced, m)
	if g.phase == PreparingRebalance {
		s.settle(now, g, fx)
	} else {
		// Rebalance again: the leader may be about to assign partitions to the old member id,
		// which would leave the new id without any.
		s.prepare(now, g, fx)
	}
	return JoinReply{}, true
}

// joinReply returns a member's reply for the current generation.
func (g *group) joinReply(m *member) JoinReply {
	r := JoinReply{
		Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader, Member: m.id,
	}
	if m.id == g.leader {
		r.Members = make([]JoinMember, len(g.members))
		for i, o := range g.members {
			r.Members[i] = JoinMember{Member: o.id, Instance: o.instance, Metadata: o.metadata(g.protocol)}
		}
	}
	return r
}
