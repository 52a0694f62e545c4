package exec

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Never is the time of something that is not due.
const Never = math.MaxInt64

// Config describes a task. Each owner of a task must give the same ID, Receivers and SinkOwners.
type Config struct {
	Plan *plan.Plan
	ID   TaskID

	// End is the offset at which a source task ends in a query over history or a pull query. Its input
	// must show no record from there on.
	End record.Offset
	// Upstream, if set, lets a source task follow the queries that write its topic.
	Upstream Upstream
	// Merged, if set, gives a stream's join with a table the period in which the table's writers have merged changes.
	// It must cover the records before the latest result of Env.Ends.
	Merged func() Period
	// Senders lists all tasks of the stage's inputs. A later owner may list more, in any order.
	Senders []TaskID

	// Receivers is the number of tasks of the next stage, if there is one. It must be 1 if that
	// stage sorts.
	Receivers int
	// SinkOwners, if set, lists for each partition of the sink the task of the last stage that is
	// beside it. Where the plan allows, rows then go to the task that can write them without a further
	// hop. All tasks of a query must have the same list.
	SinkOwners []int

	// SinkPartitions is the number of the sink's partitions. Records without a key go to HomePartition.
	SinkPartitions, HomePartition int
	// KeySchemaID and ValueSchemaID are the ids under which the sink's schemas are registered, if its
	// formats need that.
	KeySchemaID, ValueSchemaID int32
	// OldRows and SinkOwners are needed by a stage with plan.Stage.Reconciles.
	OldRows OldRows
	// Limit is needed by the last stage of a client's query.
	Limit *RowLimit

	// State is needed if HasState says so, and must be as of the position. The caller commits it
	// together with the task, and closes it. Step calls State.Maintain.
	State   *store.State
	Schemas format.Schemas
	// Random feeds RANDOM and UUID.
	Random rand.Source
	// BatchRows is the most rows of a batch, or 0 for types.BatchRows. No result depends on it.
	BatchRows int
	// Yield, if set, is called often during a step, so that a costly batch can be interrupted. It may
	// block. Step returns its error.
	Yield func() error
	// Memory bounds the bytes of state and output of one step: see ErrStepTooLarge. 0 is no bound.
	Memory int
	// Revision is that of the job, in the task of a captured table. The task follows only snapshots for it.
	Revision uint64
	// ClockStands means that the clock does not advance while the task has work, so that no barrier may wait for it.
	ClockStands bool
}

// HasState reports whether the tasks of a stage need Config.State.
func HasState(s *plan.Stage) bool {
	if s.Join != nil || s.Reconciles || len(s.Steps) == 0 {
		return s.Join != nil || s.Reconciles || s.Capture != nil
	}
	return s.Steps[0].Latest != nil || s.Steps[0].Aggregate != nil || s.Steps[0].Resolve != nil || s.Steps[0].Rank != nil
}

// Status is the outcome of a step.
type Status struct {
	// More means that another step would find work, once Env.Full is false.
	More bool
	// Owing means that records which have been consumed still have results to come, for which a
	// FLUSH must wait.
	Owing bool
	// Changed means that there is something to commit.
	Changed bool
	// Done means that a query over history or a pull query has nothing more to do in this task, except
	// for a commit if Changed is set.
	Done bool
	// WakeAt is the clock's time at which the task needs a step even if no input arrives, or Never.
	WakeAt int64
}

// Task runs one stage of a query for one partition or one share of the keys. Its owner does this:
//
//	t := New(config, env, position of the last commit)
//	loop: t.Step, while that reports More and the commit may grow
//	      t.Commit, t.AppendPosition, t.TakeCounts and State.Commit, if a step reported Changed
//	      wait for input, room, or Status.WakeAt
//
// After any error the owner discards the task and all that it has emitted since the last commit.
// A Task is not safe for concurrent use.
type Task struct {
	c taskContext
	// Exactly one of source and inboxes is set, and at most one of exchange and sink.
	source   *source
	inboxes  *inboxes
	exchange *exchangeWriter
	sink     *sinkWriter
	started  bool
	// rebuild is nil unless the task has yet to reconcile its sink.
	rebuild *rebuild
	// committed is the mark of the last commit, in a task with a sink.
	committed mark
}

