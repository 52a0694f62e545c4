package job

import (
	"runtime"
	"sync"
)

// workers decides which runner has the next turn. Jobs take turns, and so do the tasks of each
// job, so a job with many tasks gets no more time than a job with one. Runtime.mu guards it.
type workers struct {
	// ready lists the jobs that have a waiting runner, next first. queues has the same by id.
	ready  []*jobQueue
	queues map[ID]*jobQueue
	// started counts the workers except borrowers, and turns all workers that are inside a turn.
	started, turns int
	turnEnded      sync.Cond
}

// jobQueue holds the waiting runners of one job, next first.
type jobQueue struct{ runners []*runner }

// schedule makes sure that a turn of r begins after this call. mu is held.
func (rt *Runtime) schedule(r *runner) {
	if rt.closed.Load() || r.removed || r.wanted {
		return
	}
	r.wanted = true
	if r.inTurn {
		return // endTurn queues it
	}
	rt.enqueue(r)
	if !rt.startWorker() {
		rt.startBorrower()
	}
}

// startWorker starts a worker unless all are running, and reports whether it did. mu is held.
func (rt *Runtime) startWorker() bool {
	if rt.started == rt.opts.Workers {
		return false
	}
	rt.started++
	rt.opts.Go(rt.work)
	return true
}

func (rt *Runtime) enqueue(r *runner) {
	q := rt.queues[r.key.Job]
	if q == nil {
		q = &jobQueue{}
		rt.queues[r.key.Job], rt.ready = q, append(rt.ready, q)
	}
	q.runners = append(q.runners, r)
}

// work runs turns until no runner waits.
func (rt *Runtime) work() {
	for rt.runTurn(false) {
		runtime.Gosched() // the shards' loops may be waiting for this core
	}
}

// runTurn runs the next turn. If it returns false, there was none and the worker ends.
func (rt *Runtime) runTurn(borrower bool) bool {
	r, events := rt.beginTurn(borrower)
	if r == nil {
		return false
	}
	unused := r.turn(events)
	rt.Allocated(r.memory.grown) // within the turn, so that Close waits for it
	if rt.endTurn(r, unused, borrower) {
		r.close()
	}
	return true
}

// beginTurn returns the next runner with its pending events. If it returns nil, the worker ends.
func (rt *Runtime) beginTurn(borrower bool) (*runner, []func()) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	switch idle := rt.closed.Load() || len(rt.ready) == 0; {
	case borrower && (idle || !rt.mayBorrow()):
		rt.borrowers--
		return nil, nil
	case idle:
		rt.started--
		return nil, nil
	}
	q := rt.ready[0]
	r := q.runners[0]
	rt.ready, q.runners = rt.ready[1:], q.runners[1:]
	if len(q.runners) > 0 {
		rt.ready = append(rt.ready, q)
	} else {
		delete(rt.queues, r.key.Job)
	}
	events := r.events
	r.events, r.wanted, r.inTurn = nil, false, true
	rt.turns++
	rt.beginMemory(r)
	if len(rt.ready) > 0 {
		rt.startBorrower()
	}
	return r, events
}

// endTurn queues the runner again if it is wanted. Otherwise it removes an unused runner, and
// reports that.
func (rt *Runtime) endTurn(r *runner, unused, borrower bool) (removed bool) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	r.inTurn = false
	rt.turns--
	rt.turnEnded.Broadcast()
	defer rt.endMemory(r)
	switch {
	case r.wanted || r.again:
		r.wanted = true
		rt.enqueue(r)
		if borrower { // it may end, and the other workers may have ended during its turn
			rt.startWorker()
		}
	case unused:
		r.removed = true
		delete(rt.runners, r.key)
	}
	return r.removed
}

// wake gives the runner a turn. Any goroutine may call it.
func (r *runner) wake() {
	r.rt.mu.Lock()
	defer r.rt.mu.Unlock()
	r.rt.schedule(r)
}

// post runs an event at the start of the runner's next turn. Any goroutine may call it.
func (r *runner) post(event func()) {
	r.rt.mu.Lock()
	defer r.rt.mu.Unlock()
	r.events = append(r.events, event)
	r.rt.schedule(r)
}
