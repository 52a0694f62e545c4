package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// lossWarning returns a Query.Warning if the query has more losses than a user has accepted, or else "".
func (q *storedQuery) lossWarning(d *definitions, total task.Losses) string {
	var causes, fixes []string
	report := func(n int64, cause, fix string) {
		if n <= 0 {
			return
		}
		causes = append(causes, fmt.Sprintf(cause, n))
		if !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}
	const (
		seeLog     = "correct the cause that the processing log shows"
		tableFirst = "set polylog.join.table.first to join the current rows"
	)
	accepted := &q.spec.Accepted
	report(total.Unwritable-accepted.Unwritable, "results are missing, because they could not be written (unwritable %d)", seeLog)
	report(total.Miscomputed-accepted.Miscomputed, "results are wrong or NULL, because an aggregate or an integer has overflowed (miscomputed %d)", seeLog)
	report(total.Failed-accepted.Failed, "results can be wrong, because %d computations have failed and count as NULL, where PostgreSQL would stop",
		seeLog)
	report(total.Removed-accepted.Removed, "results are missing, because records were deleted before the query read them (removed %d)",
		"raise the source's retention")
	if fix := q.lateFix(total); fix != "" {
		report(total.Late-accepted.Late, "results are missing or wrong, because %d rows were late for a window or a join"+
			fmt.Sprintf(" (%d records read)", total.Read-accepted.Read), fix)
	}
	if n := total.Unordered - accepted.Unordered; n > 0 && d.isLookedUp(q.spec.Plan.Sink.Topic) {
		report(n, "past rows can be wrong for the streams that are joined with them, because rows came after later rows of their key (%d times)",
			"join a subquery instead of the table, or finish loading old records")
	}
	report(total.Overtaken-accepted.Overtaken, "results can be wrong, because at least %d rows of its subquery came after later rows of the stream were joined",
		"produce the records of one join key in time order and to one partition, or finish loading old records")
	report(total.MissedPast-accepted.MissedPast, "results can be wrong, because records were too far out of time order for its join to know the "+
		"table's past rows (%d times)", "produce the records in time order, or "+tableFirst)
	report(total.Compacted-accepted.Compacted, "results can be missing or wrong, because compaction may have removed the table's rows for %d "+
		"records of the stream", "raise min.compaction.lag.ms of the table's topic, or "+tableFirst)
	report(total.Merged-accepted.Merged, "results can be wrong, because %d records of the stream are from a time for which the query of "+
		"the joined table has merged changes", "join a subquery with that query's SELECT, or "+keepChanges)
	report(total.Placeholders-accepted.Placeholders, "results can be missing or wrong, because %d records of a table have the placeholder of a large "+
		"value that an UPDATE has left unchanged", "give the table in PostgreSQL REPLICA IDENTITY FULL, take a snapshot of it")
	if causes == nil {
		return ""
	}
	return strings.Join(causes, ", and ") + ": " + strings.Join(fixes, ", ") + ", and " + q.remedy()
}

// lateFix returns what to do about a query's late rows, or "" if they are the stragglers that its GRACE PERIOD is
// meant to drop.
func (q *storedQuery) lateFix(total task.Losses) string {
	accepted := &q.spec.Accepted
	late, read := total.Late-accepted.Late, total.Read-accepted.Read
	switch {
	case total.LateAhead > accepted.LateAhead:
		return "correct the clock that dated an earlier record in the future"
	case late >= minLateRows && late*100 >= read*minLatePercent || total.LateInBursts-accepted.LateInBursts >= minBurstRows:
		return "finish loading old records, or raise GRACE PERIOD or polylog.idle.ms"
	case q.lacksGrace:
		return "say with GRACE PERIOD how late a row may be"
	}
	return ""
}

// namesGrace reports whether a statement has a GRACE PERIOD. Its plan does not tell one from the default.
func namesGrace(statement string) bool {
	switch tree, _ := syntax.Parse(statement); s := tree.(type) { // it was parsed before it was stored
	case *syntax.Create:
		return hasGrace(s.Query)
	case *syntax.InsertSelect:
		return hasGrace(s.Query)
	}
	return false
}

func hasGrace(q *syntax.Query) bool {
	return q != nil && (q.Window != nil && q.Window.Grace != nil || hasGrace(q.From.Query) || slices.ContainsFunc(q.Union, hasGrace) ||
		slices.ContainsFunc(q.Joins, func(j syntax.Join) bool { return j.Within != nil && j.Within.Grace != nil || hasGrace(j.Source.Query) }))
}

// remedy ends a warning about a query's results.
func (q *storedQuery) remedy() string {
	redo := "create the query anew" + q.spec.Plan.DropHint()
	if q.spec.Plan.CanRebuild() || q.spec.Feed != nil {
		redo = "run REFRESH " + syntax.FormatName(q.spec.Plan.Sink.Relation)
	}
	return redo + ", or accept its results with RESUME " + syntax.FormatName(q.Name) + " while it runs"
}

