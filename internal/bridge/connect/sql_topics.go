package connect

import (
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// findSQLTopics brings sqlTopics and the pipeline's windows up to date. It keeps what it knows of a query's stream or
// table that was dropped, since its records may still be unread.
func (s *sinkRun) findSQLTopics() {
	describe, tenant, now := s.task.service.opts.SQLTopics, s.task.job.Tenant, s.task.service.broker.Metadata.Jobs()
	if describe == nil || now.Relations.Revision(tenant) == s.sqlRevision {
		return
	}
	s.sqlRevision = now.Relations.Revision(tenant)
	s.pipeline.windows = keyWindows{byTopic: map[string]plugin.KeyWindow{}, schemas: map[namedSchema]*data.Schema{}}
	byTopic := describe(now, tenant)
	for input, p := range s.partitions {
		known := &s.sqlTopics[input]
		if latest := byTopic[p.Topic]; latest.Derived || !known.Derived {
			*known = latest
		}
		if s.task.spec.Config["transforms"] != "" {
			known.KeyColumn = ""
		}
		if known.Window.Cut != nil && !s.takesWholeKeys() {
			s.pipeline.windows.byTopic[p.Topic] = known.Window
		}
	}
}

func (s *sinkRun) SQLTopic(input int) *plugin.SQLTopic { return &s.sqlTopics[input] }
