package sql

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
)

// SinkTopics describes the topics of a tenant's streams and tables for sink connectors. A mere declaration does not
// change how records are read, because any reader of a topic may add one.
func SinkTopics(now *metadata.JobsAndRelations, tenant string) map[string]plugin.SQLTopic {
	byTopic, captured := map[string]plugin.SQLTopic{}, fedByCaptures(now, tenant)
	for _, stored := range now.Relations.All(tenant) {
		r := decodeRelation(stored).declared
		if r == nil {
			continue
		}
		t := byTopic[r.Topic]
		t.Table = t.Table || r.Table
		if r.Derived {
			t.Derived, t.Exact = true, r.Table && captured[r.Name]
			if r.KeyFormat.Window != "" {
				t.Window = plugin.KeyWindow{Cut: r.KeyFormat.CutWindow, Column: r.Columns[0].Name}
			} else if len(r.Layout().KeyColumns) == 1 {
				t.KeyColumn = r.Columns[0].Name
			}
		}
		byTopic[r.Topic] = t
	}
	return byTopic
}

// fedByCaptures returns the names of the captured tables, and of the streams and tables downstream of any.
func fedByCaptures(now *metadata.JobsAndRelations, tenant string) map[string]bool {
	names := map[string]bool{}
	for _, r := range now.Relations.All(tenant) {
		if r.Captured {
			names[r.Name] = true
		}
	}
	for known := 0; known < len(names); {
		known = len(names)
		for _, j := range now.Jobs.All() {
			if j.Tenant == tenant && slices.ContainsFunc(j.Reads, func(name string) bool { return names[name] }) {
				for _, name := range j.Writes {
					names[name] = true
				}
			}
		}
	}
	return names
}
