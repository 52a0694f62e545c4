package job

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// gathering is the part of an Env that builds and proposes commits.
type gathering struct {
	startPosition []byte
	// lastPosition is that of this Env's latest commit, and spare the memory for the next one.
	lastPosition, spare []byte
	// commit is reused. Its Checkpoint has the values for the next commit.
	commit jobstate.Commit
	// dirty is set if the next commit is not empty. It has been so since the monotonic time
	// dirtySince, and has about this many bytes.
	dirty      bool
	dirtySince time.Duration
	bytes      int

	// inFlight is set from a Checkpoint until its commit is durable. encoded is that commit.
	inFlight bool
	encoded  []byte
	proposal attempt
	// broken is why the task cannot continue, or nil.
	broken error
}

// touch notes that the next commit is not empty.
func (e *Env) touch() {
	if !e.dirty {
		e.dirty, e.dirtySince = true, e.runner.now
	}
}

// run is the task's part of a turn.
func (e *Env) run() error {
	r := e.runner
	answers := e.answers
	e.answers = nil
	for _, answer := range answers {
		answer()
	}
	if err := e.check(); err != nil {
		return err
	}
	e.follow(r.progress)
	if e.Full() {
		if err := e.propose(); err != nil || e.Full() {
			return err // the commit in flight, or the end of the back-pressure, causes the next turn
		}
	}
	more, err := e.step()
	notYet := errors.Is(err, ErrNotYet)
	switch {
	case err != nil && !notYet:
		return err
	case notYet:
		r.retrySoon()
	}
	more = more && !notYet && !e.blocked
	r.again = r.again || more || e.wakeAt != 0 && r.reached(e.wakeAt)
	// With a commit in flight, propose only repeats it if the shard was busy.
	if !more || e.Full() || e.inFlight || r.now-e.dirtySince >= commitInterval {
		return e.propose()
	}
	return nil
}

// check returns why the task cannot continue, or nil.
func (e *Env) check() error {
	for _, in := range e.inputs {
		if p := in.partition; p != nil && p.Deleted() {
			return in.gone()
		}
	}
	for _, o := range e.outputs {
		if p := o.partition; p != nil && p.Deleted() {
			return deleted(p, "sink")
		}
	}
	return e.broken
}

// deleted returns the error for a deleted partition. A hidden one goes only with its job.
func deleted(p *shard.Partition, role string) error {
	if p.ID().Hidden() {
		return ErrReopen
	}
	if p.Trashed() {
		return fmt.Errorf("the %s %q %w", role, p.Topic().Name, errTrashed)
	}
	return fmt.Errorf("the %s %q %w", role, p.Topic().Name, errDeleted)
}

func (e *Env) step() (more bool, err error) {
	r, clock := e.runner, e.runner.rt.opts.Clock
	// The end of either kind of back-pressure causes a turn.
	full := r.outboxBytes() >= int64(r.rt.opts.OutboxBytes)
	reads := !full || slices.ContainsFunc(e.inputs, func(in *Input) bool { return in.ignoresOutboxes })
	e.hasMemory = reads && r.mayStep()
	e.blocked = full || !e.hasMemory
	for _, in := range e.inputs {
		if in.partition != nil && !in.blocked() {
			r.watch(in.partition)
		}
	}
	now := clock.Now()
	e.stepTime = record.LogTime(now.UnixMilli())
	clearTimer(&e.wakeAt, r.now)
	more, err = e.task.Step(now, Budget{clock, clock.Mono() + stepTime, e})
	e.schemas.passed = e.schemas.passed && e.blocked
	return more, err
}

// propose ends the gathered commit if none is in flight, and proposes the commit in flight if it
// has not been accepted yet.
func (e *Env) propose() error {
	r := e.runner
	if !e.inFlight {
		if !e.dirty || !r.accepting() {
			return nil
		}
		if err := e.encode(); err != nil {
			e.broken = fmt.Errorf("ending a commit: %s", err.Error()) // not wrapped: ErrNotYet must not resume the task
			return e.broken
		}
		e.inFlight = true
	}
	if e.proposal.begin(r) {
		r.rt.broker.Jobs.Propose(r.home, e.encoded, func(_ jobstate.Result, err error) {
			r.post(func() { e.proposed(err) })
		})
	}
	return nil
}

// proposed handles the outcome of a commit.
func (e *Env) proposed(err error) {
	e.proposal.end(e.runner, err)
	switch {
	case err == nil:
		e.answers = append(e.answers, func() {
			e.inFlight = false
			e.task.Committed()
		})
	case errors.Is(err, broker.ErrBusy): // it was not logged, and is proposed again
	case errors.Is(err, broker.ErrTooLarge):
		e.broken = fmt.Errorf("the results of one step are too large for a commit: %w", err)
	default:
		e.broken = ErrReopen
	}
}

// encode ends the gathered commit, and starts the next.
func (e *Env) encode() (err error) {
	c := &e.commit
	if c.Position, err = e.task.Checkpoint(c.Position[:0]); err != nil {
		return err
	}
	if len(c.Position) > jobstate.MaxPositionBytes {
		return fmt.Errorf("the position has %d bytes, and may have %d", len(c.Position), jobstate.MaxPositionBytes)
	}
	whole := append(e.spare[:0], c.Position...)
	c.Position, c.Kept = jobstate.Shorten(c.Position, e.lastPosition)
	e.lastPosition, e.spare = whole, e.lastPosition
	c.Sequence++
	c.Offsets, c.Consumed, c.Outputs = c.Offsets[:0], c.Consumed[:0], c.Outputs[:0]
	for _, in := range e.inputs {
		if in.free {
			continue
		}
		if in.sender == notInbox {
			c.Offsets = append(c.Offsets, in.next)
		} else if in.next > in.committed {
			c.Consumed, in.committed = append(c.Consumed, jobstate.Consumed{Sender: in.sender, Offset: in.next}), in.next
		}
	}
	for _, o := range e.outputs {
		if batches := o.take(); len(batches) > 0 {
			c.Outputs = append(c.Outputs, jobstate.Output{Target: o.target, Direct: o.direct, Batches: jobstate.Batches{Data: batches}})
		}
	}
	if log := e.changelog; log != nil {
		c.Changelog.Data = log.out.take()
	}
	e.encoded = c.AppendTo(withRoom(e.encoded[:0], e.bytes))
	clear(c.Outputs) // so that idle buffers can be freed
	c.Changelog.Data = nil
	e.dirty, e.bytes, e.runner.memory.lastUse = false, 0, e.runner.now
	return e.broken
}
