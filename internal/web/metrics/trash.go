package metrics

import "github.com/polylog-mq/polylog/internal/state/topic"

// writeTrash writes the trash, which all nodes share, and the part of it that this node stores.
func writeTrash(s *scrape) {
	meta := s.broker.Metadata
	trashed := meta.Trash()
	var bytes int64
	for _, t := range trashed {
		for _, p := range t.Partitions {
			if r := p.Replica(); r != nil {
				bytes += r.LocalBytes()
			}
		}
	}
	s.one(gauge, "polylog_trash_objects", "Deleted topics, queues and streams that can be restored.", float64(len(trashed)))
	s.one(gauge, "polylog_trash_local_bytes", "Size of their records on this node's disk.", float64(bytes))
	erased := map[string]float64{}
	for reason := range topic.EraseReasons {
		erased[reason.String()] = float64(meta.Erased(reason))
	}
	s.by(counter, "polylog_trash_erased_total",
		"Objects erased from the trash: requested, expired, or early for a limit or a disk.", "reason", erased)
}
