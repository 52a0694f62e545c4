package plan

import "slices"

// A stage takes its senders' rows as they come, so after a pause it may read one partition far ahead of
// another. Most final results do not depend on that. Two things do: the past rows of a table, which another
// query's join looks up, and the aggregates that choose a value by the order of rows. Those need it even if they
// group by the records' key, because a key moves when its topic gets more partitions.

// setTimeOrder sets Stage.InTimeOrder where results depend on it, and reports whether it did.
func (p *Plan) setTimeOrder() (found bool) {
	for _, s := range slices.Backward(p.Stages) {
		if !s.InTimeOrder && !s.HasOffsetAggregate() && !(p.WritesPastRows() && s.CombinesRows()) {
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

// LooksUpPast reports whether a stage joins a stream with the rows that a table had at the times of the stream's records.
func (p *Plan) LooksUpPast(s *Stage) bool {
	return s.Join != nil && s.Join.Kind == StreamTable && !s.Join.Current && !p.Settings.TableFirst
}

// LookedUpSources returns the sources of the tables whose past rows the query joins with a stream.
func (p *Plan) LookedUpSources() (sources []*Source) {
	for _, stage := range p.Stages {
		if p.LooksUpPast(stage) {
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
