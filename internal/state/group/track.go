package group

import (
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Track notes that a group of consumers has come to a topic, so that the group has lag and missed records
// there even in partitions without a commit. The shard's leader proposes it when members have subscribed to the
// topic, or have committed in it.
//
// The server does not know a consumer's reset policy. So the records that were there before the group count
// as missed only once a commit at or below Ends shows that the group reads them.
//
// If the members subscribe to the topic for the first time, or return to it, the group has left the tracked topics
// to which they no longer subscribe. A topic that merely has no subscriber is not left: its consumers may have failed.
type Track struct {
	Group string
	Topic record.TopicID
	Name  string
	// Partitions has the bounds of each partition, by number. Only a topic's first Track uses them.
	Partitions []Bounds
}

// Bounds are a partition's log start offset and high watermark.
type Bounds struct{ Start, End record.Offset }

// TrackedTopic is the result of the Track commands for one topic.
type TrackedTopic struct {
	Topic record.TopicID
	Name  string
	// Partitions is how many the topic had at first. In later ones, missed records count from offset 0.
	Partitions int32
	// Left is set while the group's consumers have moved to other topics.
	Left bool
}

// relation says whether members subscribe to a tracked topic. The numbers are stored.
type relation uint8

const (
	onlyCommitted relation = iota // no member was seen to subscribe
	subscribedTo
	movedAway
)

// trackedTopic is deleted with the topic's last committed offset.
type trackedTopic struct {
	name       string
	relation   relation
	partitions int32
	// arrival has the bounds of the first Track, until the group has shown that it reads the records within.
	arrival []Bounds
}

// AppendTo implements Command.
func (c *Track) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendBytes(append(dst, kindTrack), c.Group), c.Topic)
	return appendBounds(codec.AppendBytes(dst, c.Name), c.Partitions)
}

func decodeTrack(r *reader) *Track {
	return &Track{Group: r.name(), Topic: r.topic(), Name: r.name(), Partitions: decodeBounds(r)}
}

func appendBounds(dst []byte, all []Bounds) []byte {
	dst = codec.AppendUvarint(dst, uint(len(all)))
	for _, b := range all {
		dst = codec.AppendVarint(codec.AppendVarint(dst, b.Start), b.End)
	}
	return dst
}

func decodeBounds(r *reader) (all []Bounds) {
	for range r.count(2) {
		all = append(all, Bounds{r.offset(), r.offset()})
	}
	return all
}

// appendTo encodes t, which may be nil.
func (t *trackedTopic) appendTo(dst []byte) []byte {
	dst = codec.AppendBool(dst, t != nil)
	if t == nil {
		return dst
	}
	dst = append(codec.AppendBytes(dst, t.name), byte(t.relation))
	return appendBounds(codec.AppendVarint(dst, t.partitions), t.arrival)
}

func (s *State) loadTracked(g *group, id record.TopicID, r *reader) {
	if !r.Bool() {
		return
	}
	t := &trackedTopic{name: r.name(), relation: relation(r.Byte()), partitions: int32(r.Varint(0, math.MaxInt32)), arrival: decodeBounds(r)}
	if t.relation > movedAway {
		r.Fail("relation %d to a topic", t.relation)
	}
	s.addTracked(g, id, t)
}

func (s *State) addTracked(g *group, id record.TopicID, t *trackedTopic) {
	if g.tracked == nil {
		g.tracked = map[record.TopicID]*trackedTopic{}
	}
	g.tracked[id] = t
	s.topics[id]++
}

func (s *State) track(c *Track) {
	g := s.groups[c.Group]
	if g == nil || g.kind == Share {
		return
	}
	s.touchMissed(g, c.Topic)
	if g.tracked[c.Topic] == nil {
		s.beginTracking(g, c)
	}
	t, wanted := g.tracked[c.Topic], g.subscription()
	if t.relation == subscribedTo || len(g.members) == 0 || !wanted.has(t.name) {
		return
	}
	t.relation = subscribedTo
	for _, id := range slices.Sorted(maps.Keys(g.tracked)) {
		switch other := g.tracked[id]; {
		case other.relation != subscribedTo || wanted.has(other.name):
		case g.topics[id] == nil:
			s.untrack(g, id)
		default:
			s.touchMissed(g, id)
			other.relation = movedAway
		}
	}
}

func (s *State) beginTracking(g *group, c *Track) {
	s.addTracked(g, c.Topic, &trackedTopic{name: c.Name, partitions: int32(len(c.Partitions)), arrival: c.Partitions})
	var committed []*offset
	for i, b := range c.Partitions {
		_, counted := g.missed[c.Topic][int32(i)]
		if t := g.topics[c.Topic]; t != nil && t.parts[int32(i)] != nil {
			committed = append(committed, t.parts[int32(i)])
		} else if !counted {
			g.setMissed(c.Topic, int32(i), missedCount{countedTo: b.End})
		}
	}
	for _, o := range committed {
		s.noteCommit(g, o, false)
	}
}

