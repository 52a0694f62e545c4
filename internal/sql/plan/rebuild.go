package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// A rebuild gives a table a new query that computes from nothing, and writes only what differs from the rows in the
// table's topic: see Stage.Reconciles, and ADR 92.

// Rebuild describes a statement that computes an existing table again.
type Rebuild struct {
	// FromStart means that streams are read from their start, and not from where the old query began.
	FromStart bool
	// AcceptLoss means that the sources may lack records which the old query has read.
	AcceptLoss bool
}

// CanRebuild reports whether a query, which may be nil, computes a table that can be rebuilt. With windows the result
// depends on when records arrive, and some rows are due only after the query has caught up. A captured table
// has snapshots instead.
func (p *Plan) CanRebuild() bool {
	return p != nil && p.Sink != nil && p.Sink.Table && p.Sink.KeyFormat.Window == "" && !p.HasWindows() && p.Stages[0].Capture == nil
}

// Reconciles reports whether a query, which may be nil, was created by a rebuild.
func (p *Plan) Reconciles() bool { return p != nil && p.Stages[len(p.Stages)-1].Reconciles }

// namingFormats find a column by its name, and not by its position.
var namingFormats = []format.Name{format.JSON, format.JSONSR, format.Avro}

// Outdated reports whether columns that the source decodes have been changed or dropped, which is possible only in a
// rebuilt or a captured table. r is the source's stream or table as it is now, or nil.
func (s *Source) Outdated(r *Relation) bool {
	if r == nil || !r.Table || !r.Derived {
		return false
	}
	columns := r.fields(PartValue)
	switch {
	case !sameFields(s.KeyColumns, r.fields(PartKey)):
		return true
	case s.ValueFormat.Unwrapped || !slices.Contains(namingFormats, s.ValueFormat.Name):
		return !sameFields(s.ValueColumns, columns[:min(len(columns), len(s.ValueColumns))])
	}
	return slices.ContainsFunc(s.Read, func(read Read) bool {
		return read.Part == PartValue && !slices.ContainsFunc(columns, func(is types.Field) bool {
			was := s.ValueColumns[read.Index]
			return was.Name == is.Name && was.Type.Equal(is.Type)
		})
	})
}

// Outdated reports whether one of the plan's sources is.
func (p *Plan) Outdated(relation func(name string) *Relation) bool {
	return slices.ContainsFunc(p.Sources(), func(s *Source) bool { return s.Outdated(relation(s.Relation)) })
}

// chooseRebuild sets Result.Rebuild if a statement rebuilds the relation old, which may be nil.
func (p *planner) chooseRebuild(s *syntax.Create, old *Relation) error {
	if s.Query == nil {
		return nil
	}
	w, err := parseWith(s, s.With, relationProperties+queryProperties+rebuildProperties)
	if err != nil {
		return err
	}
	p.rebuilds = w.rebuild
	if !w.has("REBUILD") && s.Table && old != nil && old.Derived {
		p.rebuilds = p.mayUseLatest() && readsOnly(s.Query, p.capturedTables())
	}
	switch at := w.at("REBUILD"); {
	case !p.rebuilds && w.acceptLoss:
		return syntax.Errorf(w.at("ACCEPT_LOSS"), "ACCEPT_LOSS is for a rebuild: add REBUILD=true, or remove it")
	case p.rebuilds && !s.Table:
		return syntax.Errorf(at, streamNotRebuilt)
	case !p.rebuilds || old == nil:
		return nil
	case !old.Derived:
		return syntax.Errorf(at, "no query has computed the %s %s, so a rebuild would delete the records of other producers: "+
			"drop it, and choose another topic", old.Kind(), syntax.FormatName(old.Name))
	default:
		p.result.Rebuild = &Rebuild{FromStart: p.props.offsetReset == "earliest", AcceptLoss: w.acceptLoss}
		return p.useLatest(at, "a rebuild")
	}
}

// capturedTables returns the names of the captured tables, and of the tables that queries compute
// from nothing else. Their sources lose no rows, so replacing such a table rebuilds it by default.
func (p *planner) capturedTables() map[string]bool {
	names, queries := map[string]bool{}, p.catalog.Queries()
	isOther := func(s *Source) bool { return !names[s.Relation] }
	for found := true; found; {
		found = false
		for _, q := range queries {
			if sink := q.Plan.Sink; sink.Table && !names[sink.Relation] && !slices.ContainsFunc(q.Plan.Sources(), isOther) {
				names[sink.Relation], found = true, true
			}
		}
	}
	return names
}

