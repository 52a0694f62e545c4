//go:build !shiftclock

package server

import "github.com/polylog-mq/polylog/internal/lib/clock"

// machineClock returns the clock of a node whose options name none.
func machineClock() clock.Clock { return clock.System() }