// noteCommit makes the records that the group has found at its arrival count, if a commit shows that it reads them.
// A member's first commit in a partition shows the consumers' reset policy, which applies to all of their topics.
func (s *State) noteCommit(g *group, o *offset, first bool) {
	id := o.topic.id
	t := g.tracked[id]
	if t == nil || o.partition < 0 || int(o.partition) >= len(t.arrival) {
		return
	}
	if b := t.arrival[o.partition]; b.Start == b.End || o.offset < 0 || o.offset > b.End {
		return
	}
	s.countFromStart(g, id)
	if !first || len(g.members) == 0 {
		return
	}
	for _, other := range slices.Sorted(maps.Keys(g.tracked)) {
		if g.topics[other] == nil && g.tracked[other].arrival != nil {
			s.countFromStart(g, other)
		}
	}
}

// countFromStart lets a tracked topic's missed records count from the log start offsets at the group's arrival.
func (s *State) countFromStart(g *group, id record.TopicID) {
	t := g.tracked[id]
	s.touchMissed(g, id)
	for i, b := range t.arrival {
		if m, ok := g.missed[id][int32(i)]; ok && m.count == 0 && m.deletedBacklog == 0 {
			g.missed[id][int32(i)] = missedCount{countedTo: min(m.countedTo, b.Start)}
		}
	}
	t.arrival = nil
}

// untrack forgets a topic, with its counts of missed records.
func (s *State) untrack(g *group, id record.TopicID) {
	if g.tracked[id] == nil && g.missed[id] == nil {
		return
	}
	s.touchMissed(g, id)
	if g.tracked[id] != nil {
		s.release(id)
	}
	delete(g.tracked, id)
	delete(g.missed, id)
}

// Untracked reports whether a group has committed in a topic with the given number of partitions, and needs a Track for
// it. A group that has never had a member reads only where it commits. Once that is everywhere, it needs a Track too,
// so that it answers for partitions that are added later.
func (s *State) Untracked(group string, topic record.TopicID, partitions int) bool {
	g := s.groups[group]
	if g == nil || g.topics[topic] == nil || g.tracked[topic] != nil {
		return false
	}
	return g.protocolType == consumerType || g.protocolType == "" && len(g.topics[topic].parts) == partitions
}

// NewSubscriptions returns the sorted names of the topics that need a Track because members subscribe to them.
func (s *State) NewSubscriptions(group string) []string {
	g := s.groups[group]
	if g == nil || g.kind == Share {
		return nil
	}
	wanted, names := g.subscription(), map[string]struct{}{}
	maps.Copy(names, wanted.topics)
	if wanted.target != nil {
		for name := range wanted.target.byName {
			names[name] = struct{}{}
		}
	}
	for _, t := range g.tracked {
		if t.relation == subscribedTo {
			delete(names, t.name)
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// trackedTopics returns the group's tracked topics, ordered by id.
func (g *group) trackedTopics() (all []TrackedTopic) {
	for _, id := range slices.Sorted(maps.Keys(g.tracked)) {
		t := g.tracked[id]
		all = append(all, TrackedTopic{id, t.name, t.partitions, t.relation == movedAway})
	}
	return all
}

// AppendCommitted appends the topics in which a client's commit, which has not been applied yet, may store
// offsets, and returns its group. It appends nothing for other commands.
func (s *State) AppendCommitted(dst []record.TopicID, c Command) (group string, _ []record.TopicID) {
	switch c := c.(type) {
	case *Commit:
		for i := range c.Topics {
			dst = append(dst, c.Topics[i].Topic)
		}
		return c.Group, dst
	case *Resolve:
		if g := s.groups[c.Group]; g != nil && c.Commit && g.txns[c.Producer] != nil {
			for _, p := range g.txns[c.Producer].offsets {
				dst = append(dst, p.topic)
			}
		}
		return c.Group, slices.Compact(dst)
	}
	return "", dst
}

// missedRecords returns the group's counts, ordered by topic id and partition. It omits an empty count
// that a commit has passed, or withdrawn with a negative offset.
func (g *group) missedRecords() (all []MissedRecords) {
	if len(g.missed) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(g.missed)) {
		name, committed := g.nameAndOffsets(id)
		for _, partition := range slices.Sorted(maps.Keys(g.missed[id])) {
			m, o := g.missed[id][partition], committed[partition]
			if m.count > 0 || m.deletedBacklog > 0 || o == nil || o.offset >= 0 && o.offset < m.countedTo {
				all = append(all, MissedRecords{id, name, partition, m.count, m.countedTo, m.at, g.backlog(id, partition), m.deletedBacklog})
			}
		}
	}
	return all
}

// nameAndOffsets returns the name of a committed or tracked topic, and its committed offsets, which may be nil.
func (g *group) nameAndOffsets(id record.TopicID) (string, map[int32]*offset) {
	if t := g.topics[id]; t != nil {
		return t.name, t.parts
	}
	if t := g.tracked[id]; t != nil {
		return t.name, nil
	}
	return "", nil
}

// backlog returns MissedRecords.Backlog. A commit in any topic shows that the consumers are not stuck at
// their first record.
func (g *group) backlog(id record.TopicID, partition int32) int64 {
	found, ok := g.arrival(id, partition)
	if !ok || len(g.topics) > 0 {
		return 0
	}
	return max(int64(g.missed[id][partition].countedTo-found.Start), 0)
}

// arrival returns a partition's bounds when the group came, while it is unknown whether it reads the records within.
func (g *group) arrival(id record.TopicID, partition int32) (_ Bounds, ok bool) {
	t := g.tracked[id]
	if t == nil || partition < 0 || int(partition) >= len(t.arrival) {
		return Bounds{}, false
	}
	return t.arrival[partition], true
}
