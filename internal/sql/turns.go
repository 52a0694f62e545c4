package sql

import (
	"context"
	"runtime"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// A query that a client waits for computes in turns, and reserves from the memory budget (ADR 37):
//
//	before a step        what it holds + readCopies × the size of its next read
//	after a turn         what it holds + the batch once more, for its encoded form
//	waiting for memory   only the records that it has read but not processed, and its state
//	idle                 at most idleBytes, which are outside the budget
//
// A step can need more than was reserved, for example to decompress a batch. The reservation then
// grows afterwards. Only Options.Workers queries step at a time, and the others wait for memory
// while the budget is overdrawn.

// turn steps the work until it has a full batch, has nothing to do, or has used up its time or memory.
func (r *running) turn() (err error) {
	e, w, l := r.engine, r.work, r.logs
	l.readLimit = max(l.readLimit, firstReadBytes)
	defer r.endTurn()
	if err := r.admit(); err != nil {
		return err
	}
	before := w.heldBytes()
	for deadline, now := r.turnStart+turnTime, e.now(); ; {
		if r.status, err = w.step(now); err != nil {
			return err
		}
		rows, bytes := w.buffered()
		if !r.status.More && l.memoryWanted {
			r.status.More, l.memoryWanted = true, false
		}
		if !r.status.More || rows >= batchRows || bytes >= batchBytes || e.opts.Clock.Mono() >= deadline || !r.buffer.Try(r.stepBytes()) {
			r.buffer.Resize(w.heldBytes() + bytes)
			e.opts.Jobs.Allocated(w.heldBytes() + bytes - before)
			break
		}
	}
	if r.status.More {
		l.readLimit = max(l.readLimit, min(4*l.readLimit, usualReadBytes))
	}
	counters, memory := w.progress()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counters, r.memory = counters, memory+r.pinned
	return nil
}

// stepBytes returns the reservation that the next step needs.
func (r *running) stepBytes() int { return r.work.heldBytes() + readCopies*r.logs.readLimit }

// admit waits for a turn and for the memory of one step. It never waits for memory during a turn,
// because the queries that hold the memory need turns to release it.
func (r *running) admit() error {
	overdrawn := r.engine.opts.Budget.AnswersOverdrawn
	if err := r.beginTurn(); err != nil || !overdrawn() && r.buffer.Try(r.stepBytes()) {
		return err
	}
	for {
		r.endTurn()
		r.work.freeBuffers()
		held := r.work.heldBytes()
		r.buffer.Resize(held)
		// Ask for more than the allowance, which is always granted: even a small read can have large results.
		if err := r.buffer.Await(r.stepBytes() + budget.Allowance); err != nil {
			return err
		}
		// An overdrawn budget admits a holder only if all holders wait, so that one must go on. In any
		// other case, check again: queries may outgrow their reservations during the wait for the turn.
		mustGoOn := held > budget.Allowance && overdrawn()
		if err := r.beginTurn(); err != nil || mustGoOn || !overdrawn() {
			return err
		}
	}
}

func (r *running) beginTurn() error {
	err := acquire(r.ctx, r.engine.turns)
	r.hasTurn, r.turnStart = err == nil, r.engine.opts.Clock.Mono()
	return err
}

func (r *running) endTurn() {
	if !r.hasTurn {
		return
	}
	r.hasTurn = false
	<-r.engine.turns
	if r.status.More {
		runtime.Gosched() // the shards' loops may be waiting for this core
	}
}

// yield is called during a step. It ends a costly step with the query, and lets other queries take turns.
func (r *running) yield() error {
	if r.ctx.Err() != nil {
		return context.Cause(r.ctx)
	}
	if r.engine.opts.Clock.Mono() < r.turnStart+longTurnTime {
		return nil
	}
	if err := r.guard.Check(); err != nil {
		return err
	}
	r.buffer.Resize(max(r.buffer.Size(), r.work.heldBytes()))
	r.endTurn()
	return r.beginTurn()
}

// Output tells the memory budget how a front end sends a query's batches. Without it, the budget
// assumes that a batch's encoded form is as large as the batch, and sees no progress within a batch.
type Output struct{ running *running }

// Hold notes the bytes of the buffer into which the current batch is encoded, until the next call of Next.
func (o Output) Hold(bytes int) {
	r := o.running
	r.buffer.Resize(max(r.buffer.Size(), r.work.heldBytes()+bytes))
}

// Sent notes that the client has taken bytes. Any goroutine may call it.
func (o Output) Sent(bytes int) { o.running.client.Answers.Moved(bytes) }
