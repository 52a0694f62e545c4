package sqlscript

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// assertRelation compares the definition of a stream or table with what the statement lists.
func (r *testRun) assertRelation(st *syntax.AssertRelation) error {
	relation, err := r.relation(st.Name)
	if err != nil {
		return err
	}
	name := syntax.FormatName(relation.Name)
	if relation.Table != st.Table {
		return syntax.Errorf(st.Name, "%s is a %s", name, relation.Kind())
	}
	if len(st.Columns) > 0 {
		columns, err := r.declared(st.Columns)
		if err != nil {
			return err
		}
		if want, got := describe(columns), describe(relation.Columns); want != got {
			return fmt.Errorf("%s has other columns\n  expected: %s\n  actual:   %s", name, want, got)
		}
	}
	properties := r.propertiesOf(relation)
	for _, p := range st.With {
		got, known := properties[p.Name]
		exact := p.Name == "KAFKA_TOPIC" || p.Name == "TIMESTAMP_FORMAT"
		switch want := p.Value.Text; {
		case !known:
			return syntax.Errorf(p, "ASSERT cannot check %s, only %s", p.Name, strings.Join(slices.Sorted(maps.Keys(properties)), ", "))
		case exact && want != got, !strings.EqualFold(want, got):
			return syntax.Errorf(p, "%s of %s is %s, not %s", p.Name, name, syntax.QuoteString(got), syntax.QuoteString(want))
		}
	}
	return nil
}

// declared returns the columns of definitions in a relation's order, which has the keys first.
func (r *testRun) declared(definitions []syntax.ColumnDef) ([]plan.Column, error) {
	parts := [...]plan.Part{
		syntax.ValueColumn: plan.PartValue, syntax.KeyColumn: plan.PartKey, syntax.PrimaryKeyColumn: plan.PartKey,
		syntax.HeadersColumn: plan.PartHeaders, syntax.HeaderColumn: plan.PartHeader,
	}
	var keys, others []plan.Column
	for _, def := range definitions {
		t, err := def.Type.Resolve(r.sandbox.Type)
		if err != nil {
			return nil, err
		}
		if c := (plan.Column{Name: def.Name.Text, Type: t, Part: parts[def.Role], Header: def.Header}); c.Part == plan.PartKey {
			keys = append(keys, c)
		} else {
			others = append(others, c)
		}
	}
	return append(keys, others...), nil
}

func describe(columns []plan.Column) string {
	var all []string
	for _, c := range columns {
		role := map[plan.Part]string{
			plan.PartKey:     " KEY",
			plan.PartHeaders: " HEADERS",
			plan.PartHeader:  " HEADER(" + syntax.QuoteString(c.Header) + ")",
		}
		all = append(all, syntax.FormatName(c.Name)+" "+c.Type.String()+role[c.Part])
	}
	return strings.Join(all, ", ")
}

// propertiesOf returns the properties that an assertion can check, with the relation's values.
func (r *testRun) propertiesOf(relation *plan.Relation) map[string]string {
	topic, _ := r.sandbox.Topic(relation.Topic)
	key, value := string(relation.KeyFormat.Name), string(relation.ValueFormat.Name)
	all := map[string]string{
		"KAFKA_TOPIC": relation.Topic, "PARTITIONS": strconv.Itoa(topic.Partitions), "KEY_FORMAT": key, "VALUE_FORMAT": value, "FORMAT": value,
		"WRAP_SINGLE_VALUE": strconv.FormatBool(!relation.ValueFormat.Unwrapped), "WINDOW_TYPE": string(relation.KeyFormat.Window),
		"TIMESTAMP": "", "TIMESTAMP_FORMAT": "",
	}
	if key != value {
		all["FORMAT"] = key + " and " + value
	}
	if t := relation.Timestamp; t != nil {
		all["TIMESTAMP"], all["TIMESTAMP_FORMAT"] = relation.Columns[t.Column].Name, t.Format
	}
	return all
}
