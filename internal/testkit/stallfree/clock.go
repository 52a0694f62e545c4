// Package stallfree has a clock and a scheduler for servers that run inside a test (test-only).
//
// A busy machine can stall a test's process for seconds. A node cannot tell that its peers were
// stalled too, so it rightly drops the requests that were held up, and reports silent nodes and
// shards (ADR 25). With this package's time a stall lasts at most maxStep, which is below every
// such limit. Wall time is the machine's, so a stall looks like a suspended laptop.
package stallfree

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

const (
	// maxStep is the most that monotonic time advances between two readings.
	maxStep = 100 * time.Millisecond
	// readEvery is how often the clock reads itself, so that it loses no time in an idle process.
	readEvery = maxStep / 4
)

// process is shared by all servers, because they stall together.
var process = sync.OnceValue(func() *steppedClock { return newSteppedClock(clock.System()) })

// Clock returns a clock whose monotonic time and timers leave out the stalls of the process.
func Clock() clock.Clock { return process() }

type steppedClock struct {
	clock.Clock // the machine's

	mu   sync.Mutex
	read time.Duration // the machine's monotonic time at the latest reading
	mono time.Duration // the result of that reading
}

func newSteppedClock(machine clock.Clock) *steppedClock {
	c := &steppedClock{Clock: machine, read: machine.Mono()}
	c.keepReading()
	return c
}

// keepReading reads the clock until the process exits.
func (c *steppedClock) keepReading() {
	c.Mono()
	c.Clock.AfterFunc(readEvery, c.keepReading)
}

// Mono implements clock.Clock.
func (c *steppedClock) Mono() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Clock.Mono()
	c.mono += min(now-c.read, maxStep)
	c.read = now
	return c.mono
}

// AfterFunc implements clock.Clock.
func (c *steppedClock) AfterFunc(d time.Duration, f func()) clock.Timer {
	t := &timer{clock: c, f: f, started: c.Mono(), delay: d, pending: true}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.machine = c.Clock.AfterFunc(d, t.fire)
	return t
}

// timer is a timer of the machine that is set again if a stall has made it fire early.
type timer struct {
	clock *steppedClock
	f     func()

	mu             sync.Mutex
	machine        clock.Timer
	started, delay time.Duration
	pending        bool
}

func (t *timer) fire() {
	if t.expire() {
		t.f()
	}
}

// expire reports whether the function must run now.
func (t *timer) expire() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.pending {
		return false
	}
	if elapsed := t.clock.Mono() - t.started; elapsed < t.delay {
		t.machine.Reset(t.delay - elapsed)
		return false
	}
	t.pending = false
	return true
}

// Stop implements clock.Timer.
func (t *timer) Stop() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	wasPending := t.pending
	t.pending = false
	t.machine.Stop()
	return wasPending
}

// Reset implements clock.Timer.
func (t *timer) Reset(d time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	wasPending := t.pending
	t.started, t.delay, t.pending = t.clock.Mono(), d, true
	t.machine.Reset(d)
	return wasPending
}
