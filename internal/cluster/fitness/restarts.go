package fitness

import "time"

// Restarts is the evidence on another node's processes, taken from its status reports. The zero value is ready to use.
type Restarts struct {
	// heardAt, uptime and stopping are from the latest report.
	heardAt  time.Time
	uptime   time.Duration
	stopping bool
	// crashes counts the latest processes that have crashed early, and longestLife is the longest of their uptimes.
	crashes     int
	longestLife time.Duration
}

// Judge adds a report, and returns CrashLoop or nothing. A process that is stopped drains first, so one that has
// ended without Draining has crashed. The loop is over once a process has lived twice as long as those before it.
func (r *Restarts) Judge(reported Verdict, uptime time.Duration, now time.Time) Verdict {
	restarted := !r.heardAt.IsZero() && (uptime < r.uptime || uptime < now.Sub(r.heardAt))
	switch {
	case restarted && !r.stopping && r.uptime < longestLoopLife:
		r.crashes++
		r.longestLife = max(r.longestLife, r.uptime)
	case restarted, uptime > longestLoopLife, r.crashes >= loopCrashes && uptime > max(2*r.longestLife, leastLoopExit):
		r.crashes, r.longestLife = 0, 0
	}
	r.heardAt, r.uptime, r.stopping = now, uptime, reported.Has(Draining)
	return CrashLoop.If(r.crashes >= loopCrashes)
}
