package group

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// This file encodes the commands and pages of Consumer and Share groups; see
// docs/format/group.md.

// AppendTo implements Command.
func (c *Heartbeat) AppendTo(dst []byte) []byte {
	dst = append(dst, kindHeartbeat, byte(c.Type))
	for _, name := range [...]string{c.Group, c.Member, c.Instance, c.Rack, c.ClientID, c.ClientHost, c.Assignor} {
		dst = codec.AppendBytes(dst, name)
	}
	dst = codec.AppendVarint(codec.AppendVarint(dst, c.Epoch), c.RebalanceTimeout)
	dst = appendTopics(codec.AppendBool(dst, c.Resend), c.Known)
	dst = codec.AppendBool(dst, c.Topics != nil)
	if c.Topics != nil {
		dst = appendNames(dst, c.Topics)
	}
	dst = codec.AppendBool(dst, c.Pattern != nil)
	if c.Pattern != nil {
		dst = codec.AppendBytes(dst, *c.Pattern)
	}
	dst = codec.AppendBool(dst, c.Owned != nil)
	if c.Owned != nil {
		dst = c.Owned.append(dst)
	}
	return dst
}

func decodeHeartbeat(r *reader) *Heartbeat {
	c := &Heartbeat{
		Type: Type(r.Byte()), Group: r.name(), Member: r.name(), Instance: r.name(), Rack: r.name(),
		ClientID: r.name(), ClientHost: r.name(), Assignor: r.name(),
		Epoch: r.int32(), RebalanceTimeout: r.int32(), Resend: r.Bool(), Known: r.topics(),
	}
	if r.Bool() {
		c.Topics = r.names()
	}
	if r.Bool() {
		c.Pattern = new(r.name())
	}
	if r.Bool() {
		c.Owned = r.partitions()
	}
	return c
}

// AppendTo implements Command.
func (c *Assign) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendBytes(append(dst, kindAssign), c.Group), c.Began)
	dst = codec.AppendBytes(codec.AppendVarint(codec.AppendVarint(dst, c.After), c.Epoch), c.Assignor)
	dst = codec.AppendBool(dst, c.Topics != nil)
	if c.Topics != nil {
		dst = appendTopics(dst, c.Topics)
	}
	dst = codec.AppendUvarint(dst, uint(len(c.Targets)))
	for _, t := range c.Targets {
		dst = t.Partitions.append(codec.AppendUvarint(dst, t.Order))
	}
	return dst
}

func decodeAssign(r *reader) *Assign {
	c := &Assign{Group: r.name(), Began: r.time(), After: r.int32(), Epoch: r.int32(), Assignor: r.name()}
	if r.Bool() {
		c.Topics = r.topics()
	}
	for range r.count(2) {
		c.Targets = append(c.Targets, MemberTarget{r.uint64(), r.partitions()})
	}
	return c
}

// AppendTo implements Command.
func (c *EnsureShare) AppendTo(dst []byte) []byte {
	return codec.AppendBytes(append(dst, kindEnsureShare), c.Group)
}

func (g *group) appendTarget(dst []byte) []byte {
	t := g.target
	dst = codec.AppendVarint(codec.AppendVarint(append(dst, byte(g.kind)), t.began), t.epoch)
	return appendTopics(codec.AppendBytes(dst, t.assignor), t.topics.list)
}

func (g *group) loadTarget(r *reader) {
	g.kind = Type(r.Byte())
	if g.kind != Consumer && g.kind != Share {
		r.Fail("a group of type %d", g.kind)
	}
	t := g.restoredTarget()
	t.began, t.epoch, t.assignor, t.topics = r.time(), r.int32(), r.name(), newTopicIndex(r.topics())
}

// restoredTarget returns the group's target, creating it if its page has not been restored yet.
func (g *group) restoredTarget() *target {
	if g.target == nil {
		g.target = &target{owners: map[Partition]owner{}}
	}
	return g.target
}

// appendProgress appends the last part of a member's page: its reconciliation state.
func (g *group) appendProgress(dst []byte, m *member) []byte {
	if g.kind == Classic {
		return dst
	}
	dst = codec.AppendBool(codec.AppendVarint(codec.AppendVarint(dst, m.epoch), m.confirmed), m.away)
	dst = appendNames(codec.AppendBytes(dst, m.rack), m.interest.topics)
	dst = codec.AppendBytes(codec.AppendBytes(dst, m.interest.pattern), m.interest.assignor)
	dst = m.revoking.append(m.assigned.append(m.target.append(dst)))
	if g.kind == Consumer {
		for _, p := range slices.Concat(m.assigned, m.revoking) {
			dst = codec.AppendVarint(dst, g.target.owners[p].since)
		}
	}
	return dst
}

func (g *group) loadProgress(m *member, r *reader) {
	if r.Len() == 0 {
		return // a classic group's page ends here
	}
	m.epoch, m.confirmed, m.away, m.rack = r.int32(), r.int32(), r.Bool(), r.name()
	m.interest = interest{topics: r.names(), pattern: r.name(), assignor: r.name()}
	m.target, m.assigned, m.revoking = r.partitions(), r.partitions(), r.partitions()
	owners := g.restoredTarget().owners
	if r.Len() == 0 {
		return // a share group's page ends here
	}
	for _, p := range slices.Concat(m.assigned, m.revoking) {
		if owners[p].member != nil {
			r.Fail("partition %d of topic %x has two owners", p.Number, p.Topic)
		}
		owners[p] = owner{m, r.int32()}
	}
}

func appendNames(dst []byte, names []string) []byte {
	dst = codec.AppendUvarint(dst, uint(len(names)))
	for _, name := range names {
		dst = codec.AppendBytes(dst, name)
	}
	return dst
}

// The list decoders below (names, topics and partitions) never return nil.

func (r *reader) names() []string {
	names := make([]string, r.count(1))
	for i := range names {
		names[i] = r.name()
	}
	return names
}

func appendTopics(dst []byte, topics []Topic) []byte {
	dst = codec.AppendUvarint(dst, uint(len(topics)))
	for _, t := range topics {
		dst = append(codec.AppendUvarint(dst, t.ID), t.UUID[:]...)
		dst = codec.AppendVarint(codec.AppendBytes(dst, t.Name), t.Partitions)
	}
	return dst
}

func (r *reader) topics() []Topic {
	topics := make([]Topic, r.count(19))
	for i := range topics {
		topics[i] = Topic{ID: r.topic(), UUID: r.uuid(), Name: r.name(), Partitions: r.int32()}
	}
	return topics
}

func (ps Partitions) append(dst []byte) []byte {
	runs := ps.byTopic()
	dst = codec.AppendUvarint(dst, uint(len(runs)))
	for _, run := range runs {
		dst = codec.AppendUvarint(append(dst, run[0].Topic[:]...), uint(len(run)))
		for _, p := range run {
			dst = codec.AppendVarint(dst, p.Number)
		}
	}
	return dst
}

func (r *reader) partitions() Partitions {
	list := []Partition{}
	for range r.count(17) {
		topic := r.uuid()
		for range r.count(1) {
			list = append(list, Partition{topic, r.int32()})
		}
	}
	return NewPartitions(list)
}

func (r *reader) uuid() (u [16]byte) {
	for i := range u {
		u[i] = r.Byte()
	}
	return u
}
