package group

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Special values of Heartbeat.Epoch.
const (
	// JoinEpoch joins the group, or joins it again without any partitions.
	JoinEpoch = 0
	// LeaveEpoch leaves the group.
	LeaveEpoch = -1
	// AwayEpoch says that a static member is stopping and will return within its session
	// timeout. Its partitions stay assigned to it.
	AwayEpoch = -2
)

// Heartbeat is the one request of a member of a Consumer or Share group. It is answered
// with a HeartbeatReply, and logged only if it changes something; see State.Peek.
type Heartbeat struct {
	Type          Type
	Group, Member string
	// Epoch is the last epoch that the member received, or one of the constants above.
	Epoch int32
	// Instance, Rack, ClientID and ClientHost are stored from the heartbeat with which the
	// member joins.
	Instance, Rack       string
	ClientID, ClientHost string

	// The following fields are zero if unchanged since the member's last heartbeat.

	// RebalanceTimeout is how long the member may take to give up partitions, in ms.
	RebalanceTimeout int32
	// Topics are the subscribed topic names, sorted and distinct.
	Topics []string
	// Pattern subscribes to the topics whose whole name matches (RE2); "" matches none.
	Pattern *string
	// Assignor is the member's preferred assignor.
	Assignor string
	// Owned are the partitions that the member currently reads.
	Owned Partitions

	// Resend asks for the assignment even if that has not changed.
	Resend bool
	// Known describes the topics listed by State.ClassicTopics. It is set only in a join that
	// converts a classic group.
	Known []Topic
}

// HeartbeatReply answers a Heartbeat.
type HeartbeatReply struct {
	Err    error
	Member string
	Epoch  int32
	// Assigned means that Assignment is the member's complete new assignment. Otherwise its
	// assignment is unchanged.
	Assigned   bool
	Assignment []TopicPartitions
	// Waiting means that the member will get more partitions once other members have revoked
	// them.
	Waiting bool
	// Interval is when to send the next heartbeat, in ms. The leader sets it.
	Interval int32
}

// EnsureShare creates an empty share group if none exists. Errors: ErrWrongType, ErrNotEmpty,
// ErrTooManyGroups.
type EnsureShare struct{ Group string }

// compilePattern compiles the pattern of a subscription. Errors: ErrInvalidPattern.
func compilePattern(pattern string) (matches func(name string) bool, err error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidPattern, err)
	}
	re.Longest()
	return func(name string) bool {
		at := re.FindStringIndex(name)
		return at != nil && at[0] == 0 && at[1] == len(name)
	}, nil
}

func (c *Heartbeat) check() error {
	size := 0
	for _, name := range c.Topics {
		size += 1 + len(name)
	}
	pattern := *cmp.Or(c.Pattern, new(string))
	switch {
	case c.Type != Consumer && c.Type != Share, c.Group == "", c.Member == "":
		return fmt.Errorf("%w: it needs a group id and a member id", ErrInvalidHeartbeat)
	case c.Epoch < AwayEpoch:
		return fmt.Errorf("%w: there is no member epoch %d", ErrInvalidHeartbeat, c.Epoch)
	case tooLong(c.Group, c.Member, c.Instance, c.Rack, c.ClientID, c.ClientHost, pattern), tooLong(c.Topics...), size > MaxMetadata:
		return ErrTooLarge
	case c.Assignor != "" && c.Assignor != uniformAssignor && c.Assignor != rangeAssignor:
		return fmt.Errorf("%w: %.100q; there are %s and %s", ErrUnknownAssignor, c.Assignor, uniformAssignor, rangeAssignor)
	case c.Epoch != JoinEpoch:
	case c.Topics == nil && c.Pattern == nil:
		return fmt.Errorf("%w: a join needs topic names or a pattern", ErrInvalidHeartbeat)
	case c.Type == Consumer && (c.RebalanceTimeout <= 0 || len(c.Owned) > 0):
		return fmt.Errorf("%w: a join needs a rebalance timeout and owns no partitions", ErrInvalidHeartbeat)
	}
	if pattern == "" {
		return nil
	}
	_, err := compilePattern(pattern)
	return err
}

// Peek answers a heartbeat without logging it, which is possible if the heartbeat changes
// nothing, as is usual. If ok is false, the heartbeat must be logged.
func (s *State) Peek(c *Heartbeat) (r HeartbeatReply, ok bool) {
	if c.Epoch <= JoinEpoch {
		return r, false
	}
	g, m, err := s.sender(c)
	if err != nil {
		return HeartbeatReply{Err: err}, true
	}
	if !m.interest.equal(m.interest.after(c)) || m.rebalance != m.timeoutAfter(c) || !g.nextStep(m, c.Owned).equal(&m.step) {
		return r, false
	}
	return g.heartbeatReply(m, c, false), true
}

// sender returns the member that sent a heartbeat other than a join.
func (s *State) sender(c *Heartbeat) (*group, *member, error) {
	g := s.groups[c.Group]
	switch {
	case g != nil && (g.kind == Share) != (c.Type == Share):
		return nil, nil, g.wrongType()
	case g == nil:
		return nil, nil, ErrUnknownMember
	}
	if err := g.check(c.Member, c.Instance); err != nil {
		return nil, nil, err
	}
	switch m := g.byID[c.Member]; {
	case g.kind == Classic || m.classic():
		return nil, nil, ErrUnknownMember
	case c.Epoch == AwayEpoch && m.instance == "":
		return nil, nil, fmt.Errorf("%w: only a static member can leave temporarily", ErrInvalidHeartbeat)
	case c.Epoch > JoinEpoch && !m.mayBeAt(c.Epoch, c.Owned):
		return nil, nil, fmt.Errorf("%w: it has sent %d and is at %d", ErrFencedEpoch, c.Epoch, m.shownEpoch())
	default:
		return g, m, nil
	}
}

