package format

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNotARecord = errors.New("the value is not an Avro record: to read it into a single column, set WRAP_SINGLE_VALUE=false")

// avroInput is the unread part of a payload.
type avroInput struct {
	schema.AvroReader
	reading *reading
}

func newAvroInput(data []byte, a *reading) avroInput {
	return avroInput{schema.NewAvroReader(data, maxEmptyValues+8*len(data), errTooLarge), a}
}

// check returns v, and records err.
func (in *avroInput) check(v types.Value, err error) types.Value {
	in.Fail(err)
	return v
}

// next reports whether an array or map has another item, and counts it.
func (in *avroInput) next(left *int64) bool { return in.Next(left) && in.Step(1) }

func (in *avroInput) skip(s *schema.Shape, depth int) {
	if depth > maxDepth {
		in.Fail(errTooDeep)
	}
	if !in.Step(1) {
		return
	}
	switch s.Kind {
	case "int":
		in.Int()
	case "long":
		in.Long()
	case "enum":
		in.Index(len(s.Symbols))
	case "string", "bytes":
		in.Bytes()
	case "union":
		if i, ok := in.Index(len(s.Branches)); ok {
			in.skip(s.Branches[i], depth)
		}
	case "boolean":
		in.Bool()
	case "float":
		in.Float()
	case "double":
		in.Double()
	case "fixed":
		in.Fixed(s.Size)
	case "record":
		for i := 0; i < len(s.Fields) && in.Err == nil; i++ {
			in.skip(s.Fields[i].Shape, depth+1)
		}
	case "array", "map":
		for left := int64(0); in.next(&left); {
			if s.Kind == "map" {
				in.Bytes()
			}
			in.skip(s.Element, depth+1)
		}
	}
}

// avroReader reads a value of one writer's type as one SQL type.
type avroReader func(in *avroInput) types.Value

// avroCompiler holds the readers that were compiled. Sharing them keeps the work polynomial for a
// schema that uses a named type many times.
type avroCompiler struct {
	readers map[avroTarget]avroReader
	items   map[*types.Type]*types.Type
	// connect is Spec.Connect.
	connect bool
}

type avroTarget struct {
	shape     *schema.Shape
	typ       *types.Type
	evolution *Evolution
}

func newAvroCompiler(s Spec) avroCompiler {
	return avroCompiler{map[avroTarget]avroReader{}, map[*types.Type]*types.Type{}, s.Connect}
}

func avroRowReader(s *schema.Shape, columns []types.Field, wanted []bool, spec Spec) readFunc {
	c, unwrapped, e := newAvroCompiler(spec), spec.Unwrapped, spec.Evolution
	branches := []*schema.Shape{s}
	if s.Kind == "union" && !unwrapped {
		branches = s.Branches
	}
	readers := make([]func(*avroInput, []types.Value), len(branches))
	for i, branch := range branches {
		switch {
		case unwrapped && wanted[0]:
			read := c.reader(branch, columns[0].Type, e)
			readers[i] = func(in *avroInput, row []types.Value) { row[0] = read(in) }
		case unwrapped || branch.Kind == "null":
			readers[i] = func(in *avroInput, _ []types.Value) { in.skip(branch, 0) }
		case branch.Kind == "record":
			readers[i] = c.record(branch, columns, wanted, e)
		default:
			readers[i] = func(in *avroInput, _ []types.Value) { in.Fail(errNotARecord) }
		}
	}
	in := new(avroInput)
	return func(data []byte, row []types.Value, a *reading) (bool, error) {
		*in = newAvroInput(data, a)
		i := 0
		if s.Kind == "union" && !unwrapped {
			i, _ = in.Index(len(branches))
			if in.Err != nil {
				return false, in.Err
			}
		}
		readers[i](in, row)
		return branches[i].Kind == "null", in.Err
	}
}

