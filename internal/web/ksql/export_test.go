package ksql

import "time"

// SetTimes replaces writeTime and watchInterval.
func (h *Handler) SetTimes(write, watch time.Duration) { h.times = times{write, watch} }
