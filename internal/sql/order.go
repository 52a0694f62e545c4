package sql

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// orderWarnings returns the warnings for a new query whose results depend on the order in which other queries write.
func (d *definitions) orderWarnings(p *plan.Plan) (warnings []string) {
	warn := func(format, relation string) {
		if w := fmt.Sprintf(format, syntax.FormatName(relation)); !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	for _, q := range d.joinedTables(p) {
		table := q.spec.Plan
		if d.combinesOutOfOrder(table) {
			warn("The query that writes %s does not get its rows in time order after a pause or in a backfill, so the join can find "+
				"a wrong row for a record's time. To avoid this, join a subquery with that query's SELECT instead of its table.", table.Sink.Relation)
		}
		if table.Settings.EveryChange && slices.ContainsFunc(table.Stages, updatesWindows) {
			warn("The query that writes %s does not update its windows in time order, so the join can find a wrong row for a record's time. "+
				"To join the current rows instead, SET 'polylog.join.table.first'='true'.", table.Sink.Relation)
		}
	}
	for i, stage := range p.Stages {
		if !stage.HasOffsetAggregate() {
			continue
		}
		for _, s := range p.SourcesOf(i) {
			if d.isInterleaved(s) {
				warn("Several tasks write each partition of %s, so after a pause or in a backfill its offsets are not in time order, and "+
					"LATEST_BY_OFFSET and EARLIEST_BY_OFFSET can give a value from in between. To avoid this, group the records before they are "+
					"repartitioned or merged.", s.Relation)
			}
		}
	}
	return warnings
}

// keepChanges is the advice for a table whose past rows a stream needs.
const keepChanges = "create the table again after SET 'cache.max.bytes.buffering'='0'"

// mergeWarnings names the tables whose queries have merged changes in a period for which a new query looks up their rows.
// A persistent query stops the merging, and reports the look-ups that this cannot foresee. A push query does neither.
func (c *caller) mergeWarnings(ctx context.Context, d *definitions, p *plan.Plan) (warnings []string) {
	writers := d.joinedTables(p)
	if len(writers) == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer c.engine.opts.Clock.AfterFunc(statusTimeout, cancel).Stop()
	type answer struct {
		table  string
		merged exec.Period
	}
	answers := make(chan answer, len(writers))
	_ = awaitAll(ctx, writers, func(q *storedQuery, done func(error)) { // the only error is the timeout
		c.engine.opts.Jobs.Status(q.ID, func(s *job.Status, err error) {
			if err == nil {
				answers <- answer{q.spec.Plan.Sink.Relation, task.MergedOf(s)}
			}
			done(nil)
		})
	})
	text := func(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }
	for len(answers) > 0 {
		if a := <-answers; !a.merged.Empty() && (p.Mode == plan.Push || c.readsBefore(p, a.merged.Until)) {
			warnings = append(warnings, fmt.Sprintf("The query that writes %s has merged changes from %s to %s, so the join can find a wrong row "+
				"for a record of that time. To avoid this, join a subquery with that query's SELECT, or %s.",
				syntax.FormatName(a.table), text(a.merged.From), text(a.merged.Until), keepChanges))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// joinedTables returns the queries that write the tables whose past rows a plan looks up, and the tables that those are derived from.
func (d *definitions) joinedTables(p *plan.Plan) (writers []*storedQuery) {
	for sources := p.LookedUpSources(); len(sources) > 0; sources = sources[1:] {
		for _, q := range d.writersOf(sources[0].Topic) {
			if q.spec.Plan.Sink.Table && !slices.Contains(writers, q) {
				writers, sources = append(writers, q), append(sources, q.spec.Plan.Sources()...)
			}
		}
	}
	return writers
}

// isLookedUp reports whether a persistent query joins a stream with the past rows of a table's topic.
func (d *definitions) isLookedUp(topic string) bool {
	return slices.ContainsFunc(d.queries, func(q *storedQuery) bool {
		return q.spec.Plan != nil &&
			slices.ContainsFunc(d.joinedTables(q.spec.Plan), func(w *storedQuery) bool { return w.spec.Plan.Sink.Topic == topic })
	})
}

// combinesOutOfOrder reports whether a table's query groups, ranks or joins rows out of time order, in a way that
// writing every change does not cure.
func (d *definitions) combinesOutOfOrder(p *plan.Plan) bool {
	return slices.ContainsFunc(p.Stages, func(s *plan.Stage) bool {
		return s.CombinesRows() && (!s.InTimeOrder && p.Settings.EveryChange || slices.ContainsFunc(p.Sources(), d.isInterleaved))
	})
}

// updatesWindows reports whether a stage emits windows before they close.
func updatesWindows(s *plan.Stage) bool { return s.Window() != nil && !s.Steps[0].Aggregate.Final }

// isInterleaved reports whether the partitions of a stream mix the rows of tasks that run independently.
func (d *definitions) isInterleaved(source *plan.Source) bool {
	unites := func(s *plan.Stage) bool { return s.Join == nil && len(s.Inputs) > 1 }
	var visited []*storedQuery
	for sources := []*plan.Source{source}; len(sources) > 0; sources = sources[1:] {
		writers := d.writersOf(sources[0].Topic)
		if sources[0].Table || len(writers) == 0 || slices.Contains(visited, writers[0]) {
			continue
		}
		p := writers[0].spec.Plan
		if len(writers) > 1 || p.Sink.Repartitioned && len(writers[0].Tasks) > 1 || slices.ContainsFunc(p.Stages, unites) {
			return true
		}
		visited, sources = append(visited, writers[0]), append(sources, p.Sources()...)
	}
	return false
}
