package sqlscript

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// row is a decoded record, with a value for each of columnsOf its relation.
type row struct {
	columns   []types.Field
	values    []types.Value
	tombstone bool
}

// columnsOf returns the columns that ASSERT VALUES can check: those of the key, those of the value,
// and then the pseudo-columns.
func columnsOf(r *plan.Relation) []types.Field {
	layout := r.Layout()
	columns := slices.Concat(layout.KeyColumns, layout.ValueColumns, []types.Field{{Name: "ROWTIME", Type: types.BigIntType}})
	if r.KeyFormat.Window != "" {
		columns = append(columns, types.Field{Name: "WINDOWSTART", Type: types.BigIntType},
			types.Field{Name: "WINDOWEND", Type: types.BigIntType})
	}
	return columns
}

func (w *row) text(column int) string {
	return string(format.AppendJSON(nil, w.columns[column].Type, w.values[column]))
}

// String returns the columns with their values.
func (w *row) String() string {
	var parts []string
	for i, c := range w.columns {
		if !w.tombstone || !w.values[i].Null {
			parts = append(parts, syntax.FormatName(c.Name)+"="+w.text(i))
		}
	}
	if w.tombstone {
		return "tombstone " + strings.Join(parts, " ")
	}
	return strings.Join(parts, " ")
}

func (r *testRun) decode(relation *plan.Relation, rec record.Record) (*row, error) {
	layout, w := relation.Layout(), &row{columns: columnsOf(relation), tombstone: rec.Value == nil}
	decode := func(spec format.Spec, columns []types.Field, data []byte) error {
		if len(columns) == 0 {
			return nil
		}
		decoder, err := format.NewDecoder(spec, columns, nil, r.sandbox)
		if err != nil {
			return err
		}
		values, _, err := decoder.DecodeValues(data, nil, &types.Arena{})
		w.values = append(w.values, values...)
		return err
	}
	key, start, end, err := layout.KeyFormat.CutWindow(rec.Key)
	err = errors.Join(err, decode(layout.KeyFormat, layout.KeyColumns, key), decode(layout.ValueFormat, layout.ValueColumns, rec.Value))
	if err != nil {
		return nil, fmt.Errorf("the record cannot be read as a row of %s: %w", syntax.FormatName(relation.Name), err)
	}
	w.values = append(w.values, types.Value{Int: rec.Timestamp}, types.Value{Int: start}, types.Value{Int: end})[:len(w.columns)]
	return w, nil
}

func (r *testRun) relation(name syntax.Name) (*plan.Relation, error) {
	if relation := r.sandbox.Relation(name.Text); relation != nil {
		return relation, nil
	}
	return nil, syntax.Errorf(name, "there is no stream or table %s%s",
		syntax.FormatName(name.Text), syntax.DidYouMean(name.Text, r.sandbox.RelationNames()))
}

// assertValues compares the oldest unchecked record of a stream or table with the listed columns.
func (r *testRun) assertValues(st *syntax.AssertValues) error {
	relation, err := r.relation(st.Source)
	if err != nil {
		return err
	}
	want, listed, err := r.expected(st, relation)
	if err != nil {
		return err
	}
	name, reader := syntax.FormatName(relation.Name), r.reader(relation.Topic)
	if len(reader.records) == 0 {
		return fmt.Errorf("%s has no further record", name)
	}
	got, err := r.decode(relation, reader.records[0])
	reader.records = reader.records[1:]
	if err != nil {
		return err
	}
	switch {
	case got.tombstone && !st.Tombstone:
		return fmt.Errorf("the next record of %s is a tombstone, which ASSERT NULL VALUES checks\n  %v", name, got)
	case !got.tombstone && st.Tombstone:
		return fmt.Errorf("the next record of %s is not a tombstone\n  %v", name, got)
	}
	var report strings.Builder
	table, differs := tabwriter.NewWriter(&report, 0, 0, 3, ' ', 0), false
	fmt.Fprint(table, "  COLUMN\tEXPECTED\tACTUAL")
	for i, c := range got.columns {
		expected, mark := "any", " "
		if slices.Contains(listed, i) {
			expected = want.text(i)
			if !bytes.Equal(function.Canonical(nil, c.Type, want.values[i]), function.Canonical(nil, c.Type, got.values[i])) {
				mark, differs = ">", true
			}
		}
		fmt.Fprintf(table, "\n%s %s\t%s\t%s", mark, syntax.FormatName(c.Name), expected, got.text(i))
	}
	if err := table.Flush(); err != nil || !differs {
		return err
	}
	return fmt.Errorf("the next record of %s has other values\n%s", name, report.String())
}

// expected evaluates the values of an assertion. listed has the positions of the columns that it checks.
func (r *testRun) expected(st *syntax.AssertValues, relation *plan.Relation) (want *row, listed []int, err error) {
	want = &row{columns: columnsOf(relation)}
	want.values = make([]types.Value, len(want.columns))
	var known []string
	for _, c := range want.columns {
		known = append(known, c.Name)
	}
	names := st.Columns
	if layout := relation.Layout(); len(names) == 0 {
		n := len(layout.KeyColumns)
		if !st.Tombstone {
			n += len(layout.ValueColumns)
		}
		for _, name := range known[:n] {
			names = append(names, syntax.Name{Pos: st.Pos, Text: name})
		}
	}
	if len(names) != len(st.Values) {
		return nil, nil, fmt.Errorf("there are %d values for %d columns: give one value for each column, or list the columns to check", len(st.Values), len(names))
	}
	c := &function.Context{Arena: &types.Arena{}, Now: r.sandbox.Now, Random: rand.New(rand.NewPCG(0, 0))}
	for j, name := range names {
		i := slices.Index(known, name.Text)
		switch text := syntax.FormatName(name.Text); {
		case i < 0:
			return nil, nil, syntax.Errorf(name, "%s has no column %s to check%s",
				syntax.FormatName(relation.Name), text, syntax.DidYouMean(name.Text, known))
		case slices.Contains(listed, i):
			return nil, nil, syntax.Errorf(name, "the column %s is listed twice: remove one", text)
		}
		node, err := expr.CheckAs(st.Values[j], constants{r.sandbox}, want.columns[i].Type)
		if err != nil {
			return nil, nil, err
		}
		if want.values[i], err = expr.Evaluate(c, node); err != nil {
			return nil, nil, syntax.Errorf(st.Values[j], "%v", err)
		}
		listed = append(listed, i)
	}
	return want, listed, nil
}

// constants is the expr.Scope of expected values, which has types but no columns.
type constants struct{ *local.Sandbox }

func (constants) Column(ref *syntax.Column) (*expr.Node, error) {
	return nil, syntax.Errorf(ref, "an expected value cannot use a column; write text in single quotes")
}

func (constants) Replace(syntax.Expr) (*expr.Node, error) { return nil, nil }
