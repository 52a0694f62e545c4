package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// flush executes FLUSH. Without a name it flushes the tenant's running queries. A query that has failed
// or is blocked fails the statement, after the others are flushed.
//
// Queries that the principal may not describe are flushed too. No message names them, and they fail
// the statement only if the cluster is at fault.
func (x *execution) flush(ctx context.Context, tree *syntax.Flush) (Answer, error) {
	if x.engine.broker.Metadata.Backup().Paused {
		return nil, errorf(Invalid, nil, "no query runs, because the cluster was restored: 'polylog backup resume' ends the pause")
	}
	if tree.Name.Text != "" {
		return x.flushRelation(ctx, tree.Name)
	}
	var waiting []*storedQuery
	var failures []error
	for _, q := range x.engine.definitions(x.tenant).queries {
		switch {
		case q.State == jobstate.Running && q.spec.Plan != nil:
			waiting = append(waiting, q)
		case !x.seesQuery(q):
		case q.State == jobstate.Paused:
			x.warn("The query %s was not flushed, because it is paused.", q.Name)
		default:
			failure := x.describeQueries(ctx, []*storedQuery{q}, false)[0].Failure
			failures = append(failures, errorf(Invalid, nil, "the query %s was not flushed, because it has failed: %s", q.Name, failure))
		}
	}
	if _, err := x.flushInWaves(ctx, waiting, failures); err != nil {
		return nil, err
	}
	return &Command{ID: "flush/ALL/execute", Message: "The running queries have processed all earlier records.", Sequence: x.revision()}, nil
}

// flushInWaves flushes each query after those that it reads from, and returns those that are blocked. Its error has
// the given failures and those of the queries.
func (x *execution) flushInWaves(ctx context.Context, waiting []*storedQuery, failures []error) (blocked []*storedQuery, _ error) {
	for len(waiting) > 0 {
		var wave, later []*storedQuery
		for _, q := range waiting {
			if slices.ContainsFunc(waiting, func(upstream *storedQuery) bool { return upstream.spec.Plan.Feeds(q.spec.Plan) }) {
				later = append(later, q)
			} else {
				wave = append(wave, q)
			}
		}
		if len(wave) == 0 { // the planner refuses cycles
			wave, later = later, nil
		}
		failed, err := x.flushWave(ctx, wave, &blocked)
		if err != nil {
			return nil, err
		}
		waiting, failures = later, append(failures, failed...)
	}
	if first, ok := errors.AsType[*Error](errors.Join(failures...)); ok {
		return nil, errorf(first.Kind, nil, "%w", errors.Join(failures...))
	}
	return blocked, nil
}

// flushWave flushes queries at the same time, and returns their failures. It adds the queries that are blocked
// to blocked, and leaves out their readers. err is the context's.
func (x *execution) flushWave(ctx context.Context, wave []*storedQuery, blocked *[]*storedQuery) (failures []error, err error) {
	var cancels []func()
	defer func() {
		for _, cancel := range cancels {
			cancel()
		}
	}()
	outcomes := make([]chan error, len(wave))
	for i, q := range wave {
		if !slices.ContainsFunc(*blocked, func(writer *storedQuery) bool { return writer.spec.Plan.Feeds(q.spec.Plan) }) {
			outcomes[i] = make(chan error, 1)
			cancels = append(cancels, x.engine.opts.Jobs.Flush(q.ID, func(err error) { outcomes[i] <- err }))
		}
	}
	alarms := sync.OnceValue(func() string { return x.engine.peersAlarms(ctx) })
	for i, q := range wave {
		if outcomes[i] == nil {
			*blocked = append(*blocked, q)
			if x.seesQuery(q) {
				x.warn("The query %s was not flushed, because it waits for a query that was not flushed.", q.Name)
			}
			continue
		}
		outcome := x.awaitFlush(ctx, q, outcomes[i])
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		if errors.As(outcome, new(*job.BlockedError)) {
			*blocked = append(*blocked, q)
		}
		if failure := x.flushFailure(q, outcome, alarms); failure != nil {
			failures = append(failures, failure)
		}
	}
	return failures, nil
}

// awaitFlush returns the outcome of a query's flush, and warns if a stopped writer holds the query back. A query
// that takes its rows in time order cannot even consume its input then, so it is not waited for.
// A writer may stop at any time.
func (x *execution) awaitFlush(ctx context.Context, q *storedQuery, outcome <-chan error) error {
	for warned := false; ; {
		if x.engine.isRebuildHeld(ctx, q) {
			return errRebuildHeld
		}
		if held := x.heldWarning(ctx, q.spec.Plan); held != "" && !warned {
			warned = true
			if x.seesQuery(q) {
				x.warn("The query %s was not flushed completely, because %s.", q.Name, held)
			}
			if exec.WaitsForBarriers(q.spec.Plan) {
				return nil
			}
		}
		again := make(chan struct{})
		timer := x.engine.opts.Clock.AfterFunc(heldInterval, func() { close(again) })
		select {
		case err := <-outcome:
			timer.Stop()
			return err
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		case <-again:
		}
		if obstacle := x.sourceObstacle(ctx, q.spec.Plan); obstacle != "" {
			return errors.New(obstacle)
		}
	}
}

// flushFailure returns the *Error that the outcome of a query's flush causes, or nil. alarms describes those
// of the other nodes, which the job runtime notices only by their effects.
func (x *execution) flushFailure(q *storedQuery, outcome error, alarms func() string) error {
	if outcome == nil || errors.Is(outcome, jobstate.ErrUnknown) { // terminated meanwhile
		return nil
	}
	kind := kindOf(outcome)
	if blocked, ok := errors.AsType[*job.BlockedError](outcome); ok {
		kind = Unavailable
		if blocked.Full {
			kind = Overloaded
		} else if alarms() != "" {
			outcome = fmt.Errorf("%w; %s", outcome, alarms())
		}
	}
	switch {
	case x.seesQuery(q):
		return errorf(kind, nil, "the query %s was not flushed: %w", q.Name, outcome)
	case kind == Unavailable:
		return errorf(kind, nil, "a query of another user was not flushed, because a node or a shard is unavailable: try again later")
	}
	return nil
}
