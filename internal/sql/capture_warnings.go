package sql

import (
	"context"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Users expect a captured table, and the tables below it, to equal the database. These warnings say when they do not.

// followingCaptures returns those of the queries that fill a captured table, or that its rows reach through the others.
func followingCaptures(queries []*storedQuery) (following []*storedQuery) {
	for _, q := range queries {
		if q.spec.Feed != nil {
			following = append(following, q)
		}
	}
	for i := 0; i < len(following); i++ {
		for _, q := range queries {
			if following[i].spec.Plan.Feeds(q.spec.Plan) && !slices.Contains(following, q) {
				following = append(following, q)
			}
		}
	}
	return following
}

// stoppedBecause returns why a query does not run, with the way forward, or "". It never advises
// TERMINATE, which would end a capture.
func (e *Engine) stoppedBecause(q *storedQuery) string {
	switch q.State {
	case jobstate.Paused:
		return "the query " + q.Name + " is paused: RESUME it"
	case jobstate.Failed:
		return "the query " + q.Name + " has failed: " + e.describeQuery(q).Failure
	default:
		return ""
	}
}

// staleWarnings returns a warning for each query that keeps a database's changes from the sources of a plan.
func (c *caller) staleWarnings(ctx context.Context, d *definitions, p *plan.Plan) (warnings []string) {
	following := followingCaptures(d.queriesAbove(p))
	asksSource := len(following) > 0 && !looksUpKeys(p) && c.engine.opts.Captures != nil
	if asksSource {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer c.engine.opts.Clock.AfterFunc(lossTimeout, cancel).Stop()
	}
	for _, q := range following {
		cause := c.engine.stoppedBecause(q)
		if cause == "" && q.spec.Feed != nil && asksSource {
			cause = c.engine.opts.Captures.FeedStatus(ctx, q.Tenant, q.spec.Feed).Obstacle
		}
		if cause == "" {
			continue
		}
		if !c.seesQuery(q) {
			cause = "a query of another user does not follow its source"
		}
		warnings = append(warnings, "The rows may be out of date, because "+cause+".")
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// nullGroupWarnings returns a warning for each of the queries whose GROUP BY leaves out rows, as of its latest status.
func (c *caller) nullGroupWarnings(queries []*storedQuery) (warnings []string) {
	for _, q := range queries {
		switch rows := q.losses.ungrouped.Load(); {
		case rows <= 0:
		case c.seesQuery(q):
			warnings = append(warnings, fmt.Sprintf("The query of %s leaves out %d of its input rows, because a value of its GROUP BY is NULL. To include "+
				"them, replace the query, group by COALESCE(column, default), and select that AS the column's name.", syntax.FormatName(q.spec.Plan.Sink.Relation), rows))
		default:
			warnings = append(warnings, "A query of another user leaves out rows, because a value of its GROUP BY is NULL.")
		}
	}
	return slices.Compact(warnings)
}
