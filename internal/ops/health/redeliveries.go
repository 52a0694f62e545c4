package health

import (
	"slices"
	"strconv"
	"time"
)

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
	return len(t.retries) == 0 && held > 0 && held >= limit && t.loop.count >= minFailures && t.loop.last.Sub(t.loop.first) >= limit/2
}

// retry is the history of a Returned message. Its count is all of its failures, also those before first.
type retry struct {
	repeats
	offset int64
	seen   time.Time
	// gap is the longest time between two of its failures.
	gap time.Duration
}

func (x *retry) facts(r *Reader) []Fact {
	return []Fact{
		{Name: "offset", Value: strconv.FormatInt(x.offset, 10), Topic: r.Topic},
		{Name: "its failed deliveries", Value: strconv.FormatInt(x.count, 10)},
	}
}

// watchRetries follows the returned messages. One observation can miss a message whose lease is just ending.
func (t *track) watchRetries(r *Reader, now time.Time) {
	if r.LeasesUnknown {
		return
	}
	for _, m := range r.Returned {
		i := slices.IndexFunc(t.retries, func(x retry) bool { return x.offset == m.Offset })
		if i < 0 {
			t.retries = append(t.retries, retry{repeats: repeats{m.Failures, now, now}, offset: m.Offset, seen: now})
			continue
		}
		x := &t.retries[i]
		x.seen = now
		if m.Failures > x.count {
			x.count, x.gap, x.last = m.Failures, max(x.gap, now.Sub(x.last)), now
		}
	}
	t.retries = slices.DeleteFunc(t.retries, func(x retry) bool { return now.Sub(x.seen) > 2*Interval })
}

// poison returns the first message that has kept failing for the given time, and still does, or nil.
func (t *track) poison(r *Reader, lasting time.Duration) *retry {
	for i := range t.retries {
		x := &t.retries[i]
		present, recent := r.LeasesUnknown || x.seen.Equal(t.seen), t.seen.Sub(x.last) <= max(2*x.gap, loopPause)
		if present && recent && x.count >= minFailures && x.last.After(x.first) && x.last.Sub(x.first) >= lasting {
			return x
		}
	}
	return nil
}
