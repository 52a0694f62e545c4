package cputime

import (
	"time"

	"golang.org/x/sys/windows"
)

// Used returns the processor time of this process so far, in user and system mode together.
func Used() time.Duration {
	var created, exited, system, user windows.Filetime
	_ = windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &system, &user) // it fails only for a wrong handle
	ticks := func(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
	return time.Duration(ticks(system)+ticks(user)) * 100 // a tick is 100 ns
}
