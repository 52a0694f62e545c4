package sql

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// queriesAbove returns the queries that write a plan's sources, those that write their sources, and so on.
func (d *definitions) queriesAbove(p *plan.Plan) (above []*storedQuery) {
	for sources := p.Sources(); len(sources) > 0; sources = sources[1:] {
		for _, q := range d.writersOf(sources[0].Topic) {
			if !slices.Contains(above, q) {
				above, sources = append(above, q), append(sources, q.spec.Plan.Sources()...)
			}
		}
	}
	return above
}

// mention names a query in a warning, if sees accepts it.
func mention(q *storedQuery, sees func(*storedQuery) bool) string {
	if sees(q) {
		return "the query " + q.Name
	}
	return "a query of another user"
}

// Hold says that a query has read rows whose results are overdue, and that a query above it delays its own, or
// that a join waits for a connector. That is normal during a backfill, and a fault only if it lasts with the same Watermark.
type Hold struct {
	// Watermark is the query's, in ms since 1970. It is negative if there is none yet. For a connector it is the
	// number of its latest flush.
	Watermark int64
	// Reason names the queries above or the connector.
	Reason string
}

// holdOf returns Query.Hold. It names only the queries that sees accepts.
func (d *definitions) holdOf(q *storedQuery, status *job.Status, sees func(*storedQuery) bool) *Hold {
	p := q.spec.Plan
	if p == nil || !exec.Delays(p) {
		return nil
	}
	watermark, newest := int64(math.MaxInt64), int64(-1)
	for i := range status.Tasks {
		switch t, stage := &status.Tasks[i], p.Stages[task.IDOf(&status.Job.Tasks[i]).Stage]; {
		case t.Err != nil:
			return nil
		case stage.Source != nil && !stage.Source.Table:
			mark := exec.ReadWriterMark(t.Position)
			newest = max(newest, mark.Highest())
		case exec.StageDelays(stage):
			watermark = min(watermark, exec.Watermark(t.Position))
		}
	}
	var names []string
	expected := exec.AddDelay(max(watermark, 0), p)
	for _, writer := range d.queriesAbove(p) {
		if exec.Delays(writer.spec.Plan) {
			names, expected = append(names, mention(writer, sees)), exec.AddDelay(expected, writer.spec.Plan)
		}
	}
	if names == nil || newest <= expected {
		return nil
	}
	return &Hold{
		watermark,
		"its results wait for " + strings.Join(slices.Compact(names), " or ") + ", whose time stands still while it is paused " +
			"or gets no rows: RESUME that query, create it WITH (IDLE_TIMEOUT='10 SECONDS'), or give it a stream of its own",
	}
}

// lagWarnings returns a warning for each running query above a query over history that is far behind its input. It
// leaves out those whose status does not arrive in time.
func (c *caller) lagWarnings(ctx context.Context, d *definitions, p *plan.Plan) (warnings []string) {
	if p.Mode != plan.History {
		return nil
	}
	running := slices.DeleteFunc(d.queriesAbove(p), func(q *storedQuery) bool { return q.State != jobstate.Running })
	if len(running) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.engine.opts.Clock.AfterFunc(lossTimeout, cancel).Stop()
	answers := make(chan string, len(running))
	_ = awaitAll(ctx, running, func(q *storedQuery, done func(error)) { // the only error is the timeout
		name := mention(q, c.seesQuery)
		c.engine.opts.Jobs.Status(q.ID, func(s *job.Status, err error) {
			if err == nil && isFarBehind(s) {
				answers <- fmt.Sprintf("The result lacks the input that %s has yet to read. To wait for that, run FLUSH first.", name)
			}
			done(nil)
		})
	})
	for len(answers) > 0 {
		warnings = append(warnings, <-answers)
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// isFarBehind reports whether a query has more lag than a busy one normally has.
func isFarBehind(s *job.Status) bool {
	var lag, read int64
	for i := range s.Tasks {
		lag, read = lag+max(s.Tasks[i].Lag, 0), read+task.CountersOf(&s.Tasks[i])[exec.RecordsIn]
	}
	return lag >= minWriterLag && lag*100 >= read*minWriterLagPercent
}