// readsOnly reports whether all sources of a query have one of some names.
func readsOnly(q *syntax.Query, names map[string]bool) bool {
	isOther := func(s syntax.Source) bool {
		if s.Query != nil {
			return !readsOnly(s.Query, names)
		}
		return !names[s.Name]
	}
	return len(q.Union) == 0 && !isOther(q.From) && !slices.ContainsFunc(q.Joins, func(j syntax.Join) bool { return isOther(j.Source) })
}

const streamNotRebuilt = "only a table can be rebuilt, because a stream's records cannot be taken back: " +
	"drop the stream with DELETE TOPIC, and create it again"

// planRebuild adapts the statement's finished plan if it is a rebuild, or continues a query that was created by one.
func (p *planner) planRebuild(w *with) error {
	plan := p.result.Plan
	switch {
	case p.continued.Reconciles():
		plan.reconcile()
		return p.useLatest(w, "a query that has rebuilt its table")
	case !p.rebuilds:
		return nil
	case !plan.CanRebuild():
		return syntax.Errorf(w.at("REBUILD"), "a query with WINDOW or WITHIN cannot be rebuilt, because its results depend on when records "+
			"arrive: drop the table, and create it again without REBUILD")
	case p.result.Rebuild != nil:
		plan.reconcile()
	}
	for _, s := range plan.Sources() {
		s.Earliest = true
	}
	return nil
}

// reconcile sets Stage.Reconciles. It first appends a stage if the tasks of the last one do not own the sink's keys.
func (p *Plan) reconcile() {
	number := len(p.Stages) - 1
	if last := p.Stages[number]; slices.ContainsFunc(last.Inputs, func(i int) bool { return !p.Stages[i].Exchange.SinkKey }) {
		last.Exchange = &Exchange{Keys: len(p.Sink.KeyColumns), SinkKey: true}
		p.Stages = append(p.Stages, &Stage{Inputs: []int{number}, Columns: last.Output()})
	}
	p.Stages[len(p.Stages)-1].Reconciles = true
}

// keepsKeyBytes reports whether a table's keys are encoded as before. Only JSON gives an INTEGER and a BIGINT the same bytes.
func keepsKeyBytes(old, r *Relation) bool {
	return slices.EqualFunc(old.fields(PartKey), r.fields(PartKey), func(was, is types.Field) bool {
		return was.Name == is.Name &&
			(was.Type.Equal(is.Type) || r.KeyFormat.Name == format.JSON && was.Type.Kind == types.Int && is.Type.Kind == types.BigInt)
	})
}

// lastingChange names a change that not even a rebuild allows, or returns "".
func lastingChange(old, r *Relation) string {
	switch {
	case old.Captured != nil:
		return "where the rows come from"
	case old.Table == r.Table && !keepsKeyBytes(old, r):
		return "the key columns"
	}
	sameColumns := *old
	sameColumns.Columns = r.Columns
	return relationChange(&sameColumns, r)
}

// checkRebuild checks the rebuild of old as r.
func (p *planner) checkRebuild(s *syntax.Create, old, r *Relation) error {
	if changed := lastingChange(old, r); changed != "" {
		return syntax.Errorf(s.Name, "a rebuild cannot change %s: drop the %s %s and create it again",
			changed, old.Kind(), syntax.FormatName(r.Name))
	}
	for _, q := range p.catalog.Queries() {
		if q.fills(r.Name) {
			p.result.Supersedes = q.ID
		}
	}
	return p.findDependents(s, r)
}

// findDependents sets Result.Dependents and Below for a statement that may change the columns of a table.
func (p *planner) findDependents(s *syntax.Create, r *Relation) error {
	var obstacles, flushes []string
	queries := p.catalog.Queries()
	for _, q := range queries {
		switch {
		case !slices.ContainsFunc(q.Plan.Sources(), func(s *Source) bool { return s.Relation == r.Name && s.Outdated(r) }):
		case q.Plan.CanRebuild():
			p.result.Dependents = append(p.result.Dependents, q.ID)
		default:
			obstacles = append(obstacles, q.ID)
			flushes = append(flushes, "FLUSH "+syntax.FormatName(q.Plan.Sink.Relation))
		}
	}
	if obstacles != nil {
		return syntax.Errorf(s.Name, "the statement changes columns of %s, but queries that write streams or have windows read them, and cannot be "+
			"rebuilt: only add columns after the existing ones, or end those queries without skipping records: %sstop the producers of their "+
			"streams, %s, TERMINATE %s, repeat this statement, create the queries again, and only then start the producers", syntax.FormatName(r.Name),
			when(r.Captured != nil, "if the table's query has failed, restore the columns in the database for now and RESUME it; "),
			strings.Join(flushes, ", "), strings.Join(obstacles, ", "))
	}
	p.result.Below = queriesBelow(p.result.Plan, queries)
	return nil
}

