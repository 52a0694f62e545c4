package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// lossWarning returns a Query.Warning if the query has more losses than a user has accepted, or else "".
func (q *storedQuery) lossWarning(d *definitions, total task.Losses) string {
	var causes []string
	if n := total.Unwritable - q.spec.Accepted.Unwritable; n > 0 {
		causes = append(causes, fmt.Sprintf("results are missing, because they could not be written (unwritable %d)", n))
	}
	if n := total.Miscomputed - q.spec.Accepted.Miscomputed; n > 0 {
		causes = append(causes, fmt.Sprintf("results are wrong or NULL, because an aggregate or an integer has overflowed (miscomputed %d)", n))
	}
	var fixes []string
	if causes != nil {
		fixes = append(fixes, "correct the cause that the processing log shows")
	}
	late, read := total.Late-q.spec.Accepted.Late, total.Read-q.spec.Accepted.Read
	if late >= minLateRows && late*100 >= read*minLatePercent || total.LateInBursts-q.spec.Accepted.LateInBursts >= minBurstRows {
		causes = append(causes, fmt.Sprintf("results are missing or wrong, because %d rows were late for a window or a join (%d records read)", late, read))
		fixes = append(fixes, "finish loading old records, or raise GRACE PERIOD or polylog.idle.ms,")
	}
	if n := total.Unordered - q.spec.Accepted.Unordered; n > 0 && d.isLookedUp(q.spec.Plan.Sink.Topic) {
		causes = append(causes, fmt.Sprintf("past rows can be wrong for the streams that are joined with them, because at least %d rows came after "+
			"later rows of their key", n))
		fixes = append(fixes, "join a subquery instead of the table, or finish loading old records")
	}
	if n := total.Overtaken - q.spec.Accepted.Overtaken; n > 0 {
		causes = append(causes, fmt.Sprintf("results can be wrong, because at least %d rows of its subquery came after later rows of the stream "+
			"were joined", n))
		fixes = append(fixes, "produce the records of one join key in time order and to one partition, or finish loading old records")
	}
	if causes == nil {
		return ""
	}
	return strings.Join(causes, ", and ") + ": " + strings.Join(fixes, ", ") + " and " + q.remedy()
}

// remedy ends a warning about a query's results.
func (q *storedQuery) remedy() string {
	return "create the query anew" + q.spec.Plan.DropHint() + ", or accept its results with RESUME " + syntax.FormatName(q.Name) + " while it runs"
}

// lossCache holds the lossWarning of a query's latest status, so that a SELECT need not ask the query's
// shards. It is safe for concurrent use.
type lossCache struct {
	mu      sync.Mutex
	seen    task.Losses
	warning string
	// refreshAt is the monotonic time from which a SELECT asks for a new status.
	refreshAt time.Duration
}

// noteLosses updates the cache from a status, which may be incomplete or overtaken.
func (q *storedQuery) noteLosses(d *definitions, s *job.Status) {
	now, _ := task.LossesOf(q.spec.Plan, s)
	c := &q.losses
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = task.Losses{
		Unwritable: max(c.seen.Unwritable, now.Unwritable), Miscomputed: max(c.seen.Miscomputed, now.Miscomputed),
		Late: max(c.seen.Late, now.Late), Read: max(c.seen.Read, now.Read),
		LateInBursts: max(c.seen.LateInBursts, now.LateInBursts), Unordered: max(c.seen.Unordered, now.Unordered),
		Overtaken: max(c.seen.Overtaken, now.Overtaken),
	}
	c.warning = q.lossWarning(d, c.seen)
}

func (c *lossCache) latestWarning() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.warning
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

// refreshLosses renews the outdated caches of the queries that write a SELECT's sources, and returns all
// those queries. A look-up by key does not wait for the answers.
func (e *Engine) refreshLosses(ctx context.Context, d *definitions, p *plan.Plan) (writers []*storedQuery) {
	var outdated []*storedQuery
	byKey := false
	for _, source := range p.Sources() {
		byKey = byKey || source.Lookup != nil && source.Lookup.Keys != nil
		for _, q := range d.writersOf(source.Topic) {
			if !slices.Contains(writers, q) {
				writers = append(writers, q)
			}
			if q.losses.claimRefresh(e.opts.Clock.Mono()) {
				outdated = append(outdated, q)
			}
		}
	}
	if outdated == nil {
		return writers
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if byKey {
		cancel()
	} else {
		defer e.opts.Clock.AfterFunc(lossTimeout, cancel).Stop()
	}
	_ = awaitAll(ctx, outdated, func(q *storedQuery, done func(error)) { // a late answer serves the next SELECT
		e.opts.Jobs.Status(q.ID, func(s *job.Status, err error) {
			if err == nil {
				q.noteLosses(d, s)
			}
			done(nil)
		})
	})
	return writers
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
