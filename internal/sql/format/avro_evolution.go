package format

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Evolution holds the defaults and aliases of a reader's Avro schema, for one column, field or whole row. Plans
// store it, so that a query's results depend neither on later schemas nor on deleted ones. It is immutable.
type Evolution struct {
	// Aliases are the other names that the field may have in a record.
	Aliases []string `json:"aliases,omitempty"`
	// Default, encoded with types.AppendValue, is the value of the field in a record whose schema lacks it.
	Default []byte `json:"default,omitempty"`
	// BadDefault is set if the field's type cannot hold its default, so that such a record is bad.
	BadDefault bool `json:"badDefault,omitempty"`
	// Fields describes, by name, the fields of a STRUCT, also of one inside ARRAYs and MAPs.
	Fields map[string]*Evolution `json:"fields,omitempty"`
}

// EvolutionOf returns the value of Spec.Evolution with which records are resolved against a reader's schema.
// It is nil if that schema has no alias, and no default other than null, for any of the columns.
func (s Spec) EvolutionOf(reader *schema.Compiled, columns []types.Field) (*Evolution, error) {
	if reader.Format() != schema.Avro {
		return nil, nil
	}
	b := evolutionBuilder{compiler: newAvroCompiler(s), seen: map[evolutionVisit]bool{}}
	e := new(Evolution)
	b.add(e, reader.Shape(), s.rowType(columns))
	if b.size > maxEvolutionBytes {
		return nil, fmt.Errorf("the defaults and aliases have more than %d bytes: declare a stream or table with fewer columns", maxEvolutionBytes)
	} else if e.prune() {
		return nil, nil
	}
	return e, nil
}

// rowType returns the type that corresponds to a whole schema.
func (s Spec) rowType(columns []types.Field) *types.Type {
	if s.Unwrapped {
		return columns[0].Type
	}
	return types.StructOf(columns...)
}

// field returns the evolution of a STRUCT's field, or nil. e may be nil.
func (e *Evolution) field(name string) *Evolution {
	if e == nil {
		return nil
	}
	return e.Fields[name]
}

func (e *Evolution) addField(name string) *Evolution {
	if e.Fields == nil {
		e.Fields = map[string]*Evolution{}
	}
	if e.Fields[name] == nil {
		e.Fields[name] = new(Evolution)
	}
	return e.Fields[name]
}

// prune removes the fields that say nothing, and reports whether e says nothing.
func (e *Evolution) prune() (empty bool) {
	for name, field := range e.Fields {
		if field.prune() {
			delete(e.Fields, name)
		}
	}
	if len(e.Fields) == 0 {
		e.Fields = nil
	}
	return e.Fields == nil && e.Aliases == nil && e.Default == nil && !e.BadDefault
}

type evolutionBuilder struct {
	compiler avroCompiler
	// seen keeps the work polynomial for nested unions of records.
	seen map[evolutionVisit]bool
	// size is the bytes of all defaults so far, and of the aliases.
	size int
}

type evolutionVisit struct {
	evolution *Evolution
	record    *schema.Shape
}

// add follows a reader's schema and a column's type as avroCompiler.compile follows a writer's.
func (b *evolutionBuilder) add(e *Evolution, s *schema.Shape, t *types.Type) {
	switch {
	case s.Kind == "union":
		for i, position := range branchFields(s, t) {
			if position < 0 {
				b.add(e, s.Branches[i], t)
			} else {
				b.add(e.addField(t.Fields[position].Name), s.Branches[i], t.Fields[position].Type)
			}
		}
	case s.Kind == "array" && t.Elem != nil:
		b.add(e, s.Element, itemType(t))
	case s.Kind == "map" && t.Kind == types.Map:
		b.add(e, s.Element, t.Elem)
	case s.Kind == "record" && t.Kind == types.Struct && !b.seen[evolutionVisit{e, s}]:
		b.seen[evolutionVisit{e, s}] = true
		fields, _ := matchAvroFields(s, t.Fields, nil)
		for i, positions := range fields {
			if len(positions) > 0 && b.size <= maxEvolutionBytes {
				column := t.Fields[positions[0]]
				b.addField(e.addField(column.Name), &s.Fields[i], column.Type)
			}
		}
	}
}

func (b *evolutionBuilder) addField(e *Evolution, f *schema.ShapeField, t *types.Type) {
	if len(f.Aliases) > 0 {
		e.Aliases = slices.Concat([]string{f.Name}, f.Aliases)
	}
	for _, alias := range e.Aliases {
		b.size += 1 + len(alias)
	}
	if f.HasDefault {
		in := newAvroInput(f.Default, &reading{Arena: new(types.Arena)})
		v := b.compiler.reader(f.Shape, t, nil)(&in)
		e.BadDefault = in.Err != nil
		if !e.BadDefault && !v.Null {
			e.Default = types.AppendValue(nil, v)
			b.size += len(e.Default)
		}
	}
	b.add(e, f.Shape, t)
}

// matchAvroFields returns the columns that each field of a record fills, and whether each column has a field.
// A column without a field of its name takes one that it has as an alias in e, which may be nil, even if another
// column has that name. Otherwise it takes an unused field that has the column's name as an alias.
func matchAvroFields(s *schema.Shape, columns []types.Field, e *Evolution) (fields [][]int, filled []bool) {
	fields, filled = make([][]int, len(s.Fields)), make([]bool, len(columns))
	assign := func(field, column int) {
		if column >= 0 && !filled[column] {
			fields[field], filled[column] = append(fields[field], column), true
		}
	}
	written := map[string]int{}
	for field, column := range match(columns, len(s.Fields), func(i int) string { return s.Fields[i].Name }) {
		written[s.Fields[field].Name] = field
		assign(field, column)
	}
	for column, c := range columns {
		if known := e.field(c.Name); known != nil {
			for _, alias := range known.Aliases {
				if field, found := written[alias]; found {
					assign(field, column)
				}
			}
		}
	}
	byName := newNames(columns)
	for field := range s.Fields {
		for _, alias := range s.Fields[field].Aliases {
			if column, _ := byName.find([]byte(alias)); len(fields[field]) == 0 {
				assign(field, column)
			}
		}
	}
	return fields, filled
}

// columnDefault is the value of a column that a writer's schema lacks, or the reason why it has none.
type columnDefault struct {
	column int
	value  types.Value
	err    error
}

// defaults returns those of the wanted columns that are not filled. A nil wanted means all.
func (e *Evolution) defaults(columns []types.Field, wanted, filled []bool) (all []columnDefault) {
	for i, c := range columns {
		switch field := e.field(c.Name); {
		case field == nil, wanted != nil && !wanted[i], filled[i]:
		case field.BadDefault:
			all = append(all, columnDefault{i, types.NullValue, inColumn(c.Name, mismatch(c.Type.Kind))})
		case field.Default != nil:
			v, _ := types.ReadValue(field.Default)
			all = append(all, columnDefault{column: i, value: v})
		}
	}
	return all
}
