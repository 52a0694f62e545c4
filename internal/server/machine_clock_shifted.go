//go:build shiftclock

package server

import (
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/duration"
)

// shiftVariable names a file that holds a duration such as "-62m". A binary built with the tag
// shiftclock adds it to the machine's wall time, so that a test can give one node a wrong clock
// while it runs. Release builds do not contain this code.
const shiftVariable = "CLOCK_SHIFT_FILE"

// rereadShiftEvery is how soon a change of the file takes effect.
const rereadShiftEvery = 50 * time.Millisecond

// machineClock returns the clock of a node whose options name none.
func machineClock() clock.Clock {
	path := os.Getenv(shiftVariable)
	if path == "" {
		return clock.System()
	}
	c := &shiftedClock{Clock: clock.System(), path: path}
	c.follow()
	return c
}

// shiftedClock shifts wall time only, as setting the machine's date does.
type shiftedClock struct {
	clock.Clock
	path  string
	shift atomic.Int64
}

// Now returns the shifted time, without the monotonic reading, which Add would shift too.
func (c *shiftedClock) Now() time.Time {
	return c.Clock.Now().Round(0).Add(time.Duration(c.shift.Load()))
}

// follow reads the file until the process exits. A file that is missing or only half written
// leaves the shift as it is.
func (c *shiftedClock) follow() {
	if text, err := os.ReadFile(c.path); err == nil {
		if shift, err := duration.Parse(strings.TrimSpace(string(text))); err == nil {
			c.shift.Store(int64(shift))
		}
	}
	c.AfterFunc(rereadShiftEvery, c.follow)
}
