package sql

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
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
		if !table.Settings.EveryChange {
			warn("The query that writes %s merges the changes of a key until a persistent query joins it, and takes its input as it comes, so "+
				"the join can miss the row that the table had at a record's time. To keep every change, create the table after "+
				"SET 'cache.max.bytes.buffering'='0'.", table.Sink.Relation)
		}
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
		return q.spec.Plan != nil && slices.ContainsFunc(d.joinedTables(q.spec.Plan), func(w *storedQuery) bool { return w.spec.Plan.Sink.Topic == topic })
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
