package job

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// StandbyEnv is what a Standby can use. It may be used only during OpenStandby and the standby's
// methods.
type StandbyEnv struct {
	// Job is the definition, and Task the number of the task in Job.Tasks. The standby is opened
	// anew when the definition changes.
	Job  *Job
	Task int

	runner    *runner
	changelog *Input
	wakeAt    time.Duration // 0: no timer
}

// Changelog returns this node's replica of the task's changelog, at its log start offset. It holds
// only committed records, and a step follows when it grows. A read may end inside a commit.
func (e *StandbyEnv) Changelog() *Input { return e.changelog }

// Mono is as in Env.
func (e *StandbyEnv) Mono() time.Duration { return e.runner.rt.opts.Clock.Mono() }

// WakeAfter is as in Env.
func (e *StandbyEnv) WakeAfter(d time.Duration) { setTimer(&e.wakeAt, e.Mono()+d) }

// follower is the part of a runner that runs the standby at a follower.
type follower struct {
	standby    Standby // nil if none is open
	standbyEnv *StandbyEnv
	// standbyAt is the monotonic time before which no standby is opened, after an error.
	standbyAt time.Duration
}

// runStandby opens, steps or closes the standby.
func (r *runner) runStandby() {
	var kind StandbyKind
	var changelog record.PartitionID
	if !r.leads && r.job != nil && r.progress != nil {
		kind, _ = r.rt.opts.Kinds[r.job.Kind].(StandbyKind)
		changelog = r.progress.Changelog
	}
	if r.standby != nil && (kind == nil || changelog == 0 || r.standbyEnv.Job.Revision != r.job.Revision) {
		r.closeStandby()
	}
	if kind == nil || changelog == 0 || !r.reached(r.standbyAt) {
		return
	}
	switch err := r.rt.guard(r.key.Job, func() error { return r.stepStandby(kind, changelog) }); {
	case err == nil:
	case errors.Is(err, ErrNotYet):
		r.retrySoon()
	default:
		r.rt.opts.Logger.Warn("the standby of a job has failed, and will start again", "name", r.job.Name, "task", r.key.Task, "error", err)
		r.closeStandby()
		r.standbyAt = r.now + errorDelay
		r.reached(r.standbyAt)
	}
}

func (r *runner) stepStandby(kind StandbyKind, changelog record.PartitionID) error {
	p := r.rt.broker.Jobs.Partition(changelog)
	if p == nil || p.Deleted() {
		return ErrNotYet
	}
	if !r.mayStep() {
		return nil
	}
	if r.standby == nil {
		env := &StandbyEnv{Job: r.job, Task: int(r.key.Task), runner: r}
		env.changelog = &Input{runner: r, partition: p, next: p.LastReplica().LogStartOffset()}
		standby, err := kind.OpenStandby(env)
		if err != nil {
			return err
		}
		r.standby, r.standbyEnv = standby, env
	}
	r.watch(p)
	clock, env := r.rt.opts.Clock, r.standbyEnv
	clearTimer(&env.wakeAt, r.now)
	more, err := r.standby.Step(clock.Now(), Budget{clock: clock, deadline: clock.Mono() + stepTime})
	r.again = r.again || more && err == nil || env.wakeAt != 0 && r.reached(env.wakeAt)
	return err
}

func (r *runner) closeStandby() {
	if s := r.standby; s != nil {
		r.standby, r.standbyEnv = nil, nil
		r.closeQuietly(s.Close)
	}
}

// setTimer moves a deadline forward to at. The deadline 0 means none.
func setTimer(deadline *time.Duration, at time.Duration) {
	at = max(at, 1)
	if *deadline == 0 || at < *deadline {
		*deadline = at
	}
}

// clearTimer removes a deadline that has come.
func clearTimer(deadline *time.Duration, now time.Duration) {
	if *deadline <= now {
		*deadline = 0
	}
}
