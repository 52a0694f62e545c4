package membership

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/replica"
)

// ClockTolerance is how far clocks may differ and still agree.
const ClockTolerance = 5 * time.Second

// Clock tells cluster time (ADR 4): the machine's wall time while that agrees with a majority of the
// metadata voters, and otherwise the majority's. A Manager keeps it up to date; without one it is
// the machine's clock. It is safe for concurrent use.
type Clock struct {
	clock.Clock // the machine's
	adopted     atomicptr.Pointer[adoptedTime]
}

// adoptedTime is the outcome of comparing clocks.
type adoptedTime struct {
	// origin is cluster time at monotonic time 0, or zero if the machine's clock is used unchecked.
	origin time.Time
	trust  replica.Trust
}

// NewClock returns the cluster time of a machine with the given clock.
func NewClock(machine clock.Clock) *Clock {
	c := &Clock{Clock: machine}
	atomicptr.Store(&c.adopted, &adoptedTime{})
	return c
}

// Now implements clock.Clock. Every reading is checked, so a jump of the machine's clock has no
// effect until a majority confirms it.
func (c *Clock) Now() time.Time {
	now, _ := c.read()
	return now
}

// read returns cluster time, and how far the machine's clock is ahead of it.
func (c *Clock) read() (now time.Time, offset time.Duration) {
	own := c.Clock.Now()
	if origin := atomicptr.Load(&c.adopted).origin; !origin.IsZero() {
		now = origin.Add(c.Mono())
		offset = own.Sub(now)
		if offset.Abs() > ClockTolerance {
			return now, offset
		}
	}
	return own, 0
}

// agreedTime returns the median of the largest set of clocks that agree, if that is a majority of the
// voters. Of two middle clocks it takes the earlier, by which nothing expires early.
func agreedTime(clocks []time.Time, voters int) (median time.Time, ok bool) {
	slices.SortFunc(clocks, time.Time.Compare)
	for n := len(clocks); n > voters/2; n-- {
		for i := 0; i+n <= len(clocks); i++ {
			if clocks[i+n-1].Sub(clocks[i]) <= ClockTolerance {
				return clocks[i+(n-1)/2], true
			}
		}
	}
	return time.Time{}, false
}

// guessedTime returns the earliest clock that is not before the newest log time, or else that time.
func guessedTime(clocks []time.Time, logged time.Time) time.Time {
	slices.SortFunc(clocks, time.Time.Compare)
	for _, c := range clocks {
		if logged.Sub(c) <= ClockTolerance {
			return c
		}
	}
	return logged
}
