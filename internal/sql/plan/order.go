package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
)

// A stage takes its senders' rows as they come, so after a pause it may read one partition far ahead of
// another. Most final results do not depend on that. Two things do: the past rows of a table, which another
// query's join looks up, and the aggregates that choose a value by the order of rows.

// setTimeOrder sets Stage.InTimeOrder where results depend on it, and reports whether it did.
func (p *Plan) setTimeOrder() (found bool) {
	for _, s := range slices.Backward(p.Stages) {
		byOffset := s.HasOffsetAggregate() && !p.Stages[s.Inputs[0]].sendsByRecordKey()
		if !s.InTimeOrder && !byOffset && !(p.WritesPastRows() && s.CombinesRows()) {
			continue
		}
		s.InTimeOrder, found = true, true
		for _, i := range s.Inputs {
			p.Stages[i].InTimeOrder = p.Stages[i].Source == nil
		}
	}
	return found
}

// WritesPastRows reports whether a query writes every change of a table without windows, so that a stream can be
// joined with the row of each record's time.
func (p *Plan) WritesPastRows() bool {
	return p.Sink != nil && p.Sink.Table && p.Sink.KeyFormat.Window == "" && p.Settings.EveryChange
}

// LookedUpSources returns the sources of the tables whose past rows the query joins with a stream.
func (p *Plan) LookedUpSources() (sources []*Source) {
	for _, stage := range p.Stages {
		if stage.Join != nil && stage.Join.Kind == StreamTable && !p.Settings.TableFirst {
			sources = append(sources, p.SourcesOf(stage.Inputs[1])...)
		}
	}
	return sources
}

// CombinesRows reports whether a stage computes each row of a table without windows from several input rows.
func (s *Stage) CombinesRows() bool {
	if s.Join != nil {
		return s.Join.Kind.OfTables()
	}
	if len(s.Steps) == 0 {
		return false
	}
	first := s.Steps[0]
	return first.Aggregate != nil && first.Aggregate.Window == nil || first.Resolve != nil || first.Rank != nil && first.Rank.Order != nil
}

// HasOffsetAggregate reports whether a stage computes EARLIEST_BY_OFFSET or LATEST_BY_OFFSET.
func (s *Stage) HasOffsetAggregate() bool {
	return len(s.Steps) > 0 && s.Steps[0].Aggregate != nil && slices.ContainsFunc(s.Steps[0].Aggregate.Calls, func(c Call) bool {
		return c.Function == "EARLIEST_BY_OFFSET" || c.Function == "LATEST_BY_OFFSET"
	})
}

// sendsByRecordKey reports whether a stage reads a source, and the key of its exchange includes the records' whole
// key. Each group then comes from one partition, where offsets give the order.
func (s *Stage) sendsByRecordKey() bool {
	if s.Source == nil || len(s.Source.KeyColumns) == 0 {
		return false
	}
	found := make([]bool, len(s.Source.KeyColumns))
	for column := range s.Exchange.Keys {
		if r := s.originOf(column); r.Part == PartKey {
			found[r.Index] = true
		}
	}
	return !slices.Contains(found, false)
}

// originOf returns what a column of a source stage's output was read from, or the zero Read if it is computed.
func (s *Stage) originOf(column int) Read {
	for _, step := range slices.Backward(s.Steps) {
		if step.Project == nil {
			continue // other steps keep their input's columns in front
		}
		if exprs := step.Project.Exprs; column >= len(exprs) || exprs[column].Op != expr.OpColumn {
			return Read{}
		}
		column = step.Project.Exprs[column].Index
	}
	if column >= len(s.Source.Read) {
		return Read{}
	}
	return s.Source.Read[column]
}
