package audit

import (
	"time"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// failures holds the latest failed login of each address.
type failures map[string]failure

type failure struct {
	delay time.Duration
	at    time.Duration // monotonic time (Clock.Mono)
}

// delay notes a failed login and returns the delay of its answer, which doubles with each
// failure from the same address. It does not grow on loopback: those clients are trusted
// without a password, so they gain nothing by guessing one.
func (f failures) delay(who access.Principal, now time.Duration) time.Duration {
	if who.Loopback {
		return firstDelay
	}
	next := failure{firstDelay, now}
	last, known := f[who.Host]
	switch {
	case known && now-last.at <= failureMemory:
		next.delay = min(2*last.delay, maxDelay)
	case !known && len(f) >= maxAddresses:
		for other := range f { // evict an arbitrary address
			delete(f, other)
			break
		}
	}
	f[who.Host] = next
	return next.delay
}
