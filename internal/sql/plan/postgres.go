package plan

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file chooses the semantics postgres for a statement, and has its rules for groups, keys and order. Those for
// expressions are in package expr. See ADR 72.

// LevelCatalog is a Catalog of a cluster, whose feature level may be too low for the semantics postgres.
type LevelCatalog interface {
	// CheckPostgres returns the error for a statement that has those semantics, or nil.
	CheckPostgres() error
}

func (p *planner) checkPostgres() error {
	if catalog, ok := p.catalog.(LevelCatalog); ok {
		return catalog.CheckPostgres()
	}
	return nil
}

// Postgres reports whether the plan has the semantics postgres.
func (p *Plan) Postgres() bool { return p.Semantics == PostgresSemantics }

// Pinned returns the properties with which a stored plan's statement gets the same semantics again, whatever
// those of its sources are by now. It does not change properties, which are the query's.
func (p *Plan) Pinned(properties map[string]string, relation func(name string) *Relation) map[string]string {
	given, _ := parseProperties(properties) // they have planned the query
	inherits := given.semantics == "" && slices.ContainsFunc(p.Sources(), func(s *Source) bool { return relation(s.Relation).postgres() })
	if !p.Postgres() && given.semantics != PostgresSemantics && !inherits {
		return properties
	}
	pinned := map[string]string{}
	maps.Copy(pinned, properties)
	maps.DeleteFunc(pinned, func(name, _ string) bool { return PropertyName(name) == SemanticsProperty })
	pinned[SemanticsProperty] = cmp.Or(p.Semantics, standardSemantics)
	return pinned
}

// postgres reports whether a relation, which may be nil, has the semantics postgres.
func (r *Relation) postgres() bool { return r != nil && r.Semantics == PostgresSemantics }

// sourceNames returns the names that a query and its subqueries read. A quoted topic has the name "".
func sourceNames(q *syntax.Query) (names []string) {
	sources := []syntax.Source{q.From}
	for _, j := range q.Joins {
		sources = append(sources, j.Source)
	}
	for _, part := range q.Union {
		sources = append(sources, syntax.Source{Query: part})
	}
	for _, s := range sources {
		if s.Query != nil {
			names = append(names, sourceNames(s.Query)...)
		} else {
			names = append(names, when(!s.Topic, s.Name))
		}
	}
	return names
}

// chooseSemantics sets planner.pg for a statement's query.
func (p *planner) chooseSemantics(q *syntax.Query) error {
	names, pg := sourceNames(q), new(expr.Postgres)
	all := func(has func(name string) bool) bool {
		return !slices.ContainsFunc(names, func(name string) bool { return !has(name) })
	}
	pg.Applies = p.props.semantics == PostgresSemantics ||
		p.props.semantics == "" && all(func(name string) bool { return p.catalog.Relation(name).postgres() })
	if p.continued != nil && p.continued.Postgres() != pg.Applies {
		if p.semanticsInWith {
			return syntax.Errorf(q, "CREATE OR REPLACE cannot change the semantics of a query with state: drop it, and create it again%s", p.continued.DropHint())
		}
		pg.Applies = p.continued.Postgres()
		p.props.legacy = p.props.legacy && !pg.Applies
		p.warn(fmt.Sprintf("The query keeps %s semantics with its state. To change them, drop it and create it again%s.",
			cmp.Or(p.continued.Semantics, "its"), p.continued.DropHint()))
	}
	err := p.checkPostgres()
	if pg.Applies && err != nil {
		return err
	}
	hasCure := err == nil && !p.props.legacy
	if !pg.Applies && (!hasCure || !p.followsDatabase(names)) {
		return nil
	}
	p.pg = pg
	for _, name := range names {
		if r := p.catalog.Relation(name); r != nil {
			p.compareSource(r, selectsAll(q))
		}
	}
	return nil
}

// followsDatabase reports whether all names are those of captured tables, or of tables that are computed from nothing else.
func (p *planner) followsDatabase(names []string) bool {
	var captured map[string]bool
	for _, name := range names {
		switch r := p.catalog.Relation(name); {
		case r == nil || !r.Table || !r.Derived:
			return false
		case r.Captured != nil || r.Database.Collation != "":
			continue
		case p.mode == Pull: // a look-up must not search all queries
			return false
		case captured == nil:
			captured = p.capturedTables()
		}
		if !captured[name] {
			return false
		}
	}
	return true
}

