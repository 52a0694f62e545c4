package health

import "time"

// repeats counts events that were observed from first to last.
type repeats struct {
	count       int64
	first, last time.Time
}

// watchLoop counts the queue's redeliveries while the watched message stays in flight.
func (t *track) watchLoop(r *Reader, now time.Time) {
	if t.leasedAt.IsZero() || t.leasedAt.After(t.loop.first) || now.Sub(t.loop.last) > loopPause {
		t.loop = repeats{}
	}
	if n := r.Redeliveries - t.redeliveries; n > 0 && !t.leasedAt.IsZero() {
		if t.loop.count == 0 {
			t.loop.first = now
		}
		t.loop.count, t.loop.last = t.loop.count+n, now
	}
	t.redeliveries = r.Redeliveries
}

// leaseLoops reports whether a message that seems to be held is in fact requeued and delivered again at once. Most queues
// do not count that for each message, so the evidence is that their redeliveries have not paused.
func (t *track) leaseLoops(limit time.Duration) bool {
	held := t.bypassedFor()
	return held > 0 && held >= limit && t.loop.count >= minFailures && t.loop.last.Sub(t.loop.first) >= limit/2
}
