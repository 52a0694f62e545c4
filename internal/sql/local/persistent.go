package local

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// sink is where a sandbox's persistent query writes.
type sink struct {
	// deadLetters is nil unless the query has a dead-letter topic.
	topic, deadLetters         *memoryTopic
	keySchemaID, valueSchemaID int32
}

// persistentQuery is a query that writes to a sink.
type persistentQuery struct {
	flow
	id     string
	insert bool
	// paused is also set by an error, together with failed, until RESUME.
	paused, failed bool
	writers        finishedWriters
	// These are as in plan.Query.
	statement         string
	properties, types map[string]string
}

var errStuck = errors.New("its tasks wait for each other")

// Flush runs the persistent queries, upstream first, until they have processed all their input. A
// query that fails is paused, and the others go on. The error joins those of the queries that failed.
func (s *Sandbox) Flush() (err error) {
	var order []*persistentQuery
	var visit func(q *persistentQuery)
	seen := map[*persistentQuery]bool{}
	visit = func(q *persistentQuery) {
		if seen[q] {
			return
		}
		seen[q] = true
		for _, writer := range s.queries {
			if writer.plan.Feeds(q.plan) {
				visit(writer)
			}
		}
		order = append(order, q)
	}
	for _, q := range s.queries {
		visit(q)
	}
	for _, q := range order {
		if q.paused {
			continue
		}
		if failure := s.run(q); failure != nil {
			q.paused, q.failed, err = true, true, errors.Join(err, fmt.Errorf("query %s: %w", q.id, failure))
		}
	}
	return err
}

// run gives each task of a query turns until none has work.
func (s *Sandbox) run(q *persistentQuery) error {
	if err := q.addPartitions(false); err != nil {
		return err
	}
	workers := slices.Collect(q.workers)
	for _, w := range workers {
		if err := w.open(); err != nil {
			return err
		}
	}
	for active := true; active; {
		if s.tuning.Shuffle {
			s.random.Shuffle(len(workers), func(i, j int) { workers[i], workers[j] = workers[j], workers[i] })
		}
		active, q.writers.requested = false, false
		for _, w := range workers {
			worked, err := s.turn(w)
			if err != nil {
				w.close() // RESUME continues from the last commit
				return err
			}
			active = active || worked || q.writers.requested
		}
	}
	if slices.ContainsFunc(workers, (*worker).blocked) {
		return errStuck
	}
	return nil
}

// turn steps a task and commits, and reports whether another round is needed.
func (s *Sandbox) turn(w *worker) (worked bool, err error) {
	status := exec.Status{More: true}
	for steps := 1 + s.random.IntN(max(1, s.tuning.StepsPerCommit)); steps > 0 && status.More; steps-- {
		if status, err = w.step(s.Now); err != nil {
			return false, err
		}
		if s.tuning.CrashOneIn > 0 && steps%2 == 0 {
			w.task.FreeBuffers()
		}
	}
	if !w.changed {
		return status.More && !w.blocked(), nil
	}
	crashes := s.tuning.CrashOneIn > 0 && s.random.IntN(s.tuning.CrashOneIn) == 0
	if !crashes || s.random.IntN(2) == 0 {
		if err := w.commit(); err != nil {
			return false, err
		}
	}
	if crashes {
		w.close()
		err = w.open()
	}
	return true, err
}

// replace gives a query another plan with the same stages, and keeps its positions and state.
func (q *persistentQuery) replace(p *plan.Plan, to *sink) error {
	q.plan, q.sink = p, to
	for w := range q.workers {
		w.task, w.stage, w.config.Plan = nil, p.Stages[w.config.ID.Stage], p
		w.config.KeySchemaID, w.config.ValueSchemaID = to.keySchemaID, to.valueSchemaID
		if err := w.open(); err != nil {
			return err
		}
	}
	return nil
}

// Counters returns the counts of a persistent query, summed over its tasks.
func (s *Sandbox) Counters(id string) (exec.Counters, error) {
	q, err := s.query(id)
	if err != nil {
		return exec.Counters{}, err
	}
	return q.counters(), nil
}

func (s *Sandbox) query(id string) (*persistentQuery, error) {
	if i := slices.IndexFunc(s.queries, func(q *persistentQuery) bool { return q.id == id }); i >= 0 {
		return s.queries[i], nil
	}
	return nil, fmt.Errorf("there is no query %s", id)
}

func (s *Sandbox) terminate(id string) {
	if q, err := s.query(id); err == nil {
		q.close()
		s.queries = slices.DeleteFunc(s.queries, func(other *persistentQuery) bool { return other == q })
	}
}
