package format

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errAvro       = errors.New("the bytes are not a value of their Avro schema")
	errNotARecord = errors.New("the value is not an Avro record: to read it into a single column, set WRAP_SINGLE_VALUE=false")
)

// avroInput is the unread part of a payload. After the first error it yields zeros.
type avroInput struct {
	data  []byte
	arena *types.Arena
	err   error
	// steps is the number of values that may still be visited. It bounds the work for values that
	// take no bytes.
	steps int
}

func (in *avroInput) fail(err error) {
	if in.err == nil && err != nil {
		in.data, in.err = nil, err
	}
}

// check returns v, and records err.
func (in *avroInput) check(v types.Value, err error) types.Value {
	in.fail(err)
	return v
}

// step counts a value, and reports whether reading goes on.
func (in *avroInput) step() bool {
	if in.steps--; in.steps < 0 {
		in.fail(errTooLarge)
	}
	return in.err == nil
}

func (in *avroInput) long() int64 {
	n, size := binary.Varint(in.data)
	if size <= 0 {
		in.fail(errAvro)
		return 0
	}
	in.data = in.data[size:]
	return n
}

// index reads a number from 0 to count-1, or returns -1.
func (in *avroInput) index(count int) int {
	if i := in.long(); in.err == nil && i >= 0 && i < int64(count) {
		return int(i)
	}
	in.fail(errAvro)
	return -1
}

func (in *avroInput) take(size int64) (b []byte) {
	if size < 0 || size > int64(len(in.data)) {
		in.fail(errAvro)
		return nil
	}
	b, in.data = in.data[:size:size], in.data[size:]
	return b
}

// fixed reads a little-endian number of size bytes.
func (in *avroInput) fixed(size int64) uint64 {
	var b [8]byte
	copy(b[:], in.take(size))
	return binary.LittleEndian.Uint64(b[:])
}

// next reports whether an array or map has another item. left counts the items of the current block.
func (in *avroInput) next(left *int64) bool {
	if *left == 0 {
		if *left = in.long(); *left < 0 {
			*left = -*left
			in.long() // the block's size in bytes
		}
	}
	*left--
	return *left != -1 && in.step()
}

