package plan

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A plan computes ksqlDB's results in version 1, and standard SQL's in later ones, unless Plan.Semantics asks for PostgreSQL's.
// A query never changes sides while it has state, because it retracts a row by computing it again. See ADR 72.

// SemanticsProperty chooses the semantics of new queries.
const (
	SemanticsProperty = "polylog.semantics"
	LegacySemantics   = "legacy"
	PostgresSemantics = "postgres"
	standardSemantics = "standard"
)

// Legacy reports whether the plan runs with function.Context.Legacy.
func (p *Plan) Legacy() bool { return p.Version == firstVersion }

// defects lists the wrong results that the plan would have as a legacy one.
func (p *Plan) defects() (all []string) {
	add := func(d function.Defect) {
		if d != "" && !slices.Contains(all, string(d)) {
			all = append(all, string(d))
		}
	}
	for _, stage := range p.Stages {
		for _, step := range stage.Steps {
			step.WalkExpressions(func(n *expr.Node) bool {
				if n.Op == expr.OpCall {
					add(function.ScalarDefect(n.Name, expr.Arguments(n.Args), n.Type))
				}
				if n.Op == expr.OpCast {
					add(function.CastDefect(n.Args[0].Type, n.Type))
				}
				return true
			})
			if a := step.Aggregate; a != nil {
				for _, call := range a.Calls {
					add(function.AggregateDefect(call.Function, expr.Arguments(call.Args), a.OfTable))
				}
			}
		}
	}
	return all
}

// Caveats returns sentences that say where a stored plan's results differ from those of a new query with the
// same text. It reads the latest schemas of Avro sources.
func (p *Plan) Caveats(catalog Catalog) (all []string) {
	if defects := p.defects(); p.Legacy() && defects != nil {
		all = append(all, "The query has legacy semantics: "+strings.Join(defects, "; ")+
			". For standard SQL's results, drop it and create it again"+p.DropHint()+".")
	}
	for _, s := range p.Sources() {
		switch key, value, err := s.evolutions(catalog); {
		case err != nil:
			all = append(all, fmt.Sprintf("The Avro defaults and aliases of %s were not checked: %v.", syntax.FormatName(s.Relation), err))
		case key != nil && !reflect.DeepEqual(key, s.KeyFormat.Evolution), value != nil && !reflect.DeepEqual(value, s.ValueFormat.Evolution):
			all = append(all, fmt.Sprintf("The query does not apply the current Avro defaults and aliases of %s to older records. "+
				"To apply them, drop it and create it again%s.", syntax.FormatName(s.Relation), p.DropHint()))
		}
	}
	return all
}

// evolutions returns the defaults and aliases that the source's schemas have now.
func (s *Source) evolutions(catalog Catalog) (key, value *format.Evolution, err error) {
	key, err = evolutionOf(catalog, s.Topic, s.KeyFormat, s.KeyColumns)
	if err == nil {
		value, err = evolutionOf(catalog, s.Topic, s.ValueFormat, s.ValueColumns)
	}
	return key, value, err
}

func evolutionOf(catalog Catalog, topic string, spec format.Spec, columns []types.Field) (e *format.Evolution, err error) {
	var reader *schema.Compiled
	switch {
	case spec.Name != format.Avro || len(columns) == 0:
	case spec.SchemaID != 0:
		reader, err = catalog.Schema(schema.Ref{ID: spec.SchemaID})
	default:
		reader, err = catalog.Latest(subjectName(topic, spec))
	}
	if reader != nil {
		e, err = spec.EvolutionOf(reader, columns)
	}
	if err != nil && !errors.Is(err, format.ErrUnknownSchema) {
		return nil, fmt.Errorf("reading the schema of the subject %s: %w", syntax.QuoteString(subjectName(topic, spec)), err)
	}
	return e, nil
}

// inheritSemantics makes a statement that replaces a query with state compute as that query has done.
func (p *planner) inheritSemantics(s *syntax.Create) {
	for _, q := range p.catalog.Queries() {
		if old := q.Plan; !q.Insert && old.Sink.Relation == s.Name.Text && len(old.Stages) > 1 {
			p.continued = old
			if !old.Legacy() || old.defects() != nil {
				p.props.legacy = old.Legacy()
			}
		}
	}
}

// setSemantics gives the finished plan its Avro defaults, its order of rows and its version. A persistent query
// gets the first version if that makes no difference, so that its replacement may have either semantics.
func (p *planner) setSemantics() (err error) {
	plan := p.result.Plan
	differs := plan.Mode != Persistent || plan.defects() != nil
	for i, stage := range plan.Stages {
		s := stage.Source
		if s == nil || p.props.legacy {
			continue
		}
		p.readConnect(i, s)
		if s.KeyFormat.Evolution, s.ValueFormat.Evolution, err = s.evolutions(p.catalog); err != nil {
			return err
		}
		if p.continued != nil { // a key must keep finding its stored row
			s.KeyFormat.Evolution = p.continued.Stages[i].Source.KeyFormat.Evolution
		}
		differs = differs || s.KeyFormat.Evolution != nil || s.ValueFormat.Evolution != nil
	}
	if !p.props.legacy && plan.Mode != Pull && plan.setTimeOrder() {
		differs = true
	}
	if p.usesLatest {
		plan.Version = formsVersion
	} else if p.props.legacy || !differs {
		plan.Version = firstVersion
	}
	if plan.Mode == Persistent && (p.props.legacy || p.continued != nil) {
		for _, caveat := range plan.Caveats(p.catalog) {
			p.warn(caveat)
		}
	}
	return nil
}

// aggregateName returns the stored name of an aggregate's call, which for a sum decides the result's type.
func (p *planner) aggregateName(call *syntax.Call, args []*expr.Node) string {
	wide, exists := function.WideName(call.Name, expr.Arguments(args))
	switch {
	case !exists || p.props.legacy:
		return call.Name
	case p.narrowSums:
		if _, cast := call.Args[0].(*syntax.Cast); cast && args[0].Type.Kind == types.Decimal { // the user has chosen the sum's digits
			return call.Name
		}
		p.warn(fmt.Sprintf("%s keeps its argument's type, on which the sink's schema or the rest of the statement depends. A larger sum is NULL, "+
			"and is counted and logged. To avoid that, CAST the argument to BIGINT or a wider DECIMAL.", syntax.Format(call)))
		return call.Name
	}
	p.widened = true
	return wide
}

// yieldsTo reports whether a valid plan with wide sums must give way to the one with narrow sums. If only one of
// them joins an INT with a BIGINT, the other is the plan that the statement has below formsVersion.
func (p *planner) yieldsTo(narrow *planner) bool {
	if p.mixesIntegers != narrow.mixesIntegers {
		return p.mixesIntegers
	}
	return p.mode == Persistent && changesSchema(narrow.result.Plan.Sink, p.result.Plan.Sink)
}

// changesSchema reports whether consumers of a sink that was planned with narrow sums could not read the
// records of the one with wide sums. Numbers in JSON and DELIMITED values have no width.
func changesSchema(narrow, wide *Sink) bool {
	typed := wide.ValueFormat.Name != format.JSON && wide.ValueFormat.Name != format.Delimited
	return !sameFields(narrow.KeyColumns, wide.KeyColumns) || typed && !sameFields(narrow.ValueColumns, wide.ValueColumns)
}
