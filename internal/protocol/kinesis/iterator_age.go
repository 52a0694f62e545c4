package kinesis

import (
	"maps"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// StreamName identifies a stream among all tenants.
type StreamName struct{ Tenant, Name string }

// IteratorAges tracks how far the readers of each stream are behind at this node. The server keeps no position for a
// reader, so it can only observe reads. The measure is that of Amazon's IteratorAgeMilliseconds: the age of a read's
// last record, or 0 for a read without records. It is safe for concurrent use.
type IteratorAges struct {
	clock clock.Clock

	mu sync.Mutex
	// current has the largest ages in the interval of ageWindow with the number window, and previous those in the one before.
	window            time.Duration
	current, previous map[StreamName]time.Duration
}

// NewIteratorAges returns a tracker without reads.
func NewIteratorAges(c clock.Clock) *IteratorAges {
	return &IteratorAges{clock: c, current: map[StreamName]time.Duration{}}
}

func (a *IteratorAges) observe(s StreamName, age time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advanceLocked()
	a.current[s] = max(a.current[s], age)
}

// Largest returns the largest age of the last one to two minutes, for each stream that was read in that time. The
// caller owns the map.
func (a *IteratorAges) Largest() map[StreamName]time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advanceLocked()
	all := maps.Clone(a.current)
	for s, age := range a.previous {
		all[s] = max(all[s], age)
	}
	return all
}

func (a *IteratorAges) advanceLocked() {
	window := a.clock.Mono() / ageWindow
	if window == a.window {
		return
	}
	a.previous = nil
	if window == a.window+1 {
		a.previous = a.current
	}
	a.window, a.current = window, map[StreamName]time.Duration{}
}

// observeRead records the iterator age of a page that has been read.
func (r *request) observeRead(p *page) {
	var age time.Duration
	if p.count > 0 {
		age = r.Clock.Now().Sub(time.UnixMilli(p.lastArrival))
	}
	r.Ages.observe(StreamName{r.stream.Tenant, r.stream.Name}, age)
}