// New returns a task that continues from a position, which is empty at first. It keeps nothing of
// position. The error wraps format.ErrNotYet if the caller should try again shortly.
func New(config Config, env Env, position []byte) (_ *Task, err error) {
	if config.Plan.Version > plan.Version {
		return nil, plan.ErrUnknownStep
	}
	lambdas, batchRows := newLambdaBudget(config.Plan.Stages[config.ID.Stage])
	config.BatchRows = min(cmp.Or(config.BatchRows, batchRows), batchRows, fittingRows(config.Plan.Stages[config.ID.Stage]))
	t := &Task{c: taskContext{
		plan: config.Plan, stage: config.Plan.Stages[config.ID.Stage], env: env, config: &config, state: config.State,
		functions: function.Context{Arena: &types.Arena{}, Random: config.Random}, outRows: config.BatchRows, mark: unheard(),
		lambdas: lambdas, stepSize: newStepSize(config.Memory), order: newOrderWatch(config.Plan, config.ID.Stage),
	}}
	c := &t.c
	c.functions.Legacy, c.functions.Warn = c.plan.Legacy(), c.failed
	if c.state != nil {
		c.state.OnGrowth(c.stepSize.add)
	}
	if c.stage.Source != nil {
		t.source, err = newSource(c)
		c.canCut = true
	} else if c.stage.Capture != nil {
		t.source = newFeedSource(c)
	} else {
		t.inboxes, err = newInboxes(c)
	}
	if err != nil {
		return nil, err
	}
	progress, position := cutRebuild(position)
	if position, err = t.restore(position); err != nil {
		return nil, err
	}
	t.committed.set(&c.mark)
	steps := c.stage.Steps
	if t.inboxes != nil {
		if steps, err = t.inboxes.start(position); err != nil {
			return nil, err
		}
	}
	last, err := t.newOutput()
	if err != nil {
		return nil, err
	}
	if c.stage.Capture != nil {
		if err := t.source.feed.open(t.sink); err != nil {
			return nil, err
		}
	}
	c.next = &stepChain{c: c, steps: steps, last: last}
	if err := cmp.Or(c.next.compile(), t.startRebuild(progress)); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Task) newOutput() (_ consumer, err error) {
	switch c := &t.c; {
	case c.stage.Exchange != nil:
		t.exchange, err = newExchangeWriter(c)
		return t.exchange, err
	case c.plan.Sink != nil:
		t.sink, err = newSinkWriter(c)
		return t.sink, err
	default:
		return newClientWriter(c), nil
	}
}

// rewindTimers lets the task's timers keep their remaining durations when the clock is set back by some ms.
func (t *Task) rewindTimers(by int64) {
	t.c.lastRowAt -= by
	if w := t.exchange; w != nil {
		for i := range w.receivers {
			w.receivers[i].sentAt -= by
		}
	}
	if s := t.inboxes; s != nil {
		s.resumption.settledAt -= by
		s.confirmation.startedAt -= by
		if s.clock.idleSince != Never {
			s.clock.idleSince -= by
		}
	}
}

