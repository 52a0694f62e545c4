package console

import (
	"time"

	"github.com/polylog-mq/polylog/internal/ops/browse"
)

// census counts the oldest messages of a dead-letter queue by their source queues. It is immutable.
type census struct {
	at              time.Time
	published, held int64 // the queue's counts at that time
	browse.Census
}

// censusBytes bounds what one census reads, as deadLettersAtOnce does.
const censusBytes = 4 << 20

// stillHeld returns at most how many messages of a dead-letter queue came from one source queue.
// If several sources share the target, it reads the target. Messages that it does not read are
// divided among the sources in proportion to their recent dead letters.
func (h *history) stillHeld(target *browse.Log, source string) int64 {
	stats := target.Counts()
	held := stats.Ready + stats.Unacked
	var own, all int64
	var c *census
	h.mu.Lock()
	t := h.dead[target.ID()]
	shared := t != nil && len(t.from) > 1
	if shared {
		c = t.census
	}
	h.mu.Unlock()
	if !shared || held == 0 {
		return held
	}
	// A large queue that keeps changing is read only once a second.
	if c == nil || (c.published != stats.Published || c.held != held) && (!c.Truncated || time.Since(c.at) > time.Second) {
		c = &census{time.Now(), stats.Published, held, target.TakeCensus(deadLettersAtOnce, censusBytes)}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t.census = c
	for _, name := range t.from {
		if d := h.deaths[name]; d != nil && d.reason.target == target {
			all += d.Count
			if name.Name == source {
				own = d.Count
			}
		}
	}
	unread := float64(max(held-c.Read, 0))
	return min(held, c.BySource[source]+int64(unread*float64(own)/float64(max(all, 1))))
}
