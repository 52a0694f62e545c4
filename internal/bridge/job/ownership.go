package job

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// ownership is the part of a runner that claims and runs the task at the leader.
type ownership struct {
	claim attempt
	// claimed is the task as of this node's claim, which was for the job at claimedRevision. It is
	// nil if this node does not own the task.
	claimed         *jobstate.Progress
	claimedRevision uint64
	// env is nil until the task is open.
	env   *Env
	fresh freshBounds

	// checked identifies the permissions, topics and definition that were last checked.
	checked struct{ access, job uint64 }
	grow    attempt

	// failure is the error that stopped the task, until the definition has changed. failedClaim is the
	// value that claimed had then.
	failure     *jobstate.Fail
	failedClaim *jobstate.Progress
	report      attempt
}

// ErrReopen closes a task, which is then claimed and opened again from its last commit. Step may
// return it; the job does not fail.
var ErrReopen = errors.New("the task must start again from its last commit")

// runTask claims, opens, steps or closes the task.
func (r *runner) runTask() {
	if f := r.failure; f != nil && (r.job == nil || r.job.Revision != f.Revision) {
		r.failure = nil
	}
	runs := r.leads && r.job != nil && r.job.State == jobstate.Running && r.failure == nil && !r.memory.suspended
	if r.claimed != nil && (!runs || r.claimedRevision != r.job.Revision || r.superseded(r.progress)) {
		r.closeTask()
	}
	if !runs {
		return
	}
	switch err := r.rt.guard(r.key.Job, r.stepTask); {
	case err == nil:
	case errors.Is(err, ErrNotYet):
		r.retrySoon()
	case errors.Is(err, ErrReopen), !r.rt.broker.Jobs.Leads(r.home), r.superseded(r.rt.broker.Jobs.Published(r.home, r.key)):
		r.closeTask()
		r.claim.notBefore = r.now + retryDelay
		r.retrySoon()
	default:
		r.fail(err)
	}
}

// superseded reports whether the task was claimed again after this node's claim.
func (r *runner) superseded(p *jobstate.Progress) bool {
	return r.claimed != nil && p != nil && p.Epoch > r.claimed.Epoch && !fault.On(fault.IgnoreEpoch)
}

func (r *runner) stepTask() error {
	kind := r.rt.opts.Kinds[r.job.Kind]
	if kind == nil {
		return fmt.Errorf("node %d cannot run jobs of the kind %q", r.rt.broker.NodeID(), r.job.Kind)
	}
	if err := r.checkDefinition(kind); err != nil {
		return err
	}
	if r.claimed == nil {
		r.startClaim()
		return nil
	}
	if r.env == nil {
		env, err := newEnv(r)
		if err == nil {
			env.task, err = kind.Open(env)
		}
		if err != nil {
			return err
		}
		r.env = env
	}
	return r.env.run()
}

// checkDefinition checks the owner's rights, and adds tasks for new partitions, if a permission, a
// topic or the job has changed since the last check.
func (r *runner) checkDefinition(kind Kind) error {
	b, j := r.rt.broker, r.job
	version := b.Metadata.AccessVersion()
	if r.checked.access == version && r.checked.job == j.Revision {
		return nil
	}
	who, err := b.Metadata.PrincipalOf(j)
	if err != nil {
		return err
	}
	for _, right := range kind.Rights(j) {
		if err := Authorize(b, who, right); err != nil {
			return fmt.Errorf("the owner lacks a right: %w", err)
		}
	}
	var missing []TaskDefinition
	if r.key.Task == 0 {
		missing = kind.NewTasks(j)
	}
	if len(missing) == 0 {
		r.checked.access, r.checked.job = version, j.Revision
	} else if r.grow.begin(r) {
		b.Metadata.ChangeJob(shard.NoClient, &jobstate.AddTasks{ID: j.ID, Existing: len(j.Tasks), Tasks: missing}, func(_ *Job, err error) {
			r.post(func() {
				r.grow.end(r, err)
				if errors.Is(err, jobstate.ErrInvalid) && r.job == j {
					r.fail(fmt.Errorf("adding tasks for new partitions: %w", err))
				}
			})
		})
	}
	return nil
}

// startClaim claims the task once this node's definitions are current, so that a node that has
// missed a pause or a deletion starts nothing.
func (r *runner) startClaim() {
	if !r.claim.begin(r) {
		return
	}
	b, j := r.rt.broker, r.job
	done := func(result jobstate.Result, err error) {
		r.post(func() {
			r.claim.end(r, err)
			r.claimed, r.claimedRevision = result.Progress, j.Revision
		})
	}
	b.ReadBarrier(record.MetadataShard, func(err error) {
		jobs := r.rt.definitions()
		if now := jobs.Job(j.ID); err == nil && (now == nil || now.Revision != j.Revision) {
			err = jobstate.ErrStale
		}
		if err != nil {
			done(jobstate.Result{}, err)
			return
		}
		claim := jobstate.Claim{
			Key: r.key, Revision: jobs.Revision(), Changelog: j.Tasks[r.key.Task].Changelog, InboxBytes: int64(r.rt.opts.InboxBytes),
		}
		b.Jobs.Propose(r.home, claim.AppendTo(nil), done)
	})
}

// closeTask gives up the task and all that it has not committed.
func (r *runner) closeTask() {
	env := r.env
	r.env, r.claimed = nil, nil
	if env != nil {
		r.closeQuietly(env.task.Close)
	}
}

// closeQuietly calls the Close method of a task or standby. A panic in it is only logged.
func (r *runner) closeQuietly(closeIt func(deleted bool)) {
	_ = r.rt.guard(r.key.Job, func() error {
		closeIt(r.rt.definitions().Deleted(r.key.Job))
		return nil
	})
}

// fail closes the task, and has the job put into the state Failed if it is running.
func (r *runner) fail(err error) {
	if r.job == nil || r.job.State != jobstate.Running || r.failure != nil {
		return
	}
	r.rt.opts.Logger.Warn("a job has failed", "kind", r.job.Kind, "name", r.job.Name, "task", r.key.Task, "error", err)
	r.failure = &jobstate.Fail{ID: r.job.ID, Revision: r.job.Revision, Reason: jobstate.ShortError(err.Error())}
	r.failedClaim = r.claimed
	r.closeTask()
}

// reportFailure proposes the task's failure to the metadata group until the definition changes. It drops
// the failure if the task has been claimed again: a deposed leader that has not noticed yet can take its
// successor's progress in an outside system for an error. The successor meets a real error itself.
func (r *runner) reportFailure() {
	if r.failure == nil || !r.report.begin(r) {
		return
	}
	failure, claim := r.failure, r.failedClaim
	r.rt.Ask(TaskStatuses{Shard: r.home, Job: r.key.Job, Tasks: []int32{r.key.Task}}, func(now Answer, err error) {
		deposed := err == nil && claim != nil && now.Tasks[0].Epoch > claim.Epoch
		end := func(_ *Job, err error) {
			r.post(func() {
				r.report.end(r, err)
				if deposed && r.failure == failure {
					r.failure = nil
				}
			})
		}
		if err != nil || deposed {
			end(nil, err)
		} else {
			r.rt.broker.Metadata.ChangeJob(shard.NoClient, failure, end)
		}
	})
}
