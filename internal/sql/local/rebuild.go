package local

import (
	"maps"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// oldRows implements exec.OldRows. A sandbox's commits write straight to the sink, so no output is ever under way.
type oldRows struct{ flow *flow }

// Final implements exec.OldRows.
func (oldRows) Final() bool { return true }

// Open implements exec.OldRows.
func (o oldRows) Open(partition int, from record.Offset) (exec.Input, error) {
	return &reader{partition: o.flow.sink.topic.partitions[partition], next: from, until: math.MaxInt64}, nil
}

// Close implements exec.OldRows.
func (oldRows) Close() {}

// remember stores what REFRESH needs of the statement that has created or replaced a query.
func (s *Sandbox) remember(q *persistentQuery, r *plan.Result) (err error) {
	q.types = r.Types
	switch {
	case r.Refreshed != nil:
		q.statement, q.properties = r.Refreshed.Statement, r.Refreshed.Properties
	case r.Relation != nil:
		q.properties = maps.Clone(s.Properties)
		q.statement, err = syntax.Substitute(r.Relation.Statement, s.variables)
	}
	return err
}

// supersede lets a query that has not run yet take the place of the one that its statement ends, if there is one.
func (s *Sandbox) supersede(q *persistentQuery, r *plan.Result) {
	old, err := s.query(r.Supersedes)
	if err != nil {
		return
	}
	streamOf := func(w *worker) string {
		if source := w.stage.Source; source != nil && !source.Table && !r.Rebuild.FromStart {
			return source.Topic
		}
		return ""
	}
	for w := range q.workers {
		for earlier := range old.workers {
			if topic := streamOf(w); topic != "" && topic == streamOf(earlier) && w.config.ID.Index == earlier.config.ID.Index {
				w.start, w.inputs[0].next, w.inputs[0].committed = earlier.start, earlier.start, earlier.start
			}
		}
	}
	s.terminate(old.id)
	q.id, q.paused = old.id, old.paused && !old.failed
}

// refreshDependents refreshes the tables whose sources a statement has given other columns. It pauses the queries
// that no longer fit, and returns the statement's warnings about both.
func (s *Sandbox) refreshDependents(r *plan.Result) (warnings []string) {
	for _, id := range r.Below {
		q, err := s.query(id)
		if err != nil || !q.plan.Outdated(s.Relation) {
			continue
		}
		table := q.plan.Sink.Relation
		planned, err := plan.Statement(&syntax.Refresh{Name: syntax.Name{Text: table}}, "", s, nil)
		if err == nil {
			_, err = s.apply(planned)
		}
		warnings = append(warnings, plan.DependentWarning(table, err))
		if err != nil && !q.paused {
			q.paused, q.failed = true, true
		}
	}
	return warnings
}
