package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Insert is one record to write to a relation's topic.
type Insert struct {
	Relation *Relation
	// columns has an expression for each of the relation's columns and then for ROWTIME, or nil
	// where the statement has none.
	columns []*expr.Node
}

// Evaluate computes the values of the record's key columns and value columns, and its timestamp:
// ROWTIME, or else c.Now. Bytes are those of c.Arena or of the statement.
func (in *Insert) Evaluate(c *function.Context) (key, value []types.Value, timestamp int64, err error) {
	r := in.Relation
	timestamp = c.Now
	for i, n := range in.columns {
		v, column := types.NullValue, Column{Name: rowTime, Part: PartTime}
		if i < len(r.Columns) {
			column = r.Columns[i]
		}
		if n != nil {
			if v, err = expr.Evaluate(c, n); err != nil {
				return nil, nil, 0, fmt.Errorf("computing the column %s: %w", syntax.FormatName(column.Name), err)
			}
		}
		switch {
		case column.Part == PartKey && r.Table && v.Null:
			return nil, nil, 0, fmt.Errorf("%s is the table's primary key, so it cannot be NULL", syntax.FormatName(column.Name))
		case column.Part == PartKey:
			key = append(key, v)
		case column.Part == PartValue:
			value = append(value, v)
		case column.Part == PartTime && v.Int < 0:
			return nil, nil, 0, errors.New("ROWTIME cannot be negative: write milliseconds since 1970")
		case column.Part == PartTime && !v.Null:
			timestamp = v.Int
		}
	}
	return key, value, timestamp, nil
}

// target returns the relation that an INSERT writes to, with the schemas to write.
func (p *planner) target(name syntax.Name) (*Relation, error) {
	r, err := p.relation(name, name.Text)
	if err == nil && r.ReadOnly {
		return nil, syntax.Errorf(name, "%s is a SOURCE %s, which is read-only: declare it without SOURCE to write to it",
			syntax.FormatName(r.Name), r.Kind())
	}
	if err != nil || r.Derived {
		return r, err
	}
	pinned := *r
	if pinned.KeyFormat, err = p.writtenWith(r.Topic, r.KeyFormat, r.fields(PartKey)); err != nil {
		return nil, err
	}
	pinned.ValueFormat, err = p.writtenWith(r.Topic, r.ValueFormat, r.fields(PartValue))
	return &pinned, err
}

// writtenWith makes a spec write its subject's latest schema, if that has exactly the columns.
// Otherwise an INSERT would register a schema of its own beside that of the topic's producers.
func (p *planner) writtenWith(topic string, spec format.Spec, columns []types.Field) (format.Spec, error) {
	if !spec.Name.UsesRegistry() || spec.SchemaID != 0 {
		return spec, nil
	}
	subject := subjectName(topic, spec)
	latest, err := p.catalog.Latest(subject)
	if err != nil {
		return spec, fmt.Errorf("reading the subject %s: %w", subject, err)
	}
	if latest != nil && latest.Format() == spec.Name.Language() {
		if fields, err := spec.Infer(latest); err == nil && sameFields(fields, columns) {
			spec.SchemaID = p.catalog.LatestID(subject)
		}
	}
	return spec, nil
}

func isHeader(c Column) bool { return c.Part == PartHeader || c.Part == PartHeaders }

