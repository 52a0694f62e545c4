package job

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The types of package state/job that kinds use.
type (
	// ID is a job's number.
	ID = jobstate.ID
	// Job is the definition of a job.
	Job = jobstate.Job
	// TaskDefinition is the definition of one task.
	TaskDefinition = jobstate.Task
)

// ErrNotYet means that something is not available at the moment. It never means that an input is
// empty or idle. Kind.Open and Step may return it, also wrapped: they are called again soon, and
// nothing that was gathered is lost.
var ErrNotYet = errors.New("not available yet")

// Kind is a kind of job. Its methods may be called concurrently, and must not block. An error or a
// panic in a Kind or a Task puts the job into the state Failed, with the error as the reason.
type Kind interface {
	// Rights returns the rights that a job's owner needs. The job fails when one is missing.
	Rights(j *Job) []Right
	// NewTasks returns the tasks that a job lacks because a source has new partitions; usually
	// none. It is called after topics have changed, so it should be cheap.
	NewTasks(j *Job) []TaskDefinition
	// Open returns a task that continues from its last commit; see Env.Position. Long work, such
	// as loading state, belongs in Step.
	Open(env *Env) (Task, error)
}

// Right is an action on a resource.
type Right = access.Right

// Task is one task of a job, from its claim to its close. The runtime calls one method at a time,
// but from changing goroutines. The task may use its Env only during those calls and Kind.Open.
type Task interface {
	// Step does some work and returns when budget.Spent() is true or nothing is left. more says
	// that there is work left. Otherwise Step is called again when an input has new records, a
	// commit is durable, a flush is requested or a timer fires; it may also be called for no reason.
	//
	// Under back-pressure the budget is spent from the start and inputs return ErrNotYet. The
	// task may still write the few records that other tasks wait for, such as progress marks.
	//
	// After an error other than ErrNotYet, all that is not committed is dropped. To stop exactly
	// at a bad record, a task waits before it until Env.Settled, and returns the error then.
	Step(now time.Time, budget Budget) (more bool, err error)
	// Checkpoint ends a commit. It is called between steps, and only if the commit is not empty.
	// The task adds what it has held back (see Env.Hold), and appends its position to dst: at most
	// MaxPositionBytes of package state/job. Any error fails the job.
	Checkpoint(dst []byte) (position []byte, err error)
	// Committed reports that the commit of the latest Checkpoint is durable, and is called before
	// the next Checkpoint. Steps in between may already have changed the task's state further.
	Committed()
	// Memory returns what the task holds. With free, it first frees the buffers that hold nothing
	// uncommitted. It is called after every step, so it must be cheap.
	Memory(free bool) TaskMemory
	// Close ends the task. A commit that Committed has not reported may or may not be durable.
	// deleted says that the job no longer exists.
	Close(deleted bool)
}

// TaskMemory is the memory of a task, in bytes, without that of its Env.
type TaskMemory struct {
	// Buffers count against MemoryLimits.Buffers. State has a limit of the kind's own, and Reserved is in
	// MemoryLimits.Transfers.
	Buffers, State, Reserved int
	Urgency                  Urgency
}

// Urgency says how much harm the suspension of a job does.
type Urgency uint8

const (
	// Deferrable work only falls behind.
	Deferrable Urgency = iota
	// Urgent work copies from a system that may drop or pile up data meanwhile. It is suspended last.
	Urgent
	// Essential work frees memory, as a sink that drains a queue does. It is never suspended.
	Essential
)

// StandbyKind is a Kind whose tasks keep a copy of their state on the followers of their home
// shard, so that a new leader starts quickly.
type StandbyKind interface {
	Kind
	// OpenStandby returns the standby of a task that has a changelog. At one node, the Task and
	// the Standby of a task are never open together. After an error or a panic here or in the
	// standby, the runtime logs it and opens a new standby later; the job is not affected.
	OpenStandby(env *StandbyEnv) (Standby, error)
}

// Standby follows a task's changelog. Its methods are as in Task.
type Standby interface {
	Step(now time.Time, budget Budget) (more bool, err error)
	Close(deleted bool)
}

// Budget limits one step.
type Budget struct {
	clock    clock.Clock
	deadline time.Duration
	env      *Env // nil for a standby
}

// Spent reports whether the step should return: its time is over, the commit is full, or there is
// back-pressure. It reads the clock, so call it for each group of records, not for each record.
func (b Budget) Spent() bool {
	return b.env != nil && (b.env.blocked || b.env.Full()) || b.clock.Mono() >= b.deadline
}