// fills reports whether a query was created with a stream or table.
func (q *Query) fills(relation string) bool { return !q.Insert && q.Plan.Sink.Relation == relation }

// queriesBelow returns Result.Below.
func queriesBelow(p *Plan, queries []Query) (ids []string) {
	seen := map[string]bool{}
	var visit func(*Plan)
	visit = func(writer *Plan) {
		for _, q := range queries {
			if !seen[q.ID] && writer.Feeds(q.Plan) {
				seen[q.ID] = true
				visit(q.Plan)
				ids = append(ids, q.ID)
			}
		}
	}
	visit(p)
	slices.Reverse(ids)
	return ids
}

// refresh plans REFRESH: the rebuild of a table with the statement and the properties of its query, or a new snapshot
// of a captured table.
func refresh(s *syntax.Refresh, catalog Catalog) (*Result, error) {
	r, err := (&planner{catalog: catalog}).relation(s.Name, s.Name.Text)
	if err == nil {
		_, err = parseWith(s, s.With, "ACCEPT_LOSS")
	}
	if err != nil {
		return nil, err
	}
	name, queries := syntax.FormatName(r.Name), catalog.Queries()
	i := slices.IndexFunc(queries, func(q Query) bool { return q.fills(r.Name) })
	switch {
	case !r.Table:
		return nil, syntax.Errorf(s.Name, streamNotRebuilt)
	case !r.Derived:
		return nil, syntax.Errorf(s.Name, "no query computes the table %s, so there is nothing to refresh", name)
	case i < 0:
		return nil, syntax.Errorf(s.Name, "the query of %s was terminated: %s", name, r.RestartAdvice())
	case r.Captured != nil:
		return refreshCaptured(r, &queries[i]), nil
	}
	q := &queries[i]
	tree, err := syntax.Parse(q.Statement)
	create, ok := tree.(*syntax.Create)
	if !ok {
		return nil, errors.Join(fmt.Errorf("the statement of the query %s cannot be read", q.ID), err)
	}
	create.OrReplace, create.IfNotExists = true, false
	create.With = slices.Concat(
		slices.DeleteFunc(create.With, func(p syntax.Property) bool { return slices.Contains(strings.Fields(rebuildProperties), p.Name) }),
		s.With, []syntax.Property{{Name: "REBUILD", Value: &syntax.Literal{Kind: types.Boolean, Text: "TRUE"}}})
	result, err := Statement(create, q.Statement, formerTypes{catalog, q.Types}, q.Plan.Pinned(q.Properties, catalog.Relation))
	if mistake, ok := errors.AsType[*syntax.Error](err); ok { // its position is in another text
		return nil, syntax.Errorf(s.Name, "the statement of %s cannot be run again: %s", name, mistake.Message)
	} else if err != nil {
		return nil, err
	}
	result.Refreshed = q
	return result, nil
}

// refreshCaptured supersedes the query of a captured table. The new one compares its snapshot with the table's topic,
// because after a shard's recovery the old query's state may differ from that.
func refreshCaptured(r *Relation, q *Query) *Result {
	plan, stage := *q.Plan, *q.Plan.Stages[0]
	plan.Stages, stage.Reconciles = []*Stage{&stage}, true
	return &Result{Relation: r, Subjects: subjectsOf(r), Plan: &plan, Rebuild: &Rebuild{}, Supersedes: q.ID, Refreshed: q}
}

// RestartAdvice says how a table whose query was terminated gets a query again.
func (r *Relation) RestartAdvice() string {
	if r.Captured != nil || r.KeyFormat.Window != "" {
		return "drop the table, and create it again"
	}
	return "write CREATE OR REPLACE TABLE with REBUILD=true"
}

// formerTypes is a Catalog with the named types that a query was created with, as in Result.Types.
type formerTypes struct {
	Catalog
	texts map[string]string
}

func (c formerTypes) Type(name string) *types.Type {
	if tree, err := syntax.ParseType(c.texts[name]); err == nil {
		if t, err := tree.Resolve(c.Catalog.Type); err == nil {
			return t
		}
	}
	return c.Catalog.Type(name)
}

// DependentWarning tells the user of a statement that an Outdated table was refreshed too, or why it was not.
func DependentWarning(table string, err error) string {
	if err != nil {
		return fmt.Sprintf("The query of %s stops, because it reads columns that have changed: %v. To start it again, run REFRESH %[1]s, or replace that table.",
			syntax.FormatName(table), err)
	}
	return fmt.Sprintf("The table %s is rebuilt too, because it reads columns that have changed.", syntax.FormatName(table))
}
