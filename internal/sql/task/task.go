package task

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// task implements job.Task with an exec.Task.
type task struct {
	env    environment
	config exec.Config
	// state is nil in a stage without state.
	state *state
	// exec is nil until the state is restored.
	exec *exec.Task
	// flushed means that the commit being gathered completes a flush, so its marks must not wait.
	flushed bool
	// awaited is the number of the last flush for which exec.Task.AwaitTime was called.
	awaited uint64
	trimmer windowTrimmer
}

// Step implements job.Task.
func (t *task) Step(now time.Time, budget job.Budget) (more bool, err error) {
	more, err = t.step(now.UnixMilli(), budget)
	switch {
	case errors.Is(err, exec.ErrStepTooLarge):
		return false, fmt.Errorf("%w, or raise the setting jobs.memory", err)
	case errors.Is(err, store.ErrLost):
		t.env.kind.opts.Logger.Warn("a task of a query restores its state again", "query", t.env.job.Job.Name, "error", err)
		return false, job.ErrReopen
	case errors.Is(err, exec.ErrMissingRow):
		t.env.askForSnapshot()
		return false, job.ErrReopen
	case errors.Is(err, exec.ErrReopen):
		return false, job.ErrReopen
	case t.state != nil && t.state.working != nil:
		t.env.job.WakeAfter(t.state.upkeepDelay())
	}
	return more, err
}

func (t *task) step(now int64, budget job.Budget) (more bool, err error) {
	env := &t.env
	env.blocked = budget.Spent()
	if err := cmp.Or(env.refreshSink(now), env.checkColumns()); err != nil {
		return false, err
	}
	t.trimmer.step(env, now)
	if t.state != nil {
		more, err = t.state.follow(now, budget)
		if err != nil || t.state.working == nil {
			return more, err
		}
	}
	if t.exec == nil {
		if err := t.start(); err != nil {
			return false, err
		}
	}
	for {
		again, err := t.runBatch(now)
		if err != nil || !again || budget.Spent() {
			return more || again, err
		}
	}
}

// start creates the exec.Task.
func (t *task) start() (err error) {
	t.config.Memory = t.env.job.MemoryLimit()
	if t.state != nil {
		t.config.State, t.env.state = t.state.working, t.state.working
	}
	t.exec, err = exec.New(t.config, &t.env, t.env.job.Position())
	if errors.Is(err, format.ErrNotYet) {
		return job.ErrNotYet
	}
	t.env.schemas.started = err == nil && t.env.spec.Feed == nil // a feed names no schemas
	return err
}

// runBatch runs one step of the exec.Task, and reports whether another would find work.
func (t *task) runBatch(now int64) (more bool, err error) {
	env := t.env.job
	if t.exec.Stopped() && !env.Settled() {
		return false, nil // the rows before the bad record are committed first
	}
	wasDue, wasFull := env.FlushDue(), t.env.Full()
	t.exec.SetFlushing(t.flushed || env.FlushAsked())
	if spec := t.env.spec; spec.Plan.Sink.Table {
		t.exec.SetLookedUpFrom(t.env.kind.writers().lookedUpFrom(spec.Sink))
		t.exec.KeepMergedPast()
	}
	status, err := t.exec.Step(now)
	if err != nil {
		return false, err
	}
	grown := 0
	if t.state != nil {
		grown = t.state.account()
	}
	if status.Changed {
		env.Hold(grown)
	}
	if status.WakeAt != exec.Never {
		env.WakeAfter(time.Duration(status.WakeAt-now) * time.Millisecond)
	}
	// A mark has had its effects only after a whole step that followed it, since a step may end
	// just after reading one.
	if env.FlushDue() && !status.Owing && !wasFull && !t.env.Full() && !t.exec.Stopped() && (wasDue || !status.More) && t.timeIsCurrent() {
		env.Flushed()
		t.flushed = true
	}
	if t.state != nil && wasFull && t.state.working.Full() {
		return false, nil // the step after the next commit frees memory
	}
	return status.More, nil
}

// timeIsCurrent reports whether a flush that is due need not wait for the writers of the query's sources.
func (t *task) timeIsCurrent() bool {
	if number := t.env.job.FlushNumber(); number != t.awaited {
		t.awaited = number
		t.exec.AwaitTime()
	}
	if in := t.env.inputs[0]; in.End() < in.HighWatermark() { // a flush does not wait for an open transaction
		return true
	}
	return t.exec.TimeIsCurrent() || t.env.ends.barrier != nil && t.env.ends.barrier.held
}

// Checkpoint implements job.Task.
func (t *task) Checkpoint(dst []byte) ([]byte, error) {
	if t.exec == nil {
		return append(dst, t.env.job.Position()...), nil
	}
	if err := t.exec.Commit(); err != nil {
		return nil, err
	}
	t.flushed = false
	for counter, n := range t.exec.TakeCounts() {
		t.env.job.Count(counter, n)
	}
	t.countIncidents()
	if t.state != nil {
		if err := t.state.commit(); err != nil {
			return nil, err
		}
	}
	return t.exec.AppendPosition(dst), nil
}

// Committed implements job.Task.
func (t *task) Committed() {
	if t.state != nil && t.state.working != nil {
		t.state.working.Durable(t.state.number, t.state.end)
	}
}

// Close implements job.Task.
func (t *task) Close(deleted bool) {
	t.env.chain.Close()
	if t.state != nil {
		t.state.close(deleted)
	}
}