func (p *planner) insertValues(s *syntax.InsertValues) error {
	r, err := p.target(s.Target)
	if err != nil {
		return err
	}
	if r.KeyFormat.Window != "" {
		return syntax.Errorf(s.Target, "the keys of %s have a window, which INSERT cannot set: insert into the stream that it is computed from", syntax.FormatName(r.Name))
	}
	names := s.Columns
	for _, c := range r.Columns {
		// Header columns count only if the statement evidently has values for them.
		if len(s.Columns) == 0 && (!isHeader(c) || len(s.Values) == len(r.Columns)) {
			names = append(names, syntax.Name{Pos: s.Target.Pos, Text: c.Name})
		}
	}
	if len(names) != len(s.Values) {
		return syntax.Errorf(s, "there are %d values for the %d columns %s: give one value for each column", len(s.Values), len(names),
			joinTexts(names, func(n syntax.Name) string { return syntax.FormatName(n.Text) }))
	}
	in := &Insert{Relation: r, columns: make([]*expr.Node, len(r.Columns)+1)}
	columns := append(slices.Clip(r.Columns), Column{Name: rowTime, Type: types.BigIntType})
	for j, name := range names {
		i := slices.IndexFunc(columns, func(c Column) bool { return c.Name == name.Text })
		switch text := syntax.FormatName(name.Text); {
		case i < 0:
			return syntax.Errorf(name, "%s has no column %s to write%s",
				syntax.FormatName(r.Name), text, syntax.DidYouMean(name.Text, r.columnNames()))
		case isHeader(columns[i]):
			return syntax.Errorf(name, "%s holds headers, which INSERT cannot write: list the other columns", text)
		case in.columns[i] != nil:
			return syntax.Errorf(name, "the column %s is listed twice: remove one", text)
		}
		if in.columns[i], err = expr.CheckAs(s.Values[j], &scope{p: p, clause: "VALUES"}, columns[i].Type); err != nil {
			return err
		}
	}
	for i, c := range r.Columns {
		if r.Table && c.Part == PartKey && in.columns[i] == nil {
			return syntax.Errorf(s, "a table's row needs its primary key: add the column %s", syntax.FormatName(c.Name))
		}
	}
	p.result.Insert, p.result.Subjects = in, subjectsOf(r)
	return nil
}

func (p *planner) insertSelect(s *syntax.InsertSelect) error {
	r, err := p.target(s.Target)
	if err != nil {
		return err
	}
	w, err := parseWith(s, s.With, queryProperties+"QUERY_ID")
	if err != nil {
		return err
	}
	switch name := syntax.FormatName(r.Name); {
	case r.Table:
		return syntax.Errorf(s.Target, "INSERT INTO ... SELECT writes to a stream, but %s is a table: use CREATE TABLE ... AS SELECT", name)
	case slices.ContainsFunc(r.Columns, isHeader):
		return syntax.Errorf(s.Target, "%s has header columns, which a query cannot write: declare its topic once more without them", name)
	case slices.ContainsFunc(p.catalog.Queries(), func(q Query) bool { return q.ID == w.queryID }):
		return syntax.Errorf(w.at("QUERY_ID"), "the query %s already exists: choose another QUERY_ID", w.queryID)
	}
	selected, keys, values, err := p.persistent(s.Query)
	if err != nil {
		return err
	}
	if selected.table {
		return syntax.Errorf(s.Query, "the query's result is a table, which cannot be inserted into a stream: use CREATE TABLE ... AS SELECT")
	}
	if is, want := selected.keyFormat, r.KeyFormat; is.Window != want.Window || is.WindowSize != want.WindowSize {
		return syntax.Errorf(s.Query, "the query's keys and those of %s have different windows: write to another stream", syntax.FormatName(r.Name))
	}
	columns := slices.Concat(keys, values)
	if err := p.fit(s.Query, selected, columns, r); err != nil {
		return err
	}
	p.result.QueryID = w.queryID
	return p.write(selected, columns, r, w, len(s.Query.PartitionBy) > 0)
}

// fit converts a query's columns to the types of a stream's, which must have the same names in the
// same order.
func (p *planner) fit(at syntax.Node, s *selection, columns []output, r *Relation) error {
	compute := newCompute(s.op)
	s.op = compute
	fits := len(columns) == len(r.Columns) && len(s.keys) == len(r.fields(PartKey))
	var got []Column
	for i, o := range columns {
		c := Column{Name: o.name, Type: p.columns[o.id].Type}
		if o.key >= 0 {
			c.Part = PartKey
		}
		got = append(got, c)
		if !fits {
			continue
		}
		want := r.Columns[i].Type
		n, err := expr.Convert(p.ref(o.id), want)
		widens := want.Equal(function.CommonType(c.Type, want)) || want.Kind == types.Decimal && c.Type.Numeric() && c.Type.Kind != types.Double
		fits = err == nil && widens && o.name == r.Columns[i].Name
		if fits {
			columns[i].id = compute.define(p, o.name, n, o.key >= 0)
		}
	}
	if fits {
		return nil
	}
	text := func(c Column) string {
		return syntax.FormatName(c.Name) + " " + c.Type.String() + when(c.Part == PartKey, " KEY")
	}
	return syntax.Errorf(at, "the query gives (%s), but %s has (%s): make them match with AS, CAST or PARTITION BY",
		joinTexts(got, text), syntax.FormatName(r.Name), joinTexts(r.Columns, text))
}
