package group

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Track starts to count a group's missed records in the partitions of a topic in which it has no commit.
// They count from the given log start offsets, so that records which were deleted before the group came are
// no loss. The shard's leader proposes it after a consumer's commit. It ignores partitions that have a count
// already, and a topic in which the group has no committed offset. It needs feature level 3.
type Track struct {
	Group string
	Topic record.TopicID
	// Starts has the log start offset of each partition, by number.
	Starts []record.Offset
}

// AppendTo implements Command.
func (c *Track) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendBytes(append(dst, kindTrack), c.Group), c.Topic)
	dst = codec.AppendUvarint(dst, uint(len(c.Starts)))
	for _, start := range c.Starts {
		dst = codec.AppendVarint(dst, start)
	}
	return dst
}

func decodeTrack(r *reader) *Track {
	c := &Track{Group: r.name(), Topic: r.topic()}
	for range r.count(1) {
		c.Starts = append(c.Starts, r.offset())
	}
	return c
}

// track gives committed partitions an empty count too, so that Untracked need not look at each partition.
func (s *State) track(c *Track) {
	g := s.groups[c.Group]
	if g == nil || g.topics[c.Topic] == nil {
		return
	}
	s.touchMissed(g, c.Topic)
	for i, start := range c.Starts {
		partition := int32(i)
		if _, counted := g.missed[c.Topic][partition]; counted {
			continue
		}
		if g.topics[c.Topic].parts[partition] != nil {
			start = 0
		}
		g.setMissed(c.Topic, partition, missedCount{countedTo: start})
	}
}

// Untracked reports whether a group of consumers has committed in only some of a topic's partitions, and
// needs a Track for the others. A group that has never had a member reads only where it commits.
func (s *State) Untracked(group string, topic record.TopicID, partitions int) bool {
	g := s.groups[group]
	if g == nil || g.protocolType != consumerType || g.topics[topic] == nil {
		return false
	}
	return len(g.topics[topic].parts) < partitions && len(g.missed[topic]) < partitions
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
		t := g.topics[id]
		if t == nil { // only in a damaged checkpoint
			continue
		}
		for _, partition := range slices.Sorted(maps.Keys(g.missed[id])) {
			m, o := g.missed[id][partition], t.parts[partition]
			if m.count > 0 || o == nil || o.offset >= 0 && o.offset < m.countedTo {
				all = append(all, MissedRecords{id, t.name, partition, m.count, m.countedTo, m.at})
			}
		}
	}
	return all
}
