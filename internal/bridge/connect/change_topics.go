package connect

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// HasChangeEvents reports whether a source that captures a database writes a topic, as far as the cluster can tell
// before ctx ends. The topic's name shows that before the first event, unless a transform changes it.
func (s *Service) HasChangeEvents(ctx context.Context, tenant, topic string) bool {
	return slices.ContainsFunc(s.All(), func(c *Connector) bool {
		if class := s.Class(c.spec.Config[className]); c.Tenant() != tenant || c.spec.Deleted != 0 || class == nil || !class.Captures {
			return false
		}
		prefix := strings.TrimSpace(cmp.Or(c.spec.Config["topic.prefix"], c.spec.Config["database.server.name"]))
		if table, found := strings.CutPrefix(topic, prefix+"."); found {
			return strings.Contains(table, ".") // SCHEMA.TABLE, and not the topic of transactions
		}
		if c.spec.Config["transforms"] == "" {
			return false
		}
		written, err := s.Topics(ctx, c)
		return err == nil && slices.Contains(written, topic)
	})
}
