package shard

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// compact passes a partition's compaction settings to the store, as of entry i (0: restored
// from a checkpoint). Package state/topic decides what may be compacted, and the store decides
// when. A topic consumed as a queue is not compacted, because its lease set refers to its
// records.
func (s *Shard) compact(i record.Index, st *topic.Partition) {
	p := s.parts[st.ID()]
	if p == nil || st.Dropped() {
		return
	}
	p.compactedBelow.Store(int64(st.Compaction().Below))
	set := st.Settings()
	if !set.Compact || p.listener != nil {
		if p.compacted {
			p.compacted = false
			s.node.Store.SetCompaction(s.id, i, p.id, nil)
		}
		return
	}
	p.compacted = true
	c, aborted := st.Compaction(), st.Aborted()
	var needsTombstones func() bool
	if s.node.NeedsTombstones != nil && !p.id.Hidden() {
		id := st.Topic()
		needsTombstones = func() bool { return s.node.NeedsTombstones(id) }
	}
	s.node.Store.SetCompaction(s.id, i, p.id, &store.Compaction{
		Below: c.Below, Overdue: c.Overdue, At: c.At,
		DirtyPermille: set.MinCleanableDirtyPermille, DeleteRetention: set.DeleteRetentionMs, NeedsTombstones: needsTombstones,
		// The catalog refuses to compact a tiered topic, but a recovery can lose its latest entries.
		Tiered: len(s.tiers.Objects(p.id)) > 0 && !fault.On(fault.TombstoneOverTier),
		Aborted: func(producer int64, o record.Offset) bool {
			return slices.ContainsFunc(topic.AbortedIn(nil, aborted, o, o+1), func(a topic.Aborted) bool { return a.Producer == producer })
		},
	})
}