// selectsAll reports whether a query or one of its subqueries has a * among its items.
func selectsAll(q *syntax.Query) bool {
	return q != nil && (slices.ContainsFunc(q.Items, func(item syntax.Item) bool { return item.Star }) ||
		selectsAll(q.From.Query) || slices.ContainsFunc(q.Union, selectsAll) ||
		slices.ContainsFunc(q.Joins, func(j syntax.Join) bool { return selectsAll(j.Source.Query) }))
}

// compareSource notes what a source means for the comparison with PostgreSQL.
func (p *planner) compareSource(r *Relation, allColumns bool) {
	pg, name := p.pg, syntax.FormatName(r.Name)
	if r.Database.LacksRows {
		pg.Remains(function.Difference(name + " was captured without the rows of its inheritance children"))
	}
	if r.Database.LacksColumns && allColumns {
		pg.Remains(function.Difference(name + " was captured without a generated column"))
	}
	if d := r.Database; d.Collation != "" {
		if pg.Collation != "" && pg.Collation != d.Collation {
			pg.Collation = expr.OtherCollation
		} else {
			pg.Collation = d.Collation
		}
	}
	p.unsignedZeros = p.unsignedZeros || r.Database.UnsignedZeros
	p.nullKeys = p.nullKeys || r.postgres() && r.Captured == nil && !r.KeyFormat.Unwrapped
	switch {
	case !pg.Applies:
	case r.Captured != nil && r.Database.Collation == "":
		pg.Remains(function.Difference("the types that " + name + " has in PostgreSQL are unknown until you run CREATE OR REPLACE for it"))
	case r.Captured == nil && r.Derived && r.Table && !r.postgres():
		pg.Remains(function.Difference(name + " is computed with other semantics"))
	}
}

// losesSignOfZero notes that values of type t become a key or an aggregate's state, where a DOUBLE of -0 equals 0.
func (p *planner) losesSignOfZero(t *types.Type) {
	if p.pg != nil && t.Kind == types.Double {
		p.unsignedZeros = true
	}
}

// Postgres implements expr.PostgresScope.
func (s *scope) Postgres() *expr.Postgres { return s.p.pg }

// finishPostgres gives the finished plan its semantics, and warns of the differences that are left.
func (p *planner) finishPostgres(at syntax.Node) error {
	pg, plan := p.pg, p.result.Plan
	if pg == nil {
		return nil
	}
	if name := plan.clockInTable(); name != "" && pg.Removes(function.ClockInTable) {
		return syntax.Errorf(at, "%s() changes with time, but a table's row is computed only when its source changes, so it would "+
			"become outdated: %s", name, clockAdvice)
	}
	if castToVarchar.MatchString(p.text) {
		pg.Remains(function.TextLimit)
	}
	if pg.PrintsDouble && p.unsignedZeros {
		pg.Remains(function.SignOfZero)
	}
	if pg.Applies {
		plan.Version, plan.Semantics = postgresVersion, PostgresSemantics
	}
	if len(pg.Differences) > 0 {
		texts := make([]string, len(pg.Differences))
		for i, d := range pg.Differences {
			texts[i] = string(d)
		}
		p.warn("The result can differ from PostgreSQL's: " + strings.Join(texts, "; ") + "." + when(pg.Curable,
			" For PostgreSQL's rules, declare the captured tables WITH (SEMANTICS='postgres'), or SET '"+SemanticsProperty+"'='postgres'."))
	}
	return nil
}

const clockAdvice = "apply the condition in the SELECT that reads the table, or group a stream with WINDOW"

func readsClock(name string) bool { return name != "RANDOM" && name != "UUID" }

// clockInTable names a function that reads the clock in a persistent query of tables, or returns "".
func (p *Plan) clockInTable() string {
	if p.Mode != Persistent || slices.ContainsFunc(p.Sources(), func(s *Source) bool { return !s.Table }) {
		return ""
	}
	for _, s := range p.Stages {
		for _, step := range s.Steps {
			if step.Filter == nil && step.Project == nil {
				continue
			}
			if name := volatileFunction([]*Step{step}, readsClock); name != "" {
				return name
			}
		}
	}
	return ""
}

// postgresGroups applies PostgreSQL's rules to an aggregation, whose rows are those of b so far. It reports whether
// emptied groups must go.
func (b *builder) postgresGroups(keepsEmpty bool) (dropsEmpty bool) {
	p, keys := b.p, len(b.q.GroupBy)
	if p.mode != History && keys > 0 && p.pg.Removes(function.NullGroups) {
		p.nullKeys = true
	}
	if p.mode != History && keys == 0 {
		p.pg.Removes(function.NoFirstRow) // see Aggregate
	}
	return keepsEmpty && p.pg.Removes(function.EmptyGroups)
}

