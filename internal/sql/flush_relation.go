package sql

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// flushRelation executes FLUSH name. It flushes the sources of the captured tables that lead to a stream or table, then the
// queries that lead to it, and then the sinks that read it. Unlike plain FLUSH, it leaves nothing out with a warning.
func (x *execution) flushRelation(ctx context.Context, name syntax.Name) (Answer, error) {
	r, queries, err := x.runningQueriesOf(ctx, name)
	for current := false; err == nil && !current; {
		current, err = x.flushSources(ctx, queries)
		if err == nil {
			r, queries, err = x.runningQueriesOf(ctx, name)
		}
	}
	if err != nil {
		return nil, err
	}
	if blocked, err := x.flushInWaves(ctx, queries, nil); err != nil {
		return nil, err
	} else if len(blocked) > 0 {
		return nil, errorf(Overloaded, nil, "%s was not flushed, because a queue is full", mention(blocked[0], x.seesQuery))
	}
	if _, _, err := x.runningQueriesOf(ctx, name); err != nil { // the waves pass over a query that has stopped
		return nil, err
	}
	if captures := x.engine.opts.Captures; captures != nil {
		if err := captures.FlushSinks(ctx, x.tenant, r.Topic); err != nil {
			return nil, x.connectorFailure(err)
		}
	}
	following := followingCaptures(queries)
	x.engine.askLosses(ctx, x.engine.definitions(x.tenant), following)
	x.result.Warnings = append(x.result.Warnings, x.nullGroupWarnings(following)...)
	message := "The " + r.Kind() + " " + syntax.FormatName(r.Name) + " and its PostgreSQL sinks have all earlier changes."
	return &Command{ID: "flush/`" + r.Name + "`/execute", Message: message, Sequence: x.revision()}, nil
}

// runningQueriesOf returns a stream or table, and the queries that lead to it. It fails unless they all run, and every
// table on the way still has its query.
func (x *execution) runningQueriesOf(ctx context.Context, name syntax.Name) (r *plan.Relation, queries []*storedQuery, _ error) {
	d := x.engine.definitions(x.tenant)
	c := &catalog{caller: &x.caller, definitions: d}
	r = c.Relation(name.Text)
	if c.refusal != nil {
		return nil, nil, c.refusal
	} else if r == nil {
		return nil, nil, errorf(NotFound, name, "there is no stream or table %s%s",
			syntax.FormatName(name.Text), syntax.DidYouMean(name.Text, c.RelationNames()))
	}
	for names := []string{r.Name}; len(names) > 0; names = names[1:] {
		stored := d.relation(names[0])
		if stored == nil || stored.declared == nil {
			continue
		}
		writers := d.writersOf(stored.declared.Topic)
		if stored.declared.Table && stored.declared.Derived && len(writers) == 0 {
			table := "a table of another user"
			if x.seesRelation(stored) {
				table = "the table " + syntax.FormatName(stored.Name)
			}
			return nil, nil, errorf(Invalid, nil, "the query of %s was terminated: %s", table, stored.declared.RestartAdvice())
		}
		for _, q := range writers {
			if err := x.checkRunning(ctx, q); err != nil {
				return nil, nil, err
			} else if !slices.Contains(queries, q) {
				queries, names = append(queries, q), append(names, q.Reads...)
			}
		}
	}
	return r, queries, nil
}

// checkRunning returns why a flush of a query would not make its results right, or nil.
func (x *execution) checkRunning(ctx context.Context, q *storedQuery) error {
	reason := x.engine.recoveryWarning(q)
	switch problem := x.engine.checkCapture(q); {
	case q.State == jobstate.Running && problem == nil && reason == "":
		return nil
	case !x.seesQuery(q):
		reason = "it is paused or has a problem"
	case q.State == jobstate.Paused:
		reason = "it is paused"
	case q.State == jobstate.Failed:
		reason = "it has failed: " + x.describeQueries(ctx, []*storedQuery{q}, false)[0].Failure
	case problem != nil:
		reason = problem.Error()
	}
	return errorf(Invalid, nil, "%s was not flushed, because %s", mention(q, x.seesQuery), reason)
}

// flushSources flushes the connectors of the captured tables among the queries, and then those tables. current is false if
// one may lack changes, because its source had not yet seen its latest revision, or because it has stopped.
func (x *execution) flushSources(ctx context.Context, queries []*storedQuery) (current bool, _ error) {
	e := x.engine
	captured := slices.DeleteFunc(slices.Clone(queries), func(q *storedQuery) bool { return q.spec.Feed == nil || e.opts.Captures == nil })
	if _, err := x.flushInWaves(ctx, captured, nil); err != nil { // this makes their sources compare the catalog
		return false, err
	}
	var flushed []string
	for _, q := range captured {
		if connector := q.spec.Feed.Connector; !slices.Contains(flushed, connector) {
			if err := e.opts.Captures.FlushSource(ctx, x.tenant, connector); err != nil {
				return false, x.connectorFailure(err)
			}
			flushed = append(flushed, connector)
		}
	}
	if _, err := x.flushInWaves(ctx, captured, nil); err != nil {
		return false, err
	}
	for _, q := range captured {
		status, err := broker.AwaitValueContext(ctx, func(done func(*job.Status, error)) { e.opts.Jobs.Status(q.ID, done) })
		if err != nil || !task.HasSnapshot(status) {
			return false, e.sleep(ctx, retryInterval)
		}
	}
	return true, nil
}

// connectorFailure returns the error of a connector's flush. Only an administrator may see what a connector reports.
func (x *execution) connectorFailure(err error) error {
	if x.authorizeAdmin() != nil {
		return errorf(kindOf(err), nil, "a connector was not flushed: try again, or ask an administrator to run the statement")
	}
	return err
}
