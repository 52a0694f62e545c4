package group

import (
	"iter"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Heartbeat checks a classic heartbeat. It returns nil, ErrRebalanceInProgress (which still
// keeps the session alive), ErrUnknownMember, ErrIllegalGeneration or ErrFencedInstance.
func (s *State) Heartbeat(group, member, instance string, generation int32) error {
	g := s.groups[group]
	if g == nil {
		return ErrUnknownMember
	}
	if err := g.check(member, instance); err != nil {
		return err
	}
	switch m := g.byID[member]; {
	case g.kind != Classic:
		if err := m.checkMixed(generation); err != nil || !g.mustAct(m) {
			return err
		}
		return ErrRebalanceInProgress
	case generation != g.generation:
		return ErrIllegalGeneration
	case g.phase == PreparingRebalance:
		return ErrRebalanceInProgress
	}
	return nil
}

// Session holds what the shard's leader needs to track a member's timeouts.
type Session struct {
	// Type is the protocol that the member speaks.
	Type Type
	// Timeout is a classic member's session timeout, in ms. Other members use their group's
	// setting.
	Timeout int32
	// RebalanceTimeout, if not 0, is the time in ms within which Seen must advance, regardless
	// of heartbeats, because other members are waiting for this member's partitions.
	RebalanceTimeout int32
	// Pattern is the subscribed regular expression, or "".
	Pattern string
	// Seen increases with each logged join, sync or reconciliation step of the member.
	Seen uint64
	// New means that the member has not received its id yet, so it cannot heartbeat. It may
	// wait up to NewMemberTimeout for its first generation.
	New bool
}

// Session returns a member's session, or false if there is no such member.
func (s *State) Session(group, member string) (Session, bool) {
	g := s.groups[group]
	if g == nil || g.byID[member] == nil {
		return Session{}, false
	}
	m := g.byID[member]
	known := Session{Type: g.typeOf(m), Timeout: m.session, Pattern: m.interest.pattern, Seen: m.seen, New: m.fresh}
	if g.kind == Consumer && g.mustAct(m) {
		known.RebalanceTimeout = m.rebalance
	}
	return known, true
}

func (g *group) typeOf(m *member) Type {
	if m.classic() {
		return Classic
	}
	return g.kind
}

// Members iterates over the members of all groups: group id, member id.
func (s *State) Members() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, g := range s.sorted() {
			for _, m := range g.members {
				if !yield(g.id, m.id) {
					return
				}
			}
		}
	}
}

// Offset is a committed offset.
type Offset struct {
	Topic     record.TopicID
	Name      string // the topic's name at commit time
	Partition int32
	Offset    record.Offset
	Epoch     record.Epoch // -1 if unknown
	Metadata  string
	// Unstable means that an open transaction may still replace this offset.
	Unstable bool
}

// Offset returns what a group has committed for a partition.
func (s *State) Offset(group string, topic record.TopicID, partition int32) (Offset, bool) {
	g := s.groups[group]
	if g == nil || g.topics[topic] == nil || g.topics[topic].parts[partition] == nil {
		return Offset{}, false
	}
	return g.topics[topic].parts[partition].export(), true
}

// Offsets iterates over all that a group has committed, ordered by topic id and
// partition.
func (s *State) Offsets(group string) iter.Seq[Offset] {
	return func(yield func(Offset) bool) {
		g := s.groups[group]
		if g == nil {
			return
		}
		for _, o := range g.sortedOffsets() {
			if !yield(o.export()) {
				return
			}
		}
	}
}

func (o *offset) export() Offset {
	return Offset{Topic: o.topic.id, Name: o.topic.name, Partition: o.partition, Offset: o.offset, Epoch: o.epoch, Metadata: o.metadata}
}

// Topics returns the ids of the topics that any group tracks or has offsets for, in
// ascending order.
func (s *State) Topics() []record.TopicID {
	ids := make([]record.TopicID, 0, len(s.topics))
	for id := range s.topics {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// HasTopic reports whether any group tracks a topic or has offsets for it.
func (s *State) HasTopic(t record.TopicID) bool { return s.topics[t] > 0 }

// Summary is one row in a list of groups.
type Summary struct {
	Group, ProtocolType string
	Phase               Phase
	Type                Type
}

// Names returns the names of all groups, in no order.
func (s *State) Names() []string { return slices.Collect(maps.Keys(s.groups)) }

// Summary returns what a list shows of a group; false if there is none.
func (s *State) Summary(name string) (Summary, bool) {
	if g := s.groups[name]; g != nil {
		return g.summary(), true
	}
	return Summary{}, false
}

func (g *group) summary() Summary {
	s := Summary{Group: g.id, ProtocolType: g.protocolType, Phase: g.phase, Type: g.kind}
	switch {
	case g.kind != Consumer:
	case g.target.epoch < g.generation:
		s.Phase = Assigning
	case slices.ContainsFunc(g.members, func(m *member) bool { return !g.reconciled(m) }):
		s.Phase = Reconciling
	}
	return s
}

// Description is a group with its members. Its bytes are shared with the state.
type Description struct {
	Summary
	// Generation is the group epoch of a Consumer or Share group, and TargetEpoch the one
	// that its target assignment was made for.
	Generation, TargetEpoch int32
	// Cause is the cause of the last rebalance.
	Cause Cause
	// Protocol is the assignor. A classic group shows it only while it is Stable.
	Protocol string
	Leader   string
	Members  []Member
	// Missed is ordered by topic id and partition.
	Missed []MissedRecords
	// Tracked is ordered by topic id.
	Tracked []TrackedTopic
}

// Member is a member of a Description.
type Member struct {
	Member, Instance, ClientID, ClientHost string
	// Metadata and Assignment are in the classic encoding, whatever the group's type. A
	// classic group shows them only while it is Stable.
	Metadata, Assignment []byte

	// The remaining fields are set only in Consumer and Share groups. Type is the protocol that
	// the member speaks.
	Type             Type
	Epoch            int32
	Rack, Pattern    string
	Topics           []string
	Assigned, Target []TopicPartitions
}

// Describe describes a group; false if there is none.
func (s *State) Describe(group string) (Description, bool) {
	g := s.groups[group]
	if g == nil {
		return Description{Summary: Summary{Group: group, Phase: Dead}}, false
	}
	d := Description{
		Summary: g.summary(), Generation: g.generation, Cause: g.cause, Leader: g.leader, Members: make([]Member, len(g.members)),
		Missed: g.missedRecords(), Tracked: g.trackedTopics(),
	}
	if g.kind != Classic {
		d.Leader, d.Protocol, d.TargetEpoch = "", g.target.assignor, g.target.epoch
	} else if g.phase == Stable {
		d.Protocol = g.protocol
	}
	for i, m := range g.members {
		d.Members[i] = Member{Member: m.id, Instance: m.instance, ClientID: m.clientID, ClientHost: m.clientHost}
		if g.kind != Classic {
			g.describeProgress(&d.Members[i], m)
		} else if g.phase == Stable {
			d.Members[i].Metadata, d.Members[i].Assignment = m.metadata(g.protocol), m.assignment
		}
	}
	return d, true
}

func (g *group) describeProgress(d *Member, m *member) {
	d.Type, d.Epoch, d.Rack = g.typeOf(m), m.shownEpoch(), m.rack
	d.Topics, d.Pattern = m.interest.topics, m.interest.pattern
	d.Assigned, d.Target = g.target.topics.export(m.assigned), g.target.topics.export(m.target)
	d.Metadata, d.Assignment = encodeSubscription(d.Topics), encodeAssignment(d.Assigned)
}
