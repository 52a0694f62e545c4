package sql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// writersOf returns the queries whose sink is a topic.
func (d *definitions) writersOf(topic string) (writers []*storedQuery) {
	for _, q := range d.queries {
		if q.spec.Plan != nil && q.spec.Plan.Sink.Topic == topic {
			writers = append(writers, q)
		}
	}
	return writers
}

// sourceTopics returns the topic that each stage of a plan reads, or 0.
func (c *caller) sourceTopics(p *plan.Plan) []record.TopicID {
	ids := make([]record.TopicID, len(p.Stages))
	for i, stage := range p.Stages {
		if stage.Source == nil {
			continue
		}
		if t := c.engine.broker.Metadata.TopicOf(c.tenant, stage.Source.Topic); t != nil {
			ids[i] = t.ID
		}
	}
	return ids
}

// followWriters returns local.Options.Chain.
func (r *running) followWriters(p *plan.Plan) local.Chain {
	if !exec.UsesTime(p) {
		return nil
	}
	r.chain = r.engine.opts.Tasks.NewChain(r.tenant, p, r.sourceTopics(p), r.wake)
	return r.chain
}

// waitsForTime reports whether a plan, which may be nil, has results that wait for the writers of its sources.
func waitsForTime(p *plan.Plan) bool {
	return p != nil && (p.Mode == plan.Persistent || p.Mode == plan.Push) && exec.UsesTime(p)
}

// askHeldWarning passes done a Query.Warning if stopped writers hold a query back, or else "". It names only
// the writers that sees accepts. done is called as by job.Asker.Ask.
func (e *Engine) askHeldWarning(d *definitions, p *plan.Plan, sources []record.TopicID, sees func(*storedQuery) bool, done func(string)) {
	if !waitsForTime(p) && (p == nil || p.Mode != plan.History) {
		done("")
		return
	}
	e.opts.Tasks.HeldBy(sources, func(writers []*job.Job) {
		var names []string
		for _, j := range writers {
			state := "paused"
			if j.State == jobstate.Failed {
				state = "failed"
			}
			if q := d.query(j.Name); q != nil && sees(q) {
				names = append(names, "the "+state+" query "+j.Name)
			} else {
				names = append(names, "a "+state+" query of another user")
			}
		}
		switch stopped := strings.Join(slices.Compact(names), " and "); {
		case stopped == "":
			done("")
		case p.Mode == plan.History:
			done("its results lack the unread input of " + stopped + ": RESUME that query, run FLUSH, and try again")
		default:
			done("its windows, joins and ordered aggregates wait for the unread input of " + stopped + ": RESUME or TERMINATE that query")
		}
	})
}

// heldWarning waits for askHeldWarning, but no longer than for a status.
func (c *caller) heldWarning(ctx context.Context, p *plan.Plan) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.engine.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	warning, _ := broker.AwaitValueContext(ctx, func(done func(string, error)) { // it is "" after the timeout
		c.engine.askHeldWarning(c.engine.definitions(c.tenant), p, c.sourceTopics(p), c.seesQuery, func(w string) { done(w, nil) })
	})
	return warning
}

// chainWarnings returns the warnings for a new query that reads what other queries write.
func (c *caller) chainWarnings(ctx context.Context, d *definitions, p *plan.Plan) (warnings []string) {
	warnings = append(d.orderWarnings(p), c.mergeWarnings(ctx, d, p)...)
	if !exec.UsesTime(p) && p.Mode != plan.History {
		return append(warnings, c.staleWarnings(ctx, d, p)...)
	}
	if w := c.heldWarning(ctx, p); w != "" {
		warnings = append(warnings, "The query runs, but "+w+".")
	}
	if w := c.sourceObstacle(ctx, p); w != "" {
		warnings = append(warnings, "The query runs, but "+w+".")
	} else {
		warnings = append(warnings, c.staleWarnings(ctx, d, p)...)
	}
	return slices.Compact(slices.Concat(warnings, c.delayWarnings(d, p), c.lagWarnings(ctx, d, p)))
}

// delayWarnings names the queries above a new one that are never idle, where that holds back the rows of other
// writers or sources, or defeats the new query's IDLE_TIMEOUT.
func (c *caller) delayWarnings(d *definitions, p *plan.Plan) (warnings []string) {
	if !waitsForTime(p) || !exec.Delays(p) {
		return nil
	}
	merged := func(s *plan.Source) bool { return len(d.writersOf(s.Topic)) > 1 }
	matters := exec.HasIdleTimeout(p) || len(p.Sources()) > 1 || slices.ContainsFunc(p.Sources(), merged)
	for _, q := range d.queriesAbove(p) {
		above := q.spec.Plan
		matters = matters || slices.ContainsFunc(above.Sources(), merged)
		if exec.Delays(above) && !exec.HasIdleTimeout(above) {
			warnings = append(warnings, "The query's results wait for as long as "+mention(q, c.seesQuery)+" gets no input, because that query has "+
				"EMIT FINAL or an outer join with a grace period. To avoid this, create that query WITH (IDLE_TIMEOUT='10 SECONDS').")
		}
	}
	if !matters {
		return nil
	}
	return warnings
}

// newWriterWarnings returns a warning if the results of a new query reach windows or joins that already run.
func newWriterWarnings(d *definitions, p *plan.Plan) []string {
	for reached, i := []*plan.Plan{p}, 0; i < len(reached); i++ {
		for _, q := range d.queries {
			switch reader := q.spec.Plan; {
			case reader == nil || !reached[i].Feeds(reader) || slices.Contains(reached, reader):
			case exec.UsesTime(reader):
				return []string{fmt.Sprintf("Queries with windows or joins already depend on %s, and their time never goes back, so this query's "+
					"older rows may be late for them. To include those rows, create these queries anew.", syntax.FormatName(p.Sink.Relation))}
			default:
				reached = append(reached, reader)
			}
		}
	}
	return nil
}
