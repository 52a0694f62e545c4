package group

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Rewind follows the recovery of a shard, whose partitions may have lost their last records and assign
// those offsets again (ADR 56). It lowers committed and pending offsets to where each partition continued.
// It also removes the consumers of those topics from their groups, because their positions may be too high
// even if their commits are not: they join again, and start from the committed offsets.
//
// It does nothing unless After is State.Rewound, so it takes effect once.
type Rewind struct {
	// Shard is the recovered shard. The command covers its recoveries above After, up to Count.
	Shard        record.ShardID
	After, Count uint32
	// Topics has the offset at which each partition continued. Epoch and Metadata are ignored.
	Topics []CommitTopic
}

// Rewound returns the number of a shard's recoveries that the groups have followed.
func (s *State) Rewound(id record.ShardID) uint32 { return s.rewound[id] }

// recoveredTopic is a topic of a Rewind, with the end of each partition.
type recoveredTopic struct {
	name string
	ends map[int32]record.Offset
}

func (s *State) rewind(now record.LogTime, c *Rewind, fx *Effects) {
	if c.After != s.rewound[c.Shard] || c.Count <= c.After {
		return
	}
	page.Touch(s.pages, pageKey{kind: pageRewound, number: uint64(c.Shard)})
	s.rewound[c.Shard] = c.Count
	topics := make(map[record.TopicID]recoveredTopic, len(c.Topics))
	for _, t := range c.Topics {
		ends := make(map[int32]record.Offset, len(t.Partitions))
		for _, p := range t.Partitions {
			ends[p.Partition] = p.Offset
		}
		topics[t.Topic] = recoveredTopic{t.Name, ends}
	}
	for _, g := range s.sorted() {
		s.rewindOffsets(g, topics)
		if g.consumesAny(topics) {
			s.removeAllMembers(now, g, fx)
		}
	}
}

// rewindOffsets also clears the leader epoch of a lowered offset, which was that of a lost record.
func (s *State) rewindOffsets(g *group, topics map[record.TopicID]recoveredTopic) {
	s.changeMissed(g, func(t record.TopicID, partition int32, m *missedCount) {
		if end, recovered := topics[t].ends[partition]; recovered {
			m.countedTo = min(m.countedTo, end)
		}
	})
	for _, page := range g.pages {
		for _, o := range page.entries {
			if end, recovered := topics[o.topic.id].ends[o.partition]; recovered && o.offset > end {
				s.touchOffsets(g, page)
				o.offset, o.epoch = end, -1
			}
		}
	}
	for _, t := range g.sortedTxns() {
		for i := range t.offsets {
			o := &t.offsets[i]
			if end, ok := topics[o.topic].ends[o.Partition]; ok && o.Offset > end {
				s.touchTxn(g, t.producer)
				o.Offset, o.Epoch = end, -1
			}
		}
	}
}

// consumesAny reports whether a member may have a position in one of the topics. The members of a share
// group have none.
func (g *group) consumesAny(topics map[record.TopicID]recoveredTopic) bool {
	if len(g.members) == 0 || g.kind == Share || g.protocolType != consumerType {
		return false
	}
	subscribed := g.subscription()
	for id, t := range topics {
		if g.topics[id] != nil || subscribed.has(t.name) {
			return true
		}
	}
	return false
}

func (s *State) removeAllMembers(now record.LogTime, g *group, fx *Effects) {
	s.touch(g)
	g.cause = Cause{Reason: ShardRecovered, At: now}
	for _, m := range slices.Clone(g.members) {
		s.removeMember(g, m, fx)
	}
	s.rebalance(now, g, fx)
	s.schedule(g)
}

// AppendTo implements Command.
func (c *Rewind) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(append(dst, kindRewind), c.Shard), c.After), c.Count)
	return (&Commit{Topics: c.Topics}).appendBody(dst)
}

func decodeRewind(r *reader) *Rewind {
	return &Rewind{Shard: record.ShardID(r.uint32()), After: r.uint32(), Count: r.uint32(), Topics: decodeCommit(r).Topics}
}
