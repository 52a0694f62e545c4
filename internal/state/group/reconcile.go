package group

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Reconciliation (KIP-848) moves each member independently from its current assignment to its
// target. The member first revokes the partitions that it loses, at its old epoch. It then
// takes the target's epoch, and gets each new partition as soon as that has no owner. So a
// partition never has two owners, and a member whose target is unchanged never stops reading.

// progress is the member state that exists only in Consumer and Share groups.
type progress struct {
	step
	interest interest
	target   Partitions
	// confirmed is the last epoch that the member has sent in a logged heartbeat.
	confirmed int32
	rack      string
	away      bool // see AwayEpoch
}

// step is a member's current reconciliation state.
type step struct {
	epoch    int32
	assigned Partitions // partitions it may read
	revoking Partitions // partitions it has been asked to revoke
}

func (s *step) equal(o *step) bool {
	return s == o || s.epoch == o.epoch && slices.Equal(s.assigned, o.assigned) && slices.Equal(s.revoking, o.revoking)
}

// interest is a member's input to the target assignment: its subscription and preferred
// assignor.
type interest struct {
	topics            []string
	pattern, assignor string
}

// after returns the interest with a heartbeat's changes applied.
func (i interest) after(c *Heartbeat) interest {
	if c.Topics != nil {
		i.topics = c.Topics
	}
	if c.Pattern != nil {
		i.pattern = *c.Pattern
	}
	i.assignor = cmp.Or(c.Assignor, i.assignor)
	return i
}

func (i interest) equal(o interest) bool {
	return i.pattern == o.pattern && i.assignor == o.assignor && slices.Equal(i.topics, o.topics)
}

// owner is the member of a Consumer group that has a partition assigned or is revoking it.
type owner struct {
	member *member
	since  int32 // the member's epoch when it got the partition
}

// classic reports whether the member speaks the classic protocol.
func (m *member) classic() bool { return len(m.protocols) > 0 }

func (m *member) shownEpoch() int32 {
	if m.away {
		return AwayEpoch
	}
	return m.epoch
}

// subscribe stores a member's interest. If the interest changed or the member is new, the group
// needs a new target assignment.
func (g *group) subscribe(now record.LogTime, m *member, i interest) {
	switch {
	case m.epoch == JoinEpoch:
		g.blame(now, MemberJoined, m)
	case !m.interest.equal(i):
		g.blame(now, SubscriptionChanged, m)
	default:
		return
	}
	m.interest = i
	g.generation++
	if g.phase == Empty {
		g.enter(Stable, now)
	}
}

// reconciled reports whether a member has reached its target assignment. A member at the
// target's epoch has no partitions outside the target, so comparing the counts is enough.
func (g *group) reconciled(m *member) bool {
	return m.epoch == g.target.epoch && len(m.assigned) == len(m.target)
}

// nextStep returns a member's next reconciliation state, given the partitions that the member
// reports as owned. If that list is nil, the member is assumed to still own all partitions that
// it was given. nextStep changes nothing.
func (g *group) nextStep(m *member, owned Partitions) *step {
	reads := func(ps Partitions) bool { return len(ps) > 0 && (owned == nil || slices.ContainsFunc(ps, owned.Has)) }
	switch {
	case g.reconciled(m), reads(m.revoking):
		return &m.step
	case g.kind == Share:
		return &step{epoch: g.target.epoch, assigned: m.target}
	}
	if kept, lost := m.assigned.split(m.target.Has); reads(lost) {
		return &step{epoch: m.epoch, assigned: kept, revoking: lost}
	}
	free, _ := m.target.split(func(p Partition) bool {
		o := g.target.owners[p].member
		return o == nil || o == m || fault.On(fault.SkipRevocation)
	})
	return &step{epoch: g.target.epoch, assigned: free}
}

// reconcile advances a member to its next step and reports whether its assignment changed. The
// caller has called touch and touchMember.
func (g *group) reconcile(m *member, owned Partitions) bool {
	before := m.assigned
	if next := g.nextStep(m, owned); !next.equal(&m.step) {
		g.take(m, next)
	}
	return !slices.Equal(before, m.assigned)
}

// take sets a member's reconciliation state, and updates the owners of the partitions to match.
func (g *group) take(m *member, next *step) {
	if g.kind == Consumer {
		owners := g.target.owners
		for _, p := range m.revoking {
			delete(owners, p)
		}
		for _, p := range m.assigned {
			if !next.assigned.Has(p) && !next.revoking.Has(p) {
				delete(owners, p)
			}
		}
		for _, p := range next.assigned {
			if owners[p].member != m {
				owners[p] = owner{m, next.epoch}
			}
		}
	}
	m.step, m.seen = *next, g.next()
}

// fence validates a commit's member id and its generation or member epoch.
func (g *group) fence(c *Commit) error {
	if err := g.check(c.Member, c.Instance); err != nil {
		return err
	}
	m := g.byID[c.Member]
	switch {
	case g.kind == Classic && c.Generation == g.generation:
		return nil
	case g.kind == Consumer && !m.away && (c.Generation == m.epoch || c.Generation < m.epoch && g.ownedSince(m, c)):
		return nil
	case m.classic():
		return ErrIllegalGeneration
	}
	return ErrStaleEpoch
}

// ownedSince reports whether a member has owned all of a commit's partitions since the commit's
// epoch. Such a commit is accepted even if a heartbeat has since raised the member's epoch
// (KIP-1251); rejecting it would abort a transaction needlessly.
func (g *group) ownedSince(m *member, c *Commit) bool {
	for i := range c.Topics {
		t := g.target.topics.byID[c.Topics[i].Topic]
		if t == nil {
			return false
		}
		for _, p := range c.Topics[i].Partitions {
			if o := g.target.owners[Partition{t.UUID, p.Partition}]; o.member != m || o.since > c.Generation {
				return false
			}
		}
	}
	return true
}

// CheckEpoch validates the member and epoch of an offset fetch in a Consumer group: nil,
// ErrUnknownMember or ErrStaleEpoch. Other group types ignore them.
func (s *State) CheckEpoch(group, member string, epoch int32) error {
	switch g := s.groups[group]; {
	case g == nil || g.kind != Consumer:
		return nil
	case g.byID[member] == nil:
		return ErrUnknownMember
	case !g.byID[member].mayBeAt(epoch, nil):
		return ErrStaleEpoch
	}
	return nil
}

// Held returns all partitions that a member of a Consumer group may be reading, never nil.
func (s *State) Held(group, member string) Partitions {
	held := Partitions{}
	if g := s.groups[group]; g != nil && g.byID[member] != nil {
		m := g.byID[member]
		if len(m.revoking) == 0 && len(m.assigned) > 0 {
			return m.assigned
		}
		held = append(append(held, m.assigned...), m.revoking...)
	}
	return NewPartitions(held)
}
