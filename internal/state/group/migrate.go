package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// A live group migrates between protocols one member at a time. The first member with the new
// protocol converts it to a Consumer group. Classic members keep working in it: their
// generation is their member epoch, a join advances their reconciliation, and none of them is
// named leader. When only classic members remain, the group becomes classic again.

// convert changes a group's type. The caller has called touch.
func (s *State) convert(now record.LogTime, g *group, t Type, topics []Topic) {
	s.touchTarget(g)
	g.kind, g.target, g.review = t, nil, true
	if t == Classic {
		return
	}
	g.generation = max(g.generation, JoinEpoch+1)
	g.protocolType, g.protocol = t.String(), ""
	g.deadline, g.initial, g.arrived, g.left = never, false, false, 0
	g.target = &target{began: now, epoch: g.generation, topics: newTopicIndex(topics), owners: map[Partition]owner{}}
}

// claim lists the partitions that a classic member may be reading.
type claim struct {
	member *member
	classicSubscription
	given []TopicPartitions // the leader's assignment, unless the member has rejoined since
}

// claims returns the claims of a classic group's members. It fails with ErrWrongType unless
// they are all standard consumers.
func (g *group) claims() ([]claim, error) {
	all := make([]claim, len(g.members))
	for i, m := range g.members {
		sub, ok := readSubscription(m.protocols[0].Metadata)
		given, plain := readAssignment(g.protocol, m.assignment)
		if !ok || !plain || g.protocolType != consumerType {
			return nil, fmt.Errorf("%w: %.100q is a classic group with a protocol or an assignor of its own, and can be converted only when it is empty", ErrWrongType, g.id)
		}
		all[i] = claim{member: m, classicSubscription: sub}
		if !m.joined && !fault.On(fault.ForgetClaims) {
			all[i].given = given
		}
	}
	return all, nil
}