// mayBeAt reports whether an epoch from the member is acceptable. Responses can be lost, so any
// epoch since the last confirmed one is accepted, unless the member reports partitions that it
// does not own.
func (m *member) mayBeAt(epoch int32, owned Partitions) bool {
	if m.away || epoch > m.epoch || epoch < m.confirmed {
		return false
	}
	return epoch == m.epoch || !slices.ContainsFunc(owned, func(p Partition) bool { return !m.assigned.Has(p) && !m.revoking.Has(p) })
}

func (m *member) timeoutAfter(c *Heartbeat) int32 {
	if c.RebalanceTimeout <= 0 {
		return m.rebalance
	}
	return max(c.RebalanceTimeout, minRebalanceTimeout)
}

func (s *State) heartbeat(now record.LogTime, c *Heartbeat, fx *Effects) HeartbeatReply {
	if c.Epoch == JoinEpoch {
		return s.enter(now, c, fx)
	}
	g, m, err := s.sender(c)
	if err != nil {
		return HeartbeatReply{Err: err}
	}
	s.touch(g)
	s.touchMember(g, m)
	defer s.schedule(g)
	switch c.Epoch {
	case LeaveEpoch:
		g.blame(now, MemberLeft, m)
		s.removeMember(g, m, fx)
		s.rebalance(now, g, fx)
	case AwayEpoch:
		m.away = true
		g.take(m, &step{epoch: m.epoch, assigned: m.assigned})
	default:
		m.confirmed, m.rebalance = c.Epoch, m.timeoutAfter(c)
		g.subscribe(now, m, m.interest.after(c))
		return g.heartbeatReply(m, c, g.reconcile(m, c.Owned))
	}
	return HeartbeatReply{Member: c.Member, Epoch: c.Epoch}
}

// enter applies a heartbeat that joins.
func (s *State) enter(now record.LogTime, c *Heartbeat, fx *Effects) HeartbeatReply {
	g, err := s.open(now, c.Group, c.Type)
	if err != nil {
		return HeartbeatReply{Err: err}
	}
	defer s.schedule(g)
	if g.held(now) {
		return HeartbeatReply{Err: ErrHeld}
	}
	s.setHold(g, hold{})
	err = g.admits(c, s.settings.MaxSize)
	if err == nil && g.kind == Classic {
		err = s.upgrade(now, g, c.Known, fx)
	}
	if err != nil {
		return HeartbeatReply{Err: err}
	}
	m := s.joiningMember(g, c.Member, c.Instance)
	m.clientID, m.clientHost, m.rack = c.ClientID, c.ClientHost, c.Rack
	m.protocols, m.session, m.rebalance = nil, 0, m.timeoutAfter(c)
	g.subscribe(now, m, new(interest).after(c))
	g.reconcile(m, Partitions{})
	m.confirmed = m.epoch
	return g.heartbeatReply(m, c, true)
}

// open returns the group that a member of this type can join, creating it if needed, and marks
// its page dirty.
func (s *State) open(now record.LogTime, id string, t Type) (*group, error) {
	g := s.groups[id]
	switch {
	case g == nil && len(s.groups) >= MaxGroups:
		return nil, ErrTooManyGroups
	case g == nil:
		g = s.create(id, now)
		s.convert(now, g, t, nil)
	case (g.kind == Share) != (t == Share):
		return nil, g.wrongType()
	}
	s.touch(g)
	return g, nil
}

func (g *group) wrongType() error {
	return fmt.Errorf("%w: %.100q is a %v group", ErrWrongType, g.id, g.kind)
}

// admits checks whether a joining heartbeat may be accepted.
func (g *group) admits(c *Heartbeat, limit int32) error {
	m, holder := g.byID[c.Member], g.static[c.Instance]
	switch {
	case m != nil && m.instance != c.Instance:
		return ErrFencedInstance
	case m == nil && holder != nil && !holder.away && !holder.classic():
		return ErrUnreleasedInstance
	case m == nil && holder == nil && len(g.members) >= int(limit):
		return ErrGroupFull
	}
	return nil
}

// joiningMember returns the member that joins a Consumer or Share group, and marks its page dirty:
// the member with this id, the static member that it replaces, or a new member.
func (s *State) joiningMember(g *group, id, instance string) *member {
	s.touchMemberID(g, id)
	m := cmp.Or(g.byID[id], g.static[instance])
	if m == nil {
		m = &member{id: id, instance: instance}
		g.add(m, g.protocolType)
	} else if m.id != id {
		s.rename(g, m, id)
	}
	m.away, m.seen = false, g.next()
	return m
}

func (g *group) heartbeatReply(m *member, c *Heartbeat, changed bool) HeartbeatReply {
	r := HeartbeatReply{Member: m.id, Epoch: m.epoch, Waiting: len(m.revoking) == 0 && !g.reconciled(m)}
	// A client that resends its subscription has had an error and may have missed a response,
	// so send it the assignment again.
	repeats := c.Topics != nil || c.Pattern != nil
	r.Assigned = changed || repeats || c.Resend || c.Epoch != m.epoch || c.Owned != nil && !slices.Equal(c.Owned, m.assigned)
	if r.Assigned {
		r.Assignment = g.target.topics.export(m.assigned)
	}
	return r
}

func (s *State) ensureShare(now record.LogTime, c *EnsureShare) error {
	g, err := s.open(now, c.Group, Share)
	if err != nil {
		return err
	}
	s.schedule(g)
	if g.phase != Empty {
		return ErrNotEmpty
	}
	return nil
}
