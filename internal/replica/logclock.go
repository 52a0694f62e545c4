package replica

import (
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// Log time may run faster or slower by 1/slewShare of the elapsed time, to approach wall
	// time.
	slewShare = 10
	// Log time steps forward when it is more than slewRange behind wall time.
	slewRange = 5 * time.Second
	// A forward jump of more than bigStep suspends expiry for holdTime.
	bigStep  = time.Hour
	holdTime = 10 * time.Minute
	// Expiry is also suspended while log time is more than aheadTolerance ahead of wall time. New
	// records carry wall time, so retention would take them for old ones.
	aheadTolerance = time.Minute
)

// LogClock is the leader's source of log time (ADR 4). It advances with the monotonic clock,
// slewed towards wall time by at most a tenth. It jumps (steps) forward at Start and when wall
// time is more than slewRange ahead, and goes back only by Rewind (ADR 4).
// It reads no clock itself: callers pass wall and monotonic time.
// The zero value has not started.
type LogClock struct {
	at      int64         // log time at the moment c.mono, in ns since the Unix epoch
	mono    time.Duration // monotonic time of the latest reading
	held    bool          // expiry is suspended
	heldTil time.Duration
	ahead   bool // log time was too far ahead at the latest reading
}

// Start begins a leadership term. Log time continues from the given value, which is the latest
// log time in the group's log (0: none), or jumps to wall time if that is later. It returns the
// size of the jump.
func (c *LogClock) Start(last record.LogTime, wall time.Time, mono time.Duration) (step time.Duration) {
	*c = LogClock{at: int64(last) * int64(time.Millisecond), mono: mono}
	if ahead := wall.UnixNano() - c.at; ahead > 0 {
		step = c.step(ahead)
	}
	if last == 0 {
		c.held = false
		return 0
	}
	return step
}

// Now reads the clock. The result never decreases. The second result is how far log time jumped
// at this reading, usually 0.
func (c *LogClock) Now(wall time.Time, mono time.Duration) (now record.LogTime, step time.Duration) {
	elapsed := max(mono-c.mono, 0)
	c.mono = max(mono, c.mono)
	ahead := wall.UnixNano() - (c.at + int64(elapsed))
	most := int64(elapsed) / slewShare
	slew := min(max(ahead, -most), most)
	c.at += int64(elapsed) + slew
	c.ahead = slew-ahead > int64(aheadTolerance)
	ahead -= slew
	if ahead > int64(slewRange) {
		step = c.step(ahead)
	}
	return record.LogTime(c.at / int64(time.Millisecond)), step
}

// Holding reports whether expiry is suspended because of a step.
func (c *LogClock) Holding() bool {
	if c.held && c.mono >= c.heldTil {
		c.held = false
	}
	return c.held
}

// Hold starts or restarts the period in which expiry is suspended.
func (c *LogClock) Hold() { c.held, c.heldTil = true, c.mono+holdTime }

// Release ends the period in which expiry is suspended.
func (c *LogClock) Release() { c.held = false }

// Rewind sets log time back by the given number of ms, which must bring it to wall time.
func (c *LogClock) Rewind(by record.LogTime) {
	c.at -= int64(by) * int64(time.Millisecond)
	c.ahead = false
}

func (c *LogClock) step(ahead int64) time.Duration {
	c.at += ahead
	d := time.Duration(ahead)
	if d > bigStep {
		c.Hold()
	}
	return d
}