// Step does a bounded amount of work: about one batch of rows. now is the clock's time in ms since
// 1970. With ON_ERROR='fail' the error is a *Problem. It comes after the commit of the rows before
// the bad record, where that is possible, so the owner should let that commit finish.
func (t *Task) Step(now int64) (status Status, err error) {
	c := &t.c
	if now < c.now {
		t.rewindTimers(c.now - now)
	}
	c.now, c.functions.Now, c.isFull, c.lambdas.spent = now, now, c.env.Full(), 0
	if !t.started {
		c.lastRowAt = now // time without an owner is not idle time
	}
	t.started = true
	if c.stopped != nil && !c.changed {
		return Status{}, c.stopped
	}
	if err := t.joinChain(); err != nil {
		return Status{}, err
	}
	status.WakeAt = Never
	status.More, err = t.boundedWork()
	if errors.Is(err, ErrNotYet) {
		status.More, status.WakeAt = false, now+retryInterval
	} else if err != nil {
		return Status{}, err
	}
	if c.state != nil {
		more, err := c.state.Maintain()
		if err != nil {
			return Status{}, err
		}
		status.More, c.changed = status.More || more, c.changed || c.state.Changed()
	}
	status.WakeAt = min(status.WakeAt, t.publish(), t.rebuild.wakeAt())
	status.Changed, status.Done, status.Owing = c.changed, c.mark.done, t.inboxes != nil && t.inboxes.busy || t.rebuild != nil
	if c.stage.Capture != nil {
		status.Owing = status.Owing || t.source.feed.rows.Sweeping()
	}
	return status, nil
}

func (t *Task) work() (more bool, err error) {
	c := &t.c
	switch {
	case c.isFull && c.stopped == nil && t.inboxes.canDrain():
		return true, t.inboxes.drain()
	case c.isFull || c.stopped != nil:
		return true, nil //nolint:nilerr // the rows before the stop are committed first
	case c.sorter != nil && t.inputEnded():
		c.changed = c.changed || len(c.sorter.rows) > 0
		return c.sorter.drain()
	case t.rebuild != nil:
		return t.stepRebuild()
	case c.stage.Capture != nil:
		more, err = t.source.feed.step(&t.source.cursor)
	case t.source != nil:
		more, err = t.source.step()
	default:
		more, err = t.inboxes.step()
	}
	return more || c.sorter != nil && t.inputEnded(), err
}

func (t *Task) inputEnded() bool {
	if t.source != nil {
		return t.c.bounded() && t.source.cursor.Next() >= t.c.config.End
	}
	return t.inboxes.clock.watermark == endOfTime && !t.inboxes.busy
}

// publish brings the task's mark up to date, and returns when the clock next gives the task work.
func (t *Task) publish() (wakeAt int64) {
	c := &t.c
	if t.inboxes != nil {
		wakeAt = t.inboxes.wakeAt()
	} else {
		wakeAt = t.source.publish()
	}
	c.changed = c.changed || t.sink != nil && c.stopped == nil && t.owesMark()
	c.mark.done = t.inputEnded() && (c.sorter == nil || len(c.sorter.rows) == 0)
	if t.exchange != nil {
		if due := t.exchange.nextMark(); due <= c.now {
			c.changed = true
		} else {
			wakeAt = min(wakeAt, due)
		}
	}
	return wakeAt
}

// Commit emits what must come last in a commit: a table's merged changes, and marks.
func (t *Task) Commit() error {
	t.c.changed = false
	switch {
	case t.exchange != nil:
		return t.exchange.sendMarks()
	case t.sink != nil:
		t.committed.set(&t.c.mark)
		return t.sink.flush()
	}
	return nil
}

// Stopped reports whether the task has reached a bad record under ON_ERROR='fail'. After the next
// Commit, Step returns the error.
func (t *Task) Stopped() bool { return t.c.stopped != nil }

// SetFlushing says whether a FLUSH is waiting. While one is, marks are sent without delay.
func (t *Task) SetFlushing(on bool) { t.c.flushing = on }

// Processed returns how far the records of each source partition have had all their effects in this
// task. A partition of which the task has not heard is missing. The slice is valid until the next step.
func (t *Task) Processed() []SourceOffset { return t.c.mark.offsets }

// TakeCounts returns what the task has counted since the last call. The owner adds it to the totals
// in the commit.
func (t *Task) TakeCounts() (counts Counters) {
	counts, t.c.counters = t.c.counters, Counters{}
	return counts
}

// Memory returns the bytes of the rows that the task holds outside its state, for DISTINCT, ORDER BY
// and the final results of a query over history.
func (t *Task) Memory() int { return t.c.heldBytes }
