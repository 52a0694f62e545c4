package health

import (
	"maps"
	"time"
)

// History is what earlier observations have shown. The zero value is empty. It is not safe for concurrent use.
//
// It is never stored. Without it the judge still finds old messages and recent losses, whose times are durable. It needs
// a second observation for a reader's cause, and one limit for a stall, a held message, failing workers and an
// unroutable key.
type History struct {
	// watching is set if the latest complete observations have covered all readers and counters. A backlog or a loss
	// that is not in the history has then begun since.
	watching bool
	// completeAt is the time of the latest complete observations.
	completeAt time.Time
	conditions map[findingKey]*period
	stalls     map[findingKey]*period
	losses     map[findingKey]*counter
	readers    map[readerKey]*track
	streaks    map[Object]*streak
	exchanges  map[Object]*droppedKeys
	workers    map[Object]*workers
	vanished   map[vanishedKey]*vanished
}

type findingKey struct {
	code   Code
	object Object
	cause  Cause
}

func (c *Condition) key() findingKey { return findingKey{c.Code, c.Object, c.Cause} }

// period is the time for which a condition has been observed with one position.
type period struct {
	began, seen time.Time
	position    int64
}

// extend notes an observation, and returns when its period began.
func extend(all map[findingKey]*period, key findingKey, position int64, now time.Time) time.Time {
	p := all[key]
	if p == nil || p.position != position {
		p = &period{began: now, seen: now, position: position}
		all[key] = p
	}
	p.seen = later(p.seen, now)
	return p.began
}

// NeedsAge reports whether a reader's Age must be measured, because its backlog may be older than the history. So a busy
// queue costs a read only until it has passed the messages that it held when the node started.
func (h *History) NeedsAge(r *Reader) bool {
	if t := h.readers[r.key()]; t != nil {
		return r.Passed < t.inherited
	}
	return !h.watching
}

// begin forgets what has not been observed for a while, or what the clock has since stepped away from.
func (h *History) begin(now time.Time) {
	if h.readers == nil {
		h.conditions, h.stalls = map[findingKey]*period{}, map[findingKey]*period{}
		h.losses, h.readers, h.exchanges = map[findingKey]*counter{}, map[readerKey]*track{}, map[Object]*droppedKeys{}
		h.streaks, h.workers, h.vanished = map[Object]*streak{}, map[Object]*workers{}, map[vanishedKey]*vanished{}
	}
	stale := func(seen time.Time) bool { return now.Sub(seen).Abs() > forgetTime }
	before := len(h.losses) + len(h.readers)
	maps.DeleteFunc(h.losses, func(_ findingKey, c *counter) bool { return stale(c.seen) })
	maps.DeleteFunc(h.readers, func(_ readerKey, t *track) bool { return stale(t.seen) })
	maps.DeleteFunc(h.streaks, func(_ Object, s *streak) bool { return stale(s.seen) })
	maps.DeleteFunc(h.workers, func(_ Object, w *workers) bool { return stale(w.seen) })
	maps.DeleteFunc(h.exchanges, func(_ Object, d *droppedKeys) bool { return stale(d.seen) })
	for _, periods := range [...]map[findingKey]*period{h.conditions, h.stalls} {
		maps.DeleteFunc(periods, func(_ findingKey, p *period) bool { return stale(p.seen) })
	}
	h.watching = h.watching && len(h.losses)+len(h.readers) == before
}

// end forgets the conditions that complete observations lack.
func (h *History) end(o *Observations, now time.Time) {
	if !o.Complete {
		return
	}
	for _, periods := range [...]map[findingKey]*period{h.conditions, h.stalls} {
		maps.DeleteFunc(periods, func(_ findingKey, p *period) bool { return p.seen.Before(now) })
	}
	h.watching, h.completeAt = true, later(h.completeAt, now)
	for i := range o.Conditions {
		if c := &o.Conditions[i]; c.Object.Kind == Check && (c.Object.Name == "flows" || c.Object.Name == "losses") {
			h.watching = false
		}
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
