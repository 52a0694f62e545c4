package group

import (
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Missed counts offsets that were deleted before a group committed them. The shard's leader proposes it
// when a commit replaces an offset that was below the log start offset, because the loss could not be
// seen afterwards. It ignores offsets that are already counted, and a partition in which the group has
// no committed offset. Offsets that the group may have skipped on purpose count as MissedRecords.DeletedBacklog.
type Missed struct {
	Group     string
	Topic     record.TopicID
	Partition int32
	// From and To delimit the deleted offsets [From, To).
	From, To record.Offset
}

// MissedRecords is the result of all Missed and Track commands for one partition. It is deleted together
// with the committed offset or, if there is none, with the topic's last one.
type MissedRecords struct {
	Topic     record.TopicID
	Name      string // as in Offset
	Partition int32
	Count     int64
	// CountedTo is the offset below which nothing more is counted. At is when Count or DeletedBacklog last rose.
	CountedTo record.Offset
	At        record.LogTime
	// Backlog is the number of offsets right below CountedTo that the partition held when the group came. It is
	// 0 once the group has a commit.
	Backlog int64
	// DeletedBacklog is how many of those offsets were gone at the group's first commit, if that lay beyond them.
	DeletedBacklog int64
}

// missedCount is the stored part of MissedRecords.
type missedCount struct {
	count, deletedBacklog int64
	countedTo             record.Offset
	at                    record.LogTime
}

// AppendTo implements Command.
func (c *Missed) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendBytes(append(dst, kindMissed), c.Group), c.Topic)
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, c.Partition), c.From), c.To)
}

func decodeMissed(r *reader) *Missed {
	return &Missed{Group: r.name(), Topic: r.topic(), Partition: r.int32(), From: r.offset(), To: r.offset()}
}

func (s *State) countMissed(now record.LogTime, c *Missed) {
	if _, committed := s.Offset(c.Group, c.Topic, c.Partition); !committed {
		return
	}
	g := s.groups[c.Group]
	was := g.missed[c.Topic][c.Partition]
	m := was
	if n := int64(c.To - max(c.From, was.countedTo)); n > 0 {
		m.count, m.countedTo = was.count+min(n, math.MaxInt64-was.count), c.To
	}
	if found, ok := g.arrival(c.Topic, c.Partition); ok && c.From == found.Start {
		m.deletedBacklog = max(was.deletedBacklog, int64(min(c.To, found.End)-c.From))
	}
	if m != was {
		m.at = now
		s.touchMissed(g, c.Topic)
		g.setMissed(c.Topic, c.Partition, m)
	}
}

func (g *group) setMissed(t record.TopicID, partition int32, m missedCount) {
	if g.missed == nil {
		g.missed = map[record.TopicID]map[int32]missedCount{}
	}
	if g.missed[t] == nil {
		g.missed[t] = map[int32]missedCount{}
	}
	g.missed[t][partition] = m
}

// changeMissed edits all counts of a group.
func (s *State) changeMissed(g *group, edit func(t record.TopicID, partition int32, m *missedCount)) {
	for _, t := range slices.Sorted(maps.Keys(g.missed)) {
		s.touchMissed(g, t)
		for partition, m := range g.missed[t] {
			edit(t, partition, &m)
			g.missed[t][partition] = m
		}
	}
}

// eraseMissed deletes the count of an offset's partition, and with the topic's last offset all of its counts.
func (s *State) eraseMissed(g *group, o *offset) {
	switch t := o.topic.id; {
	case len(o.topic.parts) == 1:
		s.untrack(g, t)
	case g.missed[t] != nil:
		s.touchMissed(g, t)
		delete(g.missed[t], o.partition)
		if len(g.missed[t]) == 0 {
			delete(g.missed, t)
		}
	}
}

// touchMissed must be called before a change of a group's counts for a topic, or of its trackedTopic.
func (s *State) touchMissed(g *group, t record.TopicID) {
	page.Touch(s.pages, pageKey{kind: pageMissed, group: g.id, number: uint64(t)})
}

// AppendReplaced appends a Missed for each committed or tracked offset that a client's commit, which has not been
// applied yet, may replace. From is the lowest offset that is neither committed nor counted. The caller
// sets To.
func (s *State) AppendReplaced(dst []Missed, c Command) []Missed {
	switch c := c.(type) {
	case *Commit:
		g := s.groups[c.Group]
		for i := 0; g != nil && i < len(c.Topics); i++ {
			for _, p := range c.Topics[i].Partitions {
				dst = g.appendReplaced(dst, c.Topics[i].Topic, p)
			}
		}
	case *Resolve:
		if g := s.groups[c.Group]; g != nil && c.Commit && g.txns[c.Producer] != nil {
			for _, p := range g.txns[c.Producer].offsets {
				dst = g.appendReplaced(dst, p.topic, p.CommitPartition)
			}
		}
	}
	return dst
}

func (g *group) appendReplaced(dst []Missed, id record.TopicID, p CommitPartition) []Missed {
	_, committed := g.nameAndOffsets(id)
	t := g.tracked[id]
	m, tracked := g.missed[id][p.Partition]
	tracked = tracked || t != nil && p.Partition >= t.partitions
	from, o := m.countedTo, committed[p.Partition]
	switch found, undecided := g.arrival(id, p.Partition); {
	case o == nil && !tracked, o != nil && o.offset < 0:
		return dst
	case o != nil:
		from = max(from, o.offset)
	case undecided && p.Offset >= 0 && (p.Offset <= found.End || len(g.topics) == 0):
		// The commit shows that the group reads its backlog, or else it ends MissedRecords.Backlog.
		from = min(from, found.Start)
	}
	return append(dst, Missed{Group: g.id, Topic: id, Partition: p.Partition, From: from})
}

func appendMissedPage(dst []byte, counts map[int32]missedCount) []byte {
	for _, partition := range slices.Sorted(maps.Keys(counts)) {
		m := counts[partition]
		dst = codec.AppendVarint(codec.AppendVarint(dst, partition), m.count)
		dst = codec.AppendVarint(codec.AppendVarint(dst, m.countedTo), m.at)
		dst = codec.AppendVarint(dst, m.deletedBacklog)
	}
	return dst
}

func (g *group) loadMissed(t record.TopicID, r *reader) {
	for r.Len() > 0 && r.Err() == nil {
		partition := r.int32()
		g.setMissed(t, partition, missedCount{
			count:          r.Varint(0, math.MaxInt64),
			countedTo:      r.offset(),
			at:             r.time(),
			deletedBacklog: r.Varint(0, math.MaxInt64),
		})
	}
}
