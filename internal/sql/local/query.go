package local

import (
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// retryInterval is how long a query waits after the answer "not yet", in ms.
const retryInterval = 10

// Query is a push query, a pull query or a query over history. It works only during Step, so a
// client that is slow to take its rows pauses nothing else. It is not safe for concurrent use.
type Query struct {
	flow flow
	// round lists the tasks that have yet to take their turn, and status sums up those that have.
	round  []*worker
	status Status
	// held is HeldBytes. During a step it leaves out the reachableBytes of the task stepping.
	held     int
	stepping *worker
}

// Status is the outcome of a query's step.
type Status struct {
	// More means that the next step should follow at once.
	More bool
	// Done means that the query has ended, and LimitReached that its LIMIT was the reason.
	Done, LimitReached bool
	// WakeAt, if neither More nor Done is set, is the clock's time at which the query needs a step
	// even if no source has new records, or exec.Never.
	WakeAt int64
}

// NewQuery fixes the offsets at which a query begins, and those at which it ends unless it is a push
// query. If the error wraps exec.ErrNotYet, the caller tries again shortly. Close must be called.
func NewQuery(p *plan.Plan, options Options) (*Query, error) {
	return newQuery(p, options, Tuning{})
}

func newQuery(p *plan.Plan, options Options, tuning Tuning) (*Query, error) {
	if p.Client == nil {
		return nil, errors.New("the plan writes to a sink, not to a client")
	}
	q := &Query{flow: flow{plan: p, Options: options, tuning: tuning}}
	if err := q.flow.open(); err != nil {
		q.Close()
		if notYet(err) {
			err = exec.ErrNotYet
		}
		return nil, err
	}
	for w := range q.flow.workers {
		w.freeBuffers()
		q.held += w.reachableBytes() // the inboxes are empty
	}
	return q, nil
}

// Step lets one task process about one batch of rows. now is the clock's time in ms since 1970. An
// error ends the query; it wraps store.ErrMemory if the query has outgrown its share of sql.memory.
func (q *Query) Step(now int64) (Status, error) {
	f := &q.flow
	if len(q.round) == 0 {
		if err := q.beginRound(now); err != nil {
			return Status{}, err
		}
	}
	if len(q.round) > 0 && !f.limit.Reached() {
		w := q.round[0]
		q.round = q.round[1:]
		q.held, q.stepping = q.held-w.reachableBytes(), w
		err := q.stepWorker(w, now)
		q.held, q.stepping = q.held+w.reachableBytes(), nil
		if err != nil {
			return Status{}, err
		}
	}
	switch {
	case f.limit.Reached():
		return Status{Done: true, LimitReached: true}, nil
	case len(q.round) > 0:
		return Status{More: true}, nil
	}
	q.status.More = q.status.More && !q.status.Done
	return q.status, nil
}

func (q *Query) beginRound(now int64) error {
	q.status = Status{Done: true, WakeAt: exec.Never}
	if !q.flow.bounded() {
		if err := q.flow.addPartitions(false); notYet(err) {
			q.status.WakeAt = now + retryInterval
		} else if err != nil {
			return err
		}
	}
	if q.flow.limit.Muted {
		q.flow.unmute()
	}
	// A stage that takes its rows in time order needs all its senders running. Other queries save their buffers.
	sources := activeSources
	if !q.flow.bounded() || slices.ContainsFunc(q.flow.plan.Stages, func(s *plan.Stage) bool { return s.Join != nil || s.InTimeOrder }) {
		sources = math.MaxInt
	}
	for w := range q.flow.workers {
		if w.done {
			continue
		}
		if w.stage.Source != nil {
			sources--
			if sources < 0 {
				q.status.Done = false
				continue
			}
		}
		q.round = append(q.round, w)
	}
	return nil
}

func (q *Query) stepWorker(w *worker, now int64) error {
	if err := w.open(); err != nil {
		return err
	}
	status, err := w.step(now)
	if err != nil {
		return err
	}
	// A task that is blocked can continue only after its receiver has changed something.
	q.status.More = q.status.More || w.changed || status.More && !w.blocked()
	q.status.Done, q.status.WakeAt = q.status.Done && status.Done, min(q.status.WakeAt, status.WakeAt)
	if err := w.commit(); err != nil {
		return err
	}
	if status.Done {
		w.close()
		w.done, q.status.More = true, true
	}
	return nil
}

// Counters returns the sum of the counts of all tasks.
func (q *Query) Counters() exec.Counters { return q.flow.counters() }

// Memory returns the bytes that the query takes from Options.Memory.
func (q *Query) Memory() (bytes int64) {
	for w := range q.flow.workers {
		bytes += int64(w.stateBytes())
	}
	return bytes
}

// HeldBytes estimates the memory of the query's buffers and inboxes. It includes Memory unless the
// query is a push query, whose state stays while the query is idle.
func (q *Query) HeldBytes() int {
	if q.stepping != nil {
		return q.held + q.stepping.reachableBytes()
	}
	return q.held
}

// FreeBuffers frees the buffers that the query keeps only for speed. Records that were read but not
// processed stay.
func (q *Query) FreeBuffers() {
	for w := range q.flow.workers {
		q.held -= w.reachableBytes()
		w.freeBuffers()
		q.held += w.reachableBytes()
	}
}

// Close releases the query's memory.
func (q *Query) Close() { q.flow.close() }