func (in *avroInput) skip(s *schema.Shape, depth int) {
	if depth > maxDepth {
		in.fail(errTooDeep)
	}
	if !in.step() {
		return
	}
	switch s.Kind {
	case "int", "long", "enum":
		in.long()
	case "string", "bytes":
		in.take(in.long())
	case "union":
		if i := in.index(len(s.Branches)); i >= 0 {
			in.skip(s.Branches[i], depth)
		}
	case "boolean":
		in.take(1)
	case "float":
		in.take(4)
	case "double":
		in.take(8)
	case "fixed":
		in.take(int64(s.Size))
	case "record":
		for i := 0; i < len(s.Fields) && in.err == nil; i++ {
			in.skip(s.Fields[i].Shape, depth+1)
		}
	case "array", "map":
		for left := int64(0); in.next(&left); {
			if s.Kind == "map" {
				in.take(in.long())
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
	readers map[avroPair]avroReader
	items   map[*types.Type]*types.Type
}

type avroPair struct {
	shape *schema.Shape
	typ   *types.Type
}

func avroRowReader(s *schema.Shape, columns []types.Field, wanted []bool, unwrapped bool) readFunc {
	c := avroCompiler{map[avroPair]avroReader{}, map[*types.Type]*types.Type{}}
	branches := []*schema.Shape{s}
	if s.Kind == "union" && !unwrapped {
		branches = s.Branches
	}
	readers := make([]func(*avroInput, []types.Value), len(branches))
	for i, branch := range branches {
		switch {
		case unwrapped && wanted[0]:
			read := c.reader(branch, columns[0].Type)
			readers[i] = func(in *avroInput, row []types.Value) { row[0] = read(in) }
		case unwrapped || branch.Kind == "null":
			readers[i] = func(in *avroInput, _ []types.Value) { in.skip(branch, 0) }
		case branch.Kind == "record":
			readers[i] = c.record(branch, columns, wanted)
		default:
			readers[i] = func(in *avroInput, _ []types.Value) { in.fail(errNotARecord) }
		}
	}
	in := new(avroInput)
	return func(data []byte, row []types.Value, a *types.Arena) (bool, error) {
		*in = avroInput{data: data, arena: a, steps: maxEmptyValues + 8*len(data)}
		i := 0
		if s.Kind == "union" && !unwrapped {
			if i = in.index(len(branches)); i < 0 {
				return false, in.err
			}
		}
		readers[i](in, row)
		return branches[i].Kind == "null", in.err
	}
}

// record returns a function that reads a record's fields into the wanted columns, or into all of
// them if wanted is nil.
func (c avroCompiler) record(s *schema.Shape, columns []types.Field, wanted []bool) func(*avroInput, []types.Value) {
	positions := match(columns, len(s.Fields), func(i int) string { return s.Fields[i].Name })
	readers := make([]avroReader, len(positions))
	for i, column := range positions {
		if column >= 0 && (wanted == nil || wanted[column]) {
			readers[i] = c.reader(s.Fields[i].Shape, columns[column].Type)
		}
	}
	return func(in *avroInput, row []types.Value) {
		for i := 0; i < len(readers) && in.step(); i++ {
			if readers[i] == nil {
				in.skip(s.Fields[i].Shape, 1)
			} else if row[positions[i]] = readers[i](in); in.err != nil {
				in.err = inColumn(columns[positions[i]].Name, in.err)
			}
		}
	}
}

func (c avroCompiler) reader(s *schema.Shape, t *types.Type) avroReader {
	pair := avroPair{s, t}
	if c.readers[pair] == nil {
		c.readers[pair] = c.compile(s, t)
	}
	return c.readers[pair]
}

func (c avroCompiler) compile(s *schema.Shape, t *types.Type) avroReader {
	var b builder
	switch {
	case s.Kind == "null":
		return func(*avroInput) types.Value { return types.NullValue }
	case s.Kind == "union":
		return c.union(s, t)
	case s.Kind == "record" && t.Kind == types.Struct:
		read, fields := c.record(s, t.Fields, nil), make([]types.Value, len(t.Fields))
		return func(in *avroInput) types.Value {
			setNull(fields)
			read(in, fields)
			return in.check(b.structOf(fields, in.arena))
		}
	case s.Kind == "array" && t.Elem != nil:
		if c.items[t] == nil {
			c.items[t] = itemType(t)
		}
		read := c.reader(s.Element, c.items[t])
		return func(in *avroInput) types.Value {
			b.reset()
			for left := int64(0); in.next(&left); {
				in.fail(b.addItem(t.Kind, read(in)))
			}
			return b.finish(in.arena)
		}
	case s.Kind == "map" && t.Kind == types.Map:
		read := c.reader(s.Element, t.Elem)
		return func(in *avroInput) types.Value {
			b.reset()
			for left := int64(0); in.next(&left); {
				key := stringValue(in.take(in.long()))
				in.fail(b.addEntry(key, read(in)))
			}
			return b.finish(in.arena)
		}
	}
	return avroScalarReader(s, t)
}

// union reads the branch that a value has. A union of several types may also be read as a STRUCT
// with a field for each, as Infer describes it.
func (c avroCompiler) union(s *schema.Shape, t *types.Type) avroReader {
	readers := make([]avroReader, len(s.Branches))
	positions := match(t.Fields, len(s.Branches), func(i int) string { return branchName(s.Branches[i]) })
	several := len(valueBranches(s)) > 1
	for i, branch := range s.Branches {
		if !several || positions[i] < 0 || branch.Kind == "null" {
			readers[i] = c.reader(branch, t)
			continue
		}
		var b builder
		read, fields := c.reader(branch, t.Fields[positions[i]].Type), make([]types.Value, len(t.Fields))
		setNull(fields)
		readers[i] = func(in *avroInput) types.Value {
			fields[positions[i]] = read(in)
			return in.check(b.structOf(fields, in.arena))
		}
	}
	return func(in *avroInput) types.Value {
		if i := in.index(len(readers)); i >= 0 {
			return readers[i](in)
		}
		return types.NullValue
	}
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
		read = func(in *avroInput) types.Value { return types.BoolValue(in.fixed(1) != 0) }
	case "int", "long":
		read = func(in *avroInput) types.Value { return types.Value{Int: in.long()} }
		if units := unitsPerMs(s, t); units > 1 {
			read = func(in *avroInput) types.Value { return types.Value{Int: floorDiv(in.long(), units)} }
		}
	case "float":
		read = func(in *avroInput) types.Value {
			return types.DoubleValue(float64(math.Float32frombits(uint32(in.fixed(4)))))
		}
	case "double":
		read = func(in *avroInput) types.Value { return types.Value{Int: int64(in.fixed(8))} }
	case "string":
		read = func(in *avroInput) types.Value { return stringValue(in.take(in.long())) }
	case "bytes":
		read = func(in *avroInput) types.Value { return types.Value{Bytes: in.take(in.long())} }
	case "fixed":
		read = func(in *avroInput) types.Value { return types.Value{Bytes: in.take(int64(s.Size))} }
	case "enum":
		read = func(in *avroInput) (v types.Value) {
			if i := in.index(len(s.Symbols)); i >= 0 {
				v.Bytes = in.arena.Keep(append(in.arena.Begin(), s.Symbols[i]...))
			}
			return v
		}
	default:
		return func(in *avroInput) types.Value { return in.check(types.NullValue, mismatch(t.Kind)) }
	}
	from := scalarType(s)
	switch {
	case from.Kind == types.Decimal && t.Kind != types.Bytes:
		return func(in *avroInput) types.Value { return in.check(readDecimal(read(in).Bytes, s.Scale, t, in.arena)) }
	case from.Kind == types.Decimal, from.Kind == t.Kind && (!isInteger(t.Kind) || t.Kind == types.BigInt):
		return read
	}
	return func(in *avroInput) types.Value { return in.check(convert(from, read(in), t, in.arena)) }
}

// floorDiv divides by a positive number, and rounds down.
func floorDiv(n, divisor int64) int64 {
	if n%divisor < 0 {
		return n/divisor - 1
	}
	return n / divisor
}