// lossCache holds the lossWarning of a query's latest status, so that a SELECT need not ask the query's
// shards. It is safe for concurrent use.
type lossCache struct {
	mu      sync.Mutex
	seen    task.Losses
	warning string
	// refreshAt is the monotonic time from which a SELECT asks for a new status.
	refreshAt time.Duration
	// ungrouped is the latest result of task.UngroupedRows.
	ungrouped atomic.Int64
}

// noteLosses updates the cache from a status, which may be incomplete or overtaken.
func (q *storedQuery) noteLosses(d *definitions, s *job.Status) {
	now, _ := task.LossesOf(q.spec.Plan, s)
	c := &q.losses
	if rows, known := task.UngroupedRows(q.spec.Plan, s); known {
		c.ungrouped.Store(rows)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = c.seen.Max(now)
	c.warning = q.lossWarning(d, c.seen)
}

func (c *lossCache) latestWarning() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.warning
}

// hasOwnLosses reports whether the latest warning has a cause besides those of Query.IncompleteTable.
func (q *storedQuery) hasOwnLosses(d *definitions) bool {
	q.losses.mu.Lock()
	defer q.losses.mu.Unlock()
	own := q.losses.seen
	own.Merged, own.Placeholders = 0, 0
	return q.lossWarning(d, own) != ""
}

// lateRows returns Query.LateRows, as of the latest status.
func (q *storedQuery) lateRows() int64 {
	q.losses.mu.Lock()
	defer q.losses.mu.Unlock()
	seen, accepted := &q.losses.seen, &q.spec.Accepted
	return max(seen.Late-accepted.Late, 0) + max(seen.SlightlyUnordered-accepted.SlightlyUnordered, 0)
}

// undecodable returns Query.Undecodable, as of the latest status.
func (q *storedQuery) undecodable() int64 {
	q.losses.mu.Lock()
	defer q.losses.mu.Unlock()
	return max(q.losses.seen.Undecodable-q.spec.Accepted.Undecodable, 0)
}

// claimRefresh reports whether the caller should ask for a new status.
func (c *lossCache) claimRefresh(now time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now < c.refreshAt {
		return false
	}
	c.refreshAt = now + lossInterval
	return true
}

// looksUpKeys reports whether a query reads rows by their keys. Such a query never waits for a warning.
func looksUpKeys(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Sources(), func(s *plan.Source) bool { return s.Lookup != nil && s.Lookup.Keys != nil })
}

// refreshLosses renews the outdated caches of the queries that write a SELECT's sources, and returns all
// those queries. It also renews those of the queries that lead there from captured tables.
func (e *Engine) refreshLosses(ctx context.Context, d *definitions, p *plan.Plan) (writers []*storedQuery) {
	for _, source := range p.Sources() {
		for _, q := range d.writersOf(source.Topic) {
			if !slices.Contains(writers, q) {
				writers = append(writers, q)
			}
		}
	}
	outdated := slices.DeleteFunc(slices.Concat(writers, followingCaptures(d.queriesAbove(p))), func(q *storedQuery) bool {
		return !q.losses.claimRefresh(e.opts.Clock.Mono())
	})
	if len(outdated) == 0 {
		return writers
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if looksUpKeys(p) {
		cancel()
	} else {
		defer e.opts.Clock.AfterFunc(lossTimeout, cancel).Stop()
	}
	e.askLosses(ctx, d, outdated)
	return writers
}

// askLosses renews the caches of queries, and waits for that until the context ends.
func (e *Engine) askLosses(ctx context.Context, d *definitions, queries []*storedQuery) {
	_ = awaitAll(ctx, queries, func(q *storedQuery, done func(error)) { // a late answer serves the next SELECT
		e.opts.Jobs.Status(q.ID, func(s *job.Status, err error) {
			if err == nil {
				q.noteLosses(d, s)
			}
			done(nil)
		})
	})
}

// lossWarnings returns a SELECT's warnings about the queries that write its sources. It does not block.
func (c *caller) lossWarnings(writers []*storedQuery) (warnings []string) {
	for _, q := range writers {
		switch w := q.losses.latestWarning(); {
		case w == "":
		case c.seesQuery(q):
			warnings = append(warnings, fmt.Sprintf("The query %s writes %s, and its %s.", q.Name, syntax.FormatName(q.spec.Plan.Sink.Relation), w))
		default:
			warnings = append(warnings, fmt.Sprintf("A query of another user writes the topic %s, and some of its results are missing or wrong.",
				syntax.QuoteString(q.spec.Plan.Sink.Topic)))
		}
	}
	return warnings
}