// record returns a function that reads a record's fields into the wanted columns, or into all of
// them if wanted is nil.
func (c avroCompiler) record(s *schema.Shape, columns []types.Field, wanted []bool, e *Evolution) func(*avroInput, []types.Value) {
	fields, filled := matchAvroFields(s, columns, e)
	defaults := e.defaults(columns, wanted, filled)
	var reads []fieldRead
	for i, positions := range fields {
		shape := s.Fields[i].Shape
		positions = slices.DeleteFunc(positions, func(column int) bool { return wanted != nil && !wanted[column] })
		if len(positions) == 0 {
			reads = append(reads, fieldRead{shape: shape})
		}
		for j, column := range positions {
			read := c.reader(shape, columns[column].Type, e.field(columns[column].Name))
			if j < len(positions)-1 {
				read = read.peeking()
			}
			reads = append(reads, fieldRead{shape, read, column})
		}
	}
	return func(in *avroInput, row []types.Value) {
		for i := range defaults {
			row[defaults[i].column] = in.check(defaults[i].value, defaults[i].err)
		}
		for i := 0; i < len(reads) && in.Step(1); i++ {
			if r := &reads[i]; r.read == nil {
				in.skip(r.shape, 1)
			} else {
				row[r.column] = r.read(in)
				if in.Err != nil {
					in.Err = inColumn(columns[r.column].Name, in.Err)
				} else if in.reading.unnamed {
					in.reading.nameLoss(columns[r.column].Name)
				}
			}
		}
	}
}

// fieldRead reads a record's field into a column, or skips it if read is nil.
type fieldRead struct {
	shape  *schema.Shape
	read   avroReader
	column int
}

// peeking returns a reader that leaves its value in the input, for another column.
func (read avroReader) peeking() avroReader {
	return func(in *avroInput) types.Value {
		data := in.Rest
		v := read(in)
		if in.Err == nil {
			in.Rest = data
		}
		return v
	}
}

func (c avroCompiler) reader(s *schema.Shape, t *types.Type, e *Evolution) avroReader {
	target := avroTarget{s, t, e}
	if c.readers[target] == nil {
		c.readers[target] = c.compile(s, t, e)
	}
	return c.readers[target]
}

func (c avroCompiler) compile(s *schema.Shape, t *types.Type, e *Evolution) avroReader {
	var b builder
	switch l := logicalTypeOf(cmp.Or(s.Connect.Name, s.Name), t); {
	case c.connect && l != nil:
		read := c.reader(s, l.bare, nil)
		return func(in *avroInput) types.Value { return in.check(l.read(read(in), in.reading)) }
	case s.Kind == "null":
		return func(*avroInput) types.Value { return types.NullValue }
	case s.Kind == "union":
		return c.union(s, t, e)
	case s.Kind == "record" && t.Kind == types.Struct:
		read, fields := c.record(s, t.Fields, nil, e), make([]types.Value, len(t.Fields))
		return func(in *avroInput) types.Value {
			setNull(fields)
			read(in, fields)
			return in.check(b.structOf(fields, in.reading.Arena))
		}
	case s.Kind == "array" && t.Elem != nil:
		if c.items[t] == nil {
			c.items[t] = itemType(t)
		}
		read := c.reader(s.Element, c.items[t], e)
		return func(in *avroInput) types.Value {
			b.reset()
			for left := int64(0); in.next(&left); {
				in.Fail(b.addItem(t.Kind, read(in)))
			}
			return b.finish(in.reading.Arena)
		}
	case s.Kind == "map" && t.Kind == types.Map:
		read := c.reader(s.Element, t.Elem, e)
		return func(in *avroInput) types.Value {
			b.reset()
			for left := int64(0); in.next(&left); {
				key := stringValue(in.Bytes(), in.reading)
				in.Fail(b.addEntry(key, read(in)))
			}
			return b.finish(in.reading.Arena)
		}
	}
	return avroScalarReader(s, t)
}