// claimedTopics returns the names of the topics in some claims, sorted.
func claimedTopics(claims []claim) (names []string) {
	for i := range claims {
		for _, t := range slices.Concat(claims[i].given, claims[i].owned) {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ClassicTopics returns the sorted names of the topics that members of a classic group
// may be reading; see Heartbeat.Known.
func (s *State) ClassicTopics(group string) []string {
	g := s.groups[group]
	if g == nil || g.kind != Classic {
		return nil
	}
	claims, _ := g.claims() // on error there are no claims, and State.upgrade refuses the join
	return claimedTopics(claims)
}

// upgrade converts a classic group to a Consumer group. Members keep their partitions.
func (s *State) upgrade(now record.LogTime, g *group, known []Topic, fx *Effects) error {
	claims, err := g.claims()
	if err != nil {
		return err
	}
	index := newTopicIndex(known)
	if slices.ContainsFunc(claimedTopics(claims), func(name string) bool { return index.byName[name] == nil }) {
		return ErrOvertaken
	}
	claims = slices.DeleteFunc(claims, func(c claim) bool { return c.member.fresh })
	for _, m := range slices.Clone(g.members) {
		if m.fresh { // a new member owns no partitions and may not know its id
			s.removeMember(g, m, fx)
			continue
		}
		s.answerWaiting(g, m, ErrRebalanceInProgress, fx)
		s.touchMember(g, m)
		m.joined, m.synced, m.assignment = false, false, nil
	}
	s.convert(now, g, Consumer, known)
	g.enter(Stable, now)
	// The leader's assignment takes precedence. Next come the partitions that cooperative
	// members have not revoked yet, newest generation first.
	slices.SortStableFunc(claims, func(a, b claim) int { return cmp.Compare(b.generation, a.generation) })
	for i := range claims {
		c := &claims[i]
		c.member.interest.topics, c.member.rack = c.topics, c.rack
		g.grant(c.member, c.given)
	}
	for i := range claims {
		g.grant(claims[i].member, claims[i].owned)
	}
	g.generation++ // the server has not computed an assignment yet
	return nil
}

// grant adds the named partitions that have no owner to a member's assignment and target.
func (g *group) grant(m *member, named []TopicPartitions) {
	free, _ := g.target.topics.resolve(named).split(func(p Partition) bool { return g.target.owners[p].member == nil })
	m.target = NewPartitions(append(free, m.assigned...))
	g.take(m, &step{epoch: g.generation, assigned: m.target})
}

// downgrade converts a Consumer group with only classic members to a classic group, and reports
// whether it did. It waits until all members have the group's epoch: a classic group has one
// generation, and a member with a different one could not commit its offsets.
func (s *State) downgrade(now record.LogTime, g *group, fx *Effects) bool {
	if len(g.members) == 0 || slices.ContainsFunc(g.members, func(m *member) bool { return !m.classic() || m.epoch != g.generation }) {
		return false
	}
	s.touch(g)
	for _, m := range g.members {
		s.touchMember(g, m)
		m.assignment, m.progress = encodeAssignment(g.target.topics.export(m.assigned)), progress{}
	}
	s.convert(now, g, Classic, nil)
	g.protocol, g.cause = g.elect(), Cause{Reason: ProtocolChanged, At: now}
	s.prepare(now, g, fx) // rebalance, so that one member learns that it is the leader
	s.schedule(g)
	return true
}

// joinMixed handles a classic member's Join in a Consumer group. The Join is always answered
// immediately.
func (s *State) joinMixed(now record.LogTime, g *group, c *Join) (JoinReply, bool) {
	if !g.supports(c.ProtocolType, c.Protocols) {
		return refuse(c, ErrInconsistentProtocol)
	}
	sub, ok := readSubscription(c.Protocols[0].Metadata)
	switch m := g.byID[c.Member]; {
	case !ok:
		return refuse(c, ErrInconsistentProtocol)
	case m != nil && (c.New || !m.classic()):
		return refuse(c, ErrUnknownMember)
	case !g.accepts(cmp.Or(m, g.static[c.Instance]), s.settings.MaxSize):
		return refuse(c, ErrGroupFull)
	case c.New && c.Instance == "" && c.RequireID:
		return refuse(c, g.reserve(now, c))
	case c.New, c.Instance == "" && g.takeReservation(c.Member):
	default:
		if err := g.check(c.Member, c.Instance); err != nil {
			return refuse(c, err)
		}
	}
	m := s.joiningMember(g, c.Member, c.Instance)
	g.update(m, c)
	m.rack = sub.rack
	g.subscribe(now, m, interest{topics: sub.topics})
	g.reconcile(m, g.stillOwned(m, sub.owned))
	return JoinReply{Generation: m.epoch, ProtocolType: consumerType, Protocol: c.Protocols[0].Name, Member: m.id}, false
}

// stillOwned returns the partitions that a classic member reports as owned, never nil. The
// group no longer knows the names of unsubscribed topics, so a member that reports an unknown
// name is assumed to still own all its partitions of such topics.
func (g *group) stillOwned(m *member, named []TopicPartitions) Partitions {
	topics := g.target.topics
	owned := append(Partitions{}, topics.resolve(named)...)
	if slices.ContainsFunc(named, func(t TopicPartitions) bool { return len(t.Partitions) > 0 && topics.byName[t.Name] == nil }) {
		nameless, _ := slices.Concat(m.assigned, m.revoking).split(func(p Partition) bool { return topics.byUUID[p.Topic] == nil })
		owned = append(owned, nameless...)
	}
	return NewPartitions(owned)
}

// checkMixed validates the generation of a classic request in a Consumer or Share group.
func (m *member) checkMixed(generation int32) error {
	switch {
	case !m.classic():
		return ErrUnknownMember
	case generation != m.epoch:
		return ErrIllegalGeneration
	}
	return nil
}

// syncMixed handles a classic member's Sync in a Consumer group.
func (s *State) syncMixed(now record.LogTime, g *group, c *Sync, fx *Effects) SyncReply {
	m := g.byID[c.Member]
	if err := m.checkMixed(c.Generation); err != nil {
		return SyncReply{Err: err}
	}
	switch {
	case c.ProtocolType != "" && c.ProtocolType != consumerType, c.Protocol != "" && !m.follows(c.Protocol):
		return SyncReply{Err: ErrInconsistentProtocol}
	case len(m.revoking) == 0 && m.epoch < g.generation, s.downgrade(now, g, fx):
		return SyncReply{Err: ErrRebalanceInProgress}
	}
	return SyncReply{
		ProtocolType: consumerType, Protocol: cmp.Or(c.Protocol, m.protocols[0].Name),
		Assignment: encodeAssignment(g.target.topics.export(m.assigned)),
	}
}

// mustAct reports whether a member of a Consumer group has to give up partitions or, if it is a
// classic member, to rejoin. The member's rebalance timeout runs for as long as this is true.
func (g *group) mustAct(m *member) bool {
	return len(m.revoking) > 0 || m.classic() && !g.nextStep(m, nil).equal(&m.step)
}
