package plan

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// inferColumns takes the key columns and the value columns from the registry, if none are declared.
func (p *planner) inferColumns(r *Relation, w *with) error {
	for _, part := range []Part{PartKey, PartValue} {
		spec, wrap := r.KeyFormat, (*bool)(nil)
		if part == PartValue {
			spec, wrap = r.ValueFormat, w.wrap
		}
		property := strings.ToUpper(string(part)) + "_SCHEMA_ID"
		if err := spec.Check(nil); err != nil {
			return errorAt(w, err)
		}
		declared := len(r.fields(part)) > 0
		if declared && spec.SchemaID != 0 {
			return syntax.Errorf(w.at(property), "%s already defines the %s columns: remove it, or remove those columns", property, part)
		}
		if declared || !spec.Name.UsesRegistry() {
			continue
		}
		spec, err := spec.WithWrapping(1, wrap)
		if err != nil {
			return errorAt(w.at("WRAP_SINGLE_VALUE"), err)
		}
		c, err := p.schemaOf(r.Topic, spec, w.at(property))
		switch {
		case err != nil:
			return err
		case c == nil && part == PartKey && !r.Table:
			continue // a stream without a key
		case c == nil:
			return syntax.Errorf(w, "the registry has no subject %s to take the %s columns from: register a schema, or list the columns",
				syntax.QuoteString(subjectName(r.Topic, spec)), part)
		}
		if err := addInferred(r, spec, c, part); err != nil {
			return errorAt(w.at(property), err)
		}
	}
	sortKeysFirst(r.Columns)
	return nil
}

func addInferred(r *Relation, spec format.Spec, c *schema.Compiled, part Part) error {
	fields, err := spec.Infer(c)
	if err != nil {
		return fmt.Errorf("the %s columns cannot be taken from the registry: %w", part, err)
	}
	if len(r.Columns)+len(fields) > maxColumns {
		return fmt.Errorf("the schema has more than %d fields: list the columns that you need", maxColumns)
	}
	for _, column := range columnsOf(fields, part) {
		if isPseudo(column.Name) || r.column(column.Name) >= 0 {
			return fmt.Errorf("the %s's schema has the field %s, whose name is taken: list the columns without it", part, syntax.FormatName(column.Name))
		}
		r.Columns = append(r.Columns, column)
	}
	return nil
}

// schemaOf returns the schema that a spec names, or else the latest of the topic's subject, or nil.
func (p *planner) schemaOf(topic string, spec format.Spec, at syntax.Node) (c *schema.Compiled, err error) {
	what := "the subject " + syntax.QuoteString(subjectName(topic, spec))
	if spec.SchemaID != 0 {
		what = fmt.Sprint("schema ", spec.SchemaID)
		c, err = p.catalog.Schema(schema.Ref{ID: spec.SchemaID})
	} else {
		c, err = p.catalog.Latest(subjectName(topic, spec))
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading %s: %w", what, err)
	case c != nil && c.Format() != spec.Name.Language():
		return nil, syntax.Errorf(at, "%s is not %s: write the format %s", what, spec.Name, format.OfSchema(c))
	}
	return c, nil
}

// checkSchemaID checks that a sink's columns are the leading fields of the schema that it must write.
func (p *planner) checkSchemaID(spec format.Spec, columns []types.Field, at syntax.Node) error {
	if spec.SchemaID == 0 {
		return nil
	}
	c, err := p.schemaOf("", spec, at)
	if err != nil {
		return err
	}
	fields, err := spec.Infer(c)
	if err != nil {
		return errorAt(at, err)
	}
	for i, column := range columns {
		if i >= len(fields) || !spec.Unwrapped && fields[i].Name != column.Name || fields[i].Type.Kind != column.Type.Kind {
			return syntax.Errorf(at, "the column %s does not match schema %d: select its fields in their order, which are %s",
				fieldList(columns[i:i+1]), spec.SchemaID, fieldList(fields))
		}
	}
	return nil
}