// union reads the branch that a value has. A union of several types may also be read as a STRUCT
// with a field for each, as Infer describes it.
func (c avroCompiler) union(s *schema.Shape, t *types.Type, e *Evolution) avroReader {
	readers := make([]avroReader, len(s.Branches))
	positions := branchFields(s, t)
	for i, branch := range s.Branches {
		if positions[i] < 0 {
			readers[i] = c.reader(branch, t, e)
			continue
		}
		var b builder
		field := t.Fields[positions[i]]
		read, fields := c.reader(branch, field.Type, e.field(field.Name)), make([]types.Value, len(t.Fields))
		setNull(fields)
		readers[i] = func(in *avroInput) types.Value {
			fields[positions[i]] = read(in)
			return in.check(b.structOf(fields, in.reading.Arena))
		}
	}
	return func(in *avroInput) types.Value {
		if i, ok := in.Index(len(readers)); ok {
			return readers[i](in)
		}
		return types.NullValue
	}
}

// branchFields returns for each branch of a union the field of t that holds it, or -1 if t itself does.
func branchFields(s *schema.Shape, t *types.Type) []int {
	positions := match(t.Fields, len(s.Branches), func(i int) string { return branchName(s.Branches[i]) })
	several := len(valueBranches(s)) > 1
	for i, branch := range s.Branches {
		if !several || branch.Kind == "null" {
			positions[i] = -1
		}
	}
	return positions
}

// valueBranches returns the branches of a union other than null.
func valueBranches(s *schema.Shape) []*schema.Shape {
	return slices.DeleteFunc(slices.Clone(s.Branches), func(b *schema.Shape) bool { return b.Kind == "null" })
}

func branchName(s *schema.Shape) string {
	if s.Name == "" {
		return s.Kind
	}
	_, short := splitName(s.Name)
	return short
}

// unitsPerMs returns how many units of a logical type are one unit of a column's type.
func unitsPerMs(s *schema.Shape, t *types.Type) int64 {
	switch {
	case t.Kind != types.Time && t.Kind != types.Timestamp:
	case strings.HasSuffix(s.Logical, "-micros"):
		return 1e3
	case strings.HasSuffix(s.Logical, "-nanos"):
		return 1e6
	}
	return 1
}

func avroScalarReader(s *schema.Shape, t *types.Type) avroReader {
	var read avroReader
	switch s.Kind {
	case "boolean":
		read = func(in *avroInput) types.Value { return types.BoolValue(in.Bool()) }
	case "int":
		read = func(in *avroInput) types.Value { return types.Value{Int: in.Int()} }
	case "long":
		read = func(in *avroInput) types.Value { return types.Value{Int: in.Long()} }
		if units := unitsPerMs(s, t); units > 1 {
			read = func(in *avroInput) types.Value { return types.Value{Int: floorDiv(in.Long(), units)} }
		}
	case "float":
		read = func(in *avroInput) types.Value { return types.DoubleValue(float64(in.Float())) }
	case "double":
		read = func(in *avroInput) types.Value { return types.Value{Int: int64(math.Float64bits(in.Double()))} }
	case "string":
		read = func(in *avroInput) types.Value { return stringValue(in.Bytes(), in.reading) }
	case "bytes":
		read = func(in *avroInput) types.Value { return types.Value{Bytes: in.Bytes()} }
	case "fixed":
		read = func(in *avroInput) types.Value { return types.Value{Bytes: in.Fixed(s.Size)} }
	case "enum":
		read = func(in *avroInput) (v types.Value) {
			if i, ok := in.Index(len(s.Symbols)); ok {
				v.Bytes = in.reading.Keep(append(in.reading.Begin(), s.Symbols[i]...))
			}
			return v
		}
	default:
		return func(in *avroInput) types.Value { return in.check(types.NullValue, mismatch(t.Kind)) }
	}
	from := scalarType(s)
	switch {
	case from.Kind == types.Decimal && t.Kind != types.Bytes:
		return func(in *avroInput) types.Value {
			return in.check(readDecimal(read(in).Bytes, s.Scale, t, types.HalfUp, in.reading))
		}
	case from.Kind == types.Decimal, from.Kind == t.Kind && (!isInteger(t.Kind) || t.Kind == types.BigInt):
		return read
	}
	return func(in *avroInput) types.Value { return in.check(convert(from, read(in), t, in.reading)) }
}

// floorDiv divides by a positive number, and rounds down.
func floorDiv(n, divisor int64) int64 {
	if n%divisor < 0 {
		return n/divisor - 1
	}
	return n / divisor
}
