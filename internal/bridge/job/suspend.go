package job

import (
	"maps"
	"slices"
	"time"
)

// suspension keeps a job's tasks at this node closed. Their outboxes are still forwarded, and the job's
// stored state stays Running.
type suspension struct {
	// until is the monotonic time from which the job may resume, or at which it did. length is the least
	// duration of this suspension.
	until, length time.Duration
	resumed       bool
}

func (s *suspension) lasts() bool { return s != nil && !s.resumed }

// SetPressed says whether the node is short of memory. While it is, tasks get by with fewer buffers.
func (rt *Runtime) SetPressed(pressed bool) {
	if rt.pool.pressed.Swap(pressed) || !pressed {
		return
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	rt.scheduleIf(func(r *runner) bool { return r.share.held.Buffers > 0 })
}

// scheduleIf gives some runners a turn. mu is held.
func (rt *Runtime) scheduleIf(chosen func(*runner) bool) {
	for _, r := range rt.sortedRunners() {
		if chosen(r) {
			rt.schedule(r)
		}
	}
}

// Suspendable returns the job that should give way first, or nil: the largest of the least urgent.
func (rt *Runtime) Suspendable() *Job {
	var best Usage
	for _, u := range rt.LocalUsage() {
		switch size := u.Buffers + u.State; {
		case len(u.SuspendedAt) > 0 || u.urgency == Essential || size < smallJobBytes:
		case best.Job == nil, u.urgency < best.urgency, u.urgency == best.urgency && size > best.Buffers+best.State:
			best = u
		}
	}
	return best.Job
}

// Suspend closes a job's tasks at this node until ResumeOne chooses it. They close after their current steps.
func (rt *Runtime) Suspend(j *Job) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	length := firstSuspension
	if last := rt.suspensions[j.ID]; last != nil {
		length = min(2*last.length, longestSuspension)
	}
	rt.suspensions[j.ID] = &suspension{until: rt.opts.Clock.Mono() + length, length: length}
	rt.opts.Logger.Warn("a job is suspended, because this node is short of memory", "kind", j.Kind, "name", j.Name, "at-least", length)
	rt.scheduleIf(func(r *runner) bool { return r.key.Job == j.ID })
}

// ResumeOne ends one suspension that has lasted long enough, if there is one.
func (rt *Runtime) ResumeOne() {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	now := rt.opts.Clock.Mono()
	for _, id := range slices.Sorted(maps.Keys(rt.suspensions)) {
		switch s, j := rt.suspensions[id], rt.definitions().Job(id); {
		case j == nil, s.resumed && now >= s.until+longestSuspension:
			delete(rt.suspensions, id)
		case !s.resumed && now >= s.until:
			s.resumed, s.until = true, now
			rt.opts.Logger.Info("a suspended job runs again", "kind", j.Kind, "name", j.Name)
			rt.scheduleIf(func(r *runner) bool { return r.key.Job == id })
			return
		}
	}
}
