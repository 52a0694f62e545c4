package healthcollector

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// logBlockedAfter is how long one line may take before its log counts as blocked.
const logBlockedAfter = 5 * time.Second

func observeLog(_ context.Context, c *round) (string, error) {
	return c.blockedLogs(c.node.Logs()), nil
}

func (c *round) blockedLogs(logs map[string]logqueue.Status) (summary string) {
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		if s := logs[name]; s.Blocked >= logBlockedAfter {
			c.add(health.LogBlocked, c.self, "the %s log has been blocked for %s (lines dropped: %d)", name, s.Blocked.Round(time.Second), s.Dropped)
		}
	}
	return "not blocked"
}
