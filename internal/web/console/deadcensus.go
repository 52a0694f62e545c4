package console

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// census counts the oldest messages of a dead-letter queue by their source queues. It is immutable.
type census struct {
	at              time.Time
	published, held int64 // the queue's counts at that time
	read, bytes     int64
	bySource        map[string]int64
}

// censusBytes bounds what one census reads, as deadLettersAtOnce does.
const censusBytes = 4 << 20

func (c *census) truncated() bool { return c.read >= deadLettersAtOnce || c.bytes >= censusBytes }

func takeCensus(target *queues.Queue, published, held int64) *census {
	c := &census{at: time.Now(), published: published, held: held, bySource: map[string]int64{}}
	r := target.Browse(0)
	r.NoWait = true
	defer r.Close()
	for !c.truncated() {
		if more, err := r.Fill(); !more || err != nil {
			break
		}
		c.bytes += int64(r.Buffered())
		for rec := r.Take(); rec != nil; rec = r.Take() {
			c.read++
			if deaths, err := deadletter.Deaths(rec); err == nil && len(deaths) > 0 {
				c.bySource[deaths[0].Queue]++
			}
		}
	}
	return c
}

// stillHeld returns at most how many messages of a dead-letter queue came from one source queue.
// If several sources share the target, it reads the target. Messages that it does not read are
// divided among the sources in proportion to their recent dead letters.
func (h *history) stillHeld(target *queues.Queue, source string) int64 {
	stats := target.Stats()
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
	if c == nil || (c.published != stats.Published || c.held != held) && (!c.truncated() || time.Since(c.at) > time.Second) {
		c = takeCensus(target, stats.Published, held)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	t.census = c
	for _, name := range t.from {
		if d := h.deaths[name]; d != nil && d.reason.target == target {
			if all += d.Count; name.Name == source {
				own = d.Count
			}
		}
	}
	unread := float64(max(held-c.read, 0))
	return min(held, c.bySource[source]+int64(unread*float64(own)/float64(max(all, 1))))
}