// postgresAggregate returns the stored name of an aggregate's variant, or "", and the origin of its result.
func (p *planner) postgresAggregate(call *syntax.Call, args []*expr.Node) (name string, origin expr.Origin) {
	pg := p.pg
	d, known := function.PostgresRule(call.Name, expr.Arguments(args))
	if !known {
		pg.Lacks(call.Name)
	}
	if call.Distinct {
		pg.Equates(args...)
	}
	switch {
	case len(args) != 1 || call.Name == "COUNT":
	case call.Name == "MIN" || call.Name == "MAX":
		pg.Orders(args[0])
		origin = args[0].Origin
	default:
		pg.ComputesWith(args[0])
		if call.Name == "AVG" {
			pg.Divides(args[0])
		}
		if args[0].Origin == expr.Unscaled || call.Name == "AVG" && args[0].Type.Kind != types.Double {
			origin = expr.Unscaled
		}
	}
	if pg.Removes(d) {
		name = function.PostgresName(call.Name)
	}
	return name, origin
}

// castToVarchar finds a cast that may cut a text off. The syntax tree does not have the length of a VARCHAR.
var castToVarchar = regexp.MustCompile(`(?i)\bAS\s+VARCHAR\s*\(\s*\d`)

// sortedBy returns one column of a sort order.
func (p *planner) sortedBy(id int, o syntax.Order) Order {
	p.pg.Equates(p.ref(id))
	p.pg.Orders(p.ref(id))
	nullsFirst := o.NullsFirst || o.Descending && !o.NullsLast && p.pg.Removes(function.NullOrder)
	return Order{Column: id, Descending: o.Descending, NullsFirst: nullsFirst}
}

// settleBeforeFailure keeps a query over history from computing with rows that a table had only in passing. With the
// semantics postgres, a division by zero in such a row would fail the query.
func (b *builder) settleBeforeFailure() {
	mayFail := false
	visit := func(e syntax.Expr) bool {
		switch e := e.(type) {
		case *syntax.Binary:
			mayFail = mayFail || strings.ContainsAny(e.Op, "+-*/%")
		case *syntax.Call:
			mayFail = mayFail || kindOf(e) != function.AggregateKind
		case *syntax.Column, *syntax.Literal, *syntax.Logical, *syntax.IsNull, *syntax.Between, *syntax.In, *syntax.Case, *syntax.IsBoolean,
			*syntax.Filtered:
		default:
			mayFail = true
		}
		return !mayFail
	}
	if !b.p.pg.On() || b.p.needsPast {
		return
	}
	for _, item := range b.q.Items {
		syntax.Walk(item.Expr, visit)
	}
	for _, o := range b.q.OrderBy {
		syntax.Walk(o.Expr, visit)
	}
	syntax.Walk(b.q.Where, visit)
	syntax.Walk(b.q.Having, visit)
	if mayFail {
		b.p.settle(&b.flow)
	}
}

// dropPaddedForms keeps the columns that an outer join can leave NULL from selecting a key of its result.
func (b *builder) dropPaddedForms(k *key, op *joinOp) {
	isPadded := func(f form) bool {
		ids := expr.Columns(f.node)
		return op.LeftOuter && slices.ContainsFunc(ids, op.isRight) || op.RightOuter && !slices.ContainsFunc(ids, op.isRight)
	}
	if b.p.pg.On() {
		k.forms = slices.DeleteFunc(k.forms, isPadded)
	} else if b.table && b.p.mode != History && slices.ContainsFunc(k.forms, isPadded) {
		b.p.pg.Removes(function.PaddedKeys)
	}
}

// keepNullKeys chooses a key format in which a group whose key is NULL still has a key.
func (p *planner) keepNullKeys(r *Relation, w *with) error {
	if !p.pg.On() || !p.nullKeys || !r.Table {
		return nil
	}
	if !slices.Contains(namingFormats, r.KeyFormat.Name) {
		if w.key.Name != "" {
			return syntax.Errorf(w.at("KEY_FORMAT"), "the key of a group can be NULL, which the format %s cannot hold: "+
				"write KEY_FORMAT='JSON', 'JSON_SR' or 'AVRO'", w.key.Name)
		}
		r.KeyFormat = format.Spec{Name: format.JSON, Key: true, Window: r.KeyFormat.Window, WindowSize: r.KeyFormat.WindowSize}
	}
	w.wrapKey = true
	return nil
}
