package ops

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// queryWatch remembers since when each lagging query has been at its position. A query that is
// far behind but moves, as in a backfill, is not stuck. The same goes for the watermark of a query with a sql.Hold.
type queryWatch struct {
	mu   sync.Mutex
	seen map[queryPosition]time.Time
}

type queryPosition struct {
	tenant, id string
	offsets    int64 // the sum over the source partitions
	held       bool
	watermark  int64
}

// checkQueries warns of persistent queries that have failed, are stuck, or may have wrong results.
func checkQueries(ctx context.Context, c *checkup) report {
	return c.meter.queries.check(c.node.SQL().PersistentQueries(ctx), time.Now(), c.MaxLag)
}

// check counts a running query as stuck if it has had lag and the same position in checks that
// are at least patience apart, and as held back if it has had a sql.Hold with the same watermark.
func (w *queryWatch) check(queries []sql.TenantQuery, now time.Time, patience time.Duration) report {
	w.mu.Lock()
	defer w.mu.Unlock()
	var found []finding
	var late []string
	seen, running := map[queryPosition]time.Time{}, 0
	stays := func(at queryPosition) (time.Duration, bool) {
		since, known := w.seen[at]
		if !known {
			since = now
		}
		seen[at] = since
		return now.Sub(since).Round(time.Second), known && now.Sub(since) >= patience
	}
	for _, q := range queries {
		name := q.ID
		if q.Tenant != "" {
			name += " in " + route.TenantName(q.Tenant)
		}
		if q.Warning != "" {
			f := finding{harm: lagging, text: name + ": " + q.Warning}
			if q.Lost {
				f.harm = loss
			}
			found = append(found, f)
		}
		if q.LateRows > 0 && len(late) < maxFindings {
			late = append(late, fmt.Sprintf("; late rows of %s: %d", name, q.LateRows))
		}
		if q.Hold != nil && q.State == sql.Running {
			if d, long := stays(queryPosition{tenant: q.Tenant, id: q.ID, held: true, watermark: q.Hold.Watermark}); long {
				found = append(found, finding{harm: stoppedFlow, text: fmt.Sprintf("%s has been held back for %s: %s", name, d, q.Hold.Reason)})
			}
		}
		switch {
		case q.State == sql.Failed:
			found = append(found, finding{harm: stoppedFlow, text: name + " has failed: " + q.Failure})
		case q.State == sql.Paused:
		case q.Status == nil || q.Status.Unknown > 0:
			found = append(found, finding{harm: stoppedFlow, text: name + " has tasks whose shards do not answer"})
		case q.Status.Suspended != "":
			found = append(found, finding{harm: stoppedFlow, text: name + ": " + q.Status.Suspended})
			running++
		case q.Status.Lag > 0:
			at := queryPosition{tenant: q.Tenant, id: q.ID}
			for _, p := range q.Status.Partitions {
				at.offsets += int64(p.Next)
			}
			if d, long := stays(at); long {
				found = append(found, finding{harm: stoppedFlow, text: fmt.Sprintf("%s has been stuck for %s with a lag of %d", name, d, q.Status.Lag)})
			}
			fallthrough
		default:
			running++
		}
	}
	w.seen = seen
	r := reportFindings(found, fmt.Sprintf("%d running, %d paused", running, len(queries)-running)+strings.Join(late, ""))
	if r.status != ok {
		r.message += "; see SHOW QUERIES EXTENDED"
	}
	return r
}
