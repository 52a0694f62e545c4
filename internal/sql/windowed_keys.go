package sql

import (
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// KeyWindows tells sink connectors how to read the keys of the topics that were created by CREATE ... AS SELECT. A mere
// declaration does not count, because any reader of a topic may add one.
func KeyWindows(relations []*relation.Relation) map[string]plugin.KeyWindow {
	byTopic := map[string]plugin.KeyWindow{}
	for _, stored := range relations {
		r := decodeRelation(stored).declared
		if r == nil || !r.Derived {
			continue
		}
		var window plugin.KeyWindow
		if r.KeyFormat.Window != "" {
			window = plugin.KeyWindow{Cut: r.KeyFormat.CutWindow, Column: r.Columns[0].Name}
		}
		byTopic[r.Topic] = window
	}
	return byTopic
}
