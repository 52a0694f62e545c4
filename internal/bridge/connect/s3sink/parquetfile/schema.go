package parquetfile

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// valueColumn names the only column of a table whose values are not structs.
const valueColumn = "value"

// Table converts the values of one schema. It is not safe for concurrent use.
type Table struct {
	schema *parquet.Schema
	// root has a child for each top-level column. wrapped means that a value is its only child.
	root    *field
	wrapped bool
	logical bool
	// kinds and cells have an element for each leaf. cells collects the row that is being appended.
	kinds []parquet.Kind
	cells [][]byte
	text  []byte
}

// field is a node of the schema, with the leaves from first up to but excluding end.
type field struct {
	name       string
	schema     *data.Schema // nil for JSON
	optional   bool
	first, end int
	// children are a struct's fields, an array's element, or a map's key and value.
	children []*field
	// bound is 10^precision for a decimal that is stored as one, and nil otherwise.
	bound *big.Int
	// toMicros, if not nil, converts a value for a column of timestamps in microseconds.
	toMicros func(data.Value) (int64, error)
}

// NewTable returns the table for a schema. A struct has a column for each field. Any other schema has
// the one column "value", and without a schema that column holds JSON. With logical, all dates and
// times get Parquet's types, and otherwise only Connect's own.
func NewTable(schema *data.Schema, logical bool) (*Table, error) {
	t := &Table{logical: logical, wrapped: schema == nil || schema.Type != data.TypeStruct}
	top := &data.Schema{Type: data.TypeStruct, Fields: []data.Field{{Name: valueColumn, Schema: schema}}}
	if !t.wrapped {
		top.Fields = schema.Fields
	}
	root, node, err := t.compile("record", top, 0)
	if err != nil {
		return nil, err
	}
	t.root, t.schema, t.cells = root, parquet.NewSchema("record", node), make([][]byte, len(t.kinds))
	return t, nil
}

// Columns describes the columns. Two tables with the same description can share a file.
func (t *Table) Columns() string { return t.schema.String() }

func (t *Table) compile(name string, s *data.Schema, depth int) (f *field, node parquet.Node, err error) {
	f = &field{name: name, schema: s, optional: s == nil || s.Optional, first: len(t.kinds)}
	switch {
	case depth > maxDepth:
		return nil, nil, fmt.Errorf("the schema has more than %d levels", maxDepth)
	case len(t.kinds) >= maxColumns:
		return nil, nil, fmt.Errorf("the schema has more than %d columns", maxColumns)
	case s != nil && s.Type >= data.TypeArray:
		if node, err = t.compileNested(f, depth+1); err != nil {
			return nil, nil, err
		}
	default:
		if t.logical {
			node = f.temporalLeaf()
		}
		if node == nil {
			node = f.leaf()
		}
		t.kinds = append(t.kinds, node.Type().Kind())
	}
	f.end = len(t.kinds)
	if f.optional {
		node = parquet.Optional(node)
	}
	return f, node, nil
}

func (t *Table) compileNested(f *field, depth int) (parquet.Node, error) {
	members := f.schema.Fields
	switch f.schema.Type {
	case data.TypeArray:
		members = []data.Field{{Name: f.name, Schema: f.schema.Element}}
	case data.TypeMap:
		key := *f.schema.Key
		key.Optional = false // Parquet has no null keys
		members = []data.Field{{Name: f.name, Schema: &key}, {Name: f.name, Schema: f.schema.Element}}
	default:
	}
	var nodes []parquet.Node
	for _, m := range members {
		child, node, err := t.compile(m.Name, m.Schema, depth)
		if err != nil {
			return nil, err
		}
		f.children, nodes = append(f.children, child), append(nodes, node)
	}
	switch f.schema.Type {
	case data.TypeArray:
		return parquet.List(nodes[0]), nil
	case data.TypeMap:
		return parquet.Map(nodes[0], nodes[1]), nil
	default:
		return groupOf(members, nodes)
	}
}

// orderedGroup keeps the fields in the schema's order, which parquet.Group would sort by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

// Fields implements parquet.Node.
func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func groupOf(members []data.Field, nodes []parquet.Node) (parquet.Node, error) {
	if len(members) == 0 {
		return nil, errors.New("a struct without fields cannot be stored in Parquet")
	}
	g, position := orderedGroup{Group: parquet.Group{}}, map[string]int{}
	for i, m := range members {
		if g.Group[m.Name] != nil {
			return nil, fmt.Errorf("a struct has two fields named %q", m.Name)
		}
		g.Group[m.Name], position[m.Name] = nodes[i], i
	}
	g.fields = g.Group.Fields()
	slices.SortFunc(g.fields, func(a, b parquet.Field) int { return position[a.Name()] - position[b.Name()] })
	return g, nil
}

// leaf returns the column of a field that has no children.
func (f *field) leaf() parquet.Node {
	s := f.schema
	switch {
	case s == nil:
		return parquet.JSON()
	case s.Type == data.TypeBytes && s.Name == data.DecimalName:
		return f.decimal()
	case s.Type == data.TypeInt32 && s.Name == data.DateName:
		return parquet.Date()
	case s.Type == data.TypeInt32 && s.Name == data.TimeName:
		return parquet.Time(parquet.Millisecond)
	case s.Type == data.TypeInt64 && s.Name == data.TimestampName:
		return parquet.Timestamp(parquet.Millisecond)
	}
	switch s.Type {
	case data.TypeInt8, data.TypeInt16, data.TypeInt32, data.TypeInt64:
		return parquet.Int(bitsOf(s.Type))
	case data.TypeFloat32:
		return parquet.Leaf(parquet.FloatType)
	case data.TypeFloat64:
		return parquet.Leaf(parquet.DoubleType)
	case data.TypeBoolean:
		return parquet.Leaf(parquet.BooleanType)
	case data.TypeString:
		return parquet.String()
	default:
		return parquet.Leaf(parquet.ByteArrayType)
	}
}

// bitsOf returns the width of an integer type.
func bitsOf(t data.Type) int { return 8 << (t - data.TypeInt8) }

// decimal returns a decimal column, or a text column for a type that readers would round or refuse.
func (f *field) decimal() parquet.Node {
	precision, err := strconv.Atoi(f.schema.Parameter(data.PrecisionParameter))
	if err != nil {
		precision = usualPrecision
	}
	scale := f.schema.Scale()
	if precision < 1 || precision > usualPrecision || scale < 0 || scale > precision {
		return parquet.String()
	}
	f.bound = new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil)
	return parquet.Decimal(scale, precision, parquet.ByteArrayType)
}
