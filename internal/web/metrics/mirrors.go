package metrics

import (
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/mirrors"
)

// mirrorTopic is a topic of a mirror.
type mirrorTopic struct {
	mirror string
	*apitypes.MirrorTopic
}

// writeEachMirror writes the mirrors. A mirror runs on many nodes, so the controller reports it.
func writeEachMirror(s *scrape) {
	var all []*apitypes.Mirror
	if s.node.Jobs() != nil && s.broker.Metadata.Controller() == s.broker.NodeID() {
		all, _ = mirrors.DescribeMirrors(s.request.Context(), s.node) // an unknown lag has no series
	}
	var topics []mirrorTopic
	var withOffsets, withItems []*apitypes.Mirror
	for _, m := range all {
		for i := range m.Topics {
			topics = append(topics, mirrorTopic{m.Name, &m.Topics[i]})
		}
		if m.OffsetsAt != nil && m.State != apitypes.MirrorFinished {
			withOffsets = append(withOffsets, m)
		}
		if m.Items != nil && m.Items.At != nil && m.State != apitypes.MirrorFinished {
			withItems = append(withItems, m)
		}
	}
	name := func(m *apitypes.Mirror) labels { return label("mirror", m.Name) }
	each := newTable(s, all, name)
	each.floats(gauge, "polylog_mirror_paused", "1 if a mirror is paused.", func(m *apitypes.Mirror) float64 {
		return truth(m.State == apitypes.MirrorPaused)
	})
	each.ints(gauge, "polylog_mirror_problems", "Errors that a mirror is retrying or that have made it fail, and objects that it skips.",
		func(m *apitypes.Mirror) int64 { return int64(len(m.Problems) + len(m.Skipped)) })
	each.ints(gauge, "polylog_mirror_inactive_jobs", "SQL definitions and connectors that a mirror has copied, and that have not been started.",
		func(m *apitypes.Mirror) int64 { return int64(len(m.Jobs)) })
	newTable(s, withOffsets, name).floats(gauge, "polylog_mirror_offsets_age_seconds",
		"Age of the groups' offsets that a mirror has last copied.",
		func(m *apitypes.Mirror) float64 { return time.Since(*m.OffsetsAt).Seconds() })
	newTable(s, withItems, name).floats(gauge, "polylog_mirror_items_age_seconds",
		"Age of the Redis strings and DynamoDB items that a mirror has last copied.",
		func(m *apitypes.Mirror) float64 { return time.Since(*m.Items.At).Seconds() })

	t := newTable(s, topics, func(t mirrorTopic) labels { return label("mirror", t.mirror, "topic", t.Name, "vhost", t.Vhost) })
	t.ints(gauge, "polylog_mirror_lag_records", "Offsets that a copy lacked when its source was last read.", func(t mirrorTopic) int64 {
		return t.LagRecords
	})
	t.floats(gauge, "polylog_mirror_lag_seconds", "How far a copy is behind. It grows while the source cannot be read.",
		func(t mirrorTopic) float64 { return float64(t.LagMs) / 1000 })
	t.floats(gauge, "polylog_mirror_stopped", "1 if the copying of a topic has stopped.", func(t mirrorTopic) float64 {
		return truth(t.State == apitypes.TopicStopped)
	})
	t.ints(gauge, "polylog_mirror_late_records",
		"Offsets that the source has beyond the switch, and that are not saved.", func(t mirrorTopic) int64 { return t.LateRecords })
}
