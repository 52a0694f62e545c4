package plan

import (
	"reflect"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

const streamDropHint = " (DROP STREAM needs DELETE TOPIC, or the old results stay beside the new ones)"

// DropHint returns the text that follows any advice to create a query again. It is empty for a table that cannot be
// rebuilt, whose new query deletes the old rows, and for a nil plan.
func (p *Plan) DropHint() string {
	if p.CanRebuild() {
		return " (or keep the table, and replace its query with REBUILD=true)"
	}
	return when(p != nil && p.Sink != nil && !p.Sink.Table, streamDropHint)
}

// replace checks CREATE OR REPLACE of an existing relation. The records in the topic must stay
// readable, and a query's position and state must keep their meaning.
func (p *planner) replace(s *syntax.Create, old, r *Relation) error {
	if p.result.Rebuild != nil {
		return p.checkRebuild(s, old, r)
	}
	changed := relationChange(old, r)
	for _, q := range p.catalog.Queries() {
		switch {
		case changed != "" || !q.fills(r.Name):
		case !r.Derived:
			return syntax.Errorf(s.Name, "the query %s fills %s: write AS SELECT, or TERMINATE it first", q.ID, syntax.FormatName(r.Name))
		case slices.ContainsFunc(q.Plan.Stages, func(stage *Stage) bool { return slices.ContainsFunc(stage.Steps, (*Step).unknown) }):
			return syntax.Errorf(s.Name, "CREATE OR REPLACE cannot keep the state of the query %s, because %v", q.ID, ErrUnknownStep)
		default:
			p.result.Replaces, changed = q.ID, stateChange(q.Plan, p.result.Plan)
			for i, stage := range p.result.Plan.Stages {
				if changed == "" && !sameOnPrevious(q.Plan.Stages[i], stage) {
					stage.keepPrevious()
				}
			}
		}
	}
	name, mayRebuild := syntax.FormatName(old.Name), old.Derived && p.result.Plan.CanRebuild() && lastingChange(old, r) == ""
	if changed != "" {
		return syntax.Errorf(s.Name, "CREATE OR REPLACE cannot change %s: %sdrop the %s %s and create it again%s",
			changed, when(mayRebuild, "add REBUILD=true to WITH, or "), old.Kind(), name, when(old.Derived && !old.Table, streamDropHint))
	}
	if p.result.Replaces != "" && r.Table && len(r.Columns) > len(old.Columns) {
		p.warn("The rows that " + name + " already has lack the new columns until they next change." +
			when(mayRebuild, " To compute them for all rows, run REFRESH "+name+", or add REBUILD=true to WITH."))
	}
	return nil
}

// relationChange names a change that a relation cannot undergo, or returns "".
func relationChange(old, r *Relation) string {
	same := func(a, b Column) bool {
		return a.Name == b.Name && a.Part == b.Part && a.Header == b.Header && a.Type.Equal(b.Type)
	}
	was, is := old.ValueFormat, r.ValueFormat
	switch {
	case old.Table != r.Table:
		return "a " + old.Kind() + " into a " + r.Kind()
	case old.Topic != r.Topic:
		return "the topic"
	case !sameFields(old.fields(PartKey), r.fields(PartKey)):
		return "the key columns"
	case len(r.Columns) < len(old.Columns) || !slices.EqualFunc(old.Columns, r.Columns[:len(old.Columns)], same):
		return "existing columns, only add new ones after them"
	case old.KeyFormat != r.KeyFormat:
		return "the key's format or window"
	case was.Name != is.Name || was.Delimiter != is.Delimiter || was.Name.CanWrap() && was.Unwrapped != is.Unwrapped:
		return "the value's format"
	}
	return ""
}

// stateChange names a difference between two plans in what tasks store or in the rows that wait
// in exchanges, or returns "". A computed column's name is its expression's text, so comparing
// names also compares meanings.
func stateChange(old, next *Plan) string {
	if len(old.Stages) != len(next.Stages) {
		return "the query's sources, joins or grouping"
	}
	for i, a := range old.Stages {
		b := next.Stages[i]
		switch {
		case (a.Source == nil) != (b.Source == nil) || !slices.Equal(a.Inputs, b.Inputs):
			return "the query's sources, joins or grouping"
		case a.Source != nil && (a.Source.Topic != b.Source.Topic || a.Source.Table != b.Source.Table):
			return "the query's sources"
		case a.Source != nil && a.Source.Table:
			if !sameTableRows(old.receiver(i), next.receiver(i)) {
				return "which columns of " + syntax.FormatName(a.Source.Relation) + " the query remembers"
			}
		case !sameJoin(a.Join, b.Join):
			return "a join"
		case !sameState(a.Steps, b.Steps):
			return "the query's aggregates, window or ranking"
		case a.Exchange != nil && (*a.Exchange != *b.Exchange || !sameFields(a.Output(), b.Output())):
			return "the columns that the query groups by, aggregates or joins"
		case a.regroups() && !sameOnPrevious(a, b):
			return "how a table's rows are filtered or computed before they are grouped or joined, because earlier rows could not be taken back"
		}
	}
	return ""
}

// sameJoin compares two joins, or nils, except for their IdleTimeout.
func sameJoin(a, b *Join) bool {
	if a == nil || b == nil {
		return a == b
	}
	other := *b
	other.IdleTimeout = a.IdleTimeout
	return *a == other
}

// receiver returns the stage to which a stage sends its rows.
func (p *Plan) receiver(stage int) *Stage {
	return p.Stages[slices.IndexFunc(p.Stages, func(s *Stage) bool { return slices.Contains(s.Inputs, stage) })]
}

// sameTableRows compares two stages that receive the records of a table. Without previous rows,
// columns may be added at the end: they are NULL in the rows that were sent before.
func sameTableRows(a, b *Stage) bool {
	was, is := a.Columns, b.Columns
	if !a.Steps[0].Latest.Previous {
		is = is[:min(len(was), len(is))]
	}
	return *a.Steps[0].Latest == *b.Steps[0].Latest && sameFields(was, is)
}

// sameState compares the steps with state of two stages. Only a first step can have any.
func sameState(a, b []*Step) bool {
	x, y := new(Step), new(Step)
	if len(a) > 0 {
		x = a[0]
	}
	if len(b) > 0 {
		y = b[0]
	}
	if g, h := x.Aggregate, y.Aggregate; g != nil && h != nil {
		return g.Keys == h.Keys && g.Retract == h.Retract && g.OfTable == h.OfTable && g.Final == h.Final &&
			reflect.DeepEqual(g.Window, h.Window) && slices.EqualFunc(g.Calls, h.Calls, sameCall)
	}
	return x.Aggregate == y.Aggregate && reflect.DeepEqual(x.Resolve, y.Resolve) && reflect.DeepEqual(x.Rank, y.Rank)
}

func sameCall(a, b Call) bool {
	return a.Function == b.Function && a.Distinct == b.Distinct && slices.EqualFunc(a.Args, b.Args, (*expr.Node).Equal)
}

func sameFields(a, b []types.Field) bool { return types.StructOf(a...).Equal(types.StructOf(b...)) }
