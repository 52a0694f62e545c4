package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var (
	errRequired  = errors.New("the value is NULL, but the schema requires a value")
	errSymbol    = errors.New("the value is not a symbol of the schema's enum")
	errFixedSize = errors.New("the value does not have the size that the schema requires")
)

// valueWriter appends a value of one SQL type as one type of a schema.
type valueWriter func(dst []byte, v types.Value) ([]byte, error)

func cannotWrite(t *types.Type, as string) error {
	return fmt.Errorf("the type %s cannot be written as the schema's %s: cast it, or use another schema", t, as)
}

func avroRowWriter(s *schema.Shape, columns []types.Field, unwrapped bool) (rowWriter, error) {
	if unwrapped {
		write, err := avroWriter(s, columns[0].Type)
		return func(dst []byte, row []types.Value) ([]byte, error) { return write(dst, row[0]) }, err
	}
	if s.Kind != "union" {
		return avroRecordWriter(s, columns)
	}
	// Infer has seen to it that a record is the only branch other than null.
	branch := slices.IndexFunc(s.Branches, func(b *schema.Shape) bool { return b.Kind != "null" })
	write, err := avroRecordWriter(s.Branches[branch], columns)
	return func(dst []byte, row []types.Value) ([]byte, error) {
		return write(binary.AppendVarint(dst, int64(branch)), row)
	}, err
}

// avroRecordWriter writes a field's default if it has no column, or if the column is NULL and the
// field cannot be.
func avroRecordWriter(s *schema.Shape, columns []types.Field) (_ rowWriter, err error) {
	positions := match(columns, len(s.Fields), func(i int) string { return s.Fields[i].Name })
	writers, absent := make([]valueWriter, len(positions)), make([][]byte, len(positions))
	for i, f := range s.Fields {
		null := nullBranch(f.Shape)
		switch {
		case f.HasDefault && (positions[i] < 0 || null < 0):
			absent[i] = append([]byte{}, f.Default...)
		case null >= 0:
			absent[i] = binary.AppendVarint(nil, int64(null))
		case positions[i] < 0:
			return nil, fmt.Errorf("the schema's field %s has no default: add a column for it", types.QuoteName(f.Name))
		}
		if positions[i] >= 0 {
			if writers[i], err = avroWriter(f.Shape, columns[positions[i]].Type); err != nil {
				return nil, inColumn(f.Name, err)
			}
		}
	}
	return func(dst []byte, row []types.Value) (_ []byte, err error) {
		for i, column := range positions {
			if column < 0 || row[column].Null && absent[i] != nil {
				dst = append(dst, absent[i]...)
			} else if dst, err = writers[i](dst, row[column]); err != nil {
				return nil, inColumn(columns[column].Name, err)
			}
		}
		return dst, nil
	}, nil
}

func nullBranch(s *schema.Shape) int {
	return slices.IndexFunc(s.Branches, func(b *schema.Shape) bool { return b.Kind == "null" })
}

// avroWriter returns a writer that also takes NULL. Of a union it writes the first branch that fits.
func avroWriter(s *schema.Shape, t *types.Type) (valueWriter, error) {
	var branch []byte
	write, err := avroValueWriter(s, t)
	for i := 0; i < len(s.Branches) && err != nil; i++ {
		if s.Branches[i].Kind != "null" {
			branch = binary.AppendVarint(nil, int64(i))
			write, err = avroValueWriter(s.Branches[i], t)
		}
	}
	null := nullBranch(s)
	return func(dst []byte, v types.Value) ([]byte, error) {
		switch {
		case !v.Null:
			return write(append(dst, branch...), v)
		case null < 0:
			return nil, errRequired
		}
		return binary.AppendVarint(dst, int64(null)), nil
	}, err
}

func avroValueWriter(s *schema.Shape, t *types.Type) (valueWriter, error) {
	switch {
	case s.Kind == "record" && t.Kind == types.Struct:
		write, err := avroRecordWriter(s, t.Fields)
		fields := make([]types.Value, len(t.Fields))
		return func(dst []byte, v types.Value) ([]byte, error) {
			split(v, fields)
			return write(dst, fields)
		}, err
	case s.Kind == "array" && t.Elem != nil:
		return avroItemsWriter(s.Element, t)
	case s.Kind == "map" && t.Kind == types.Map: // encoded as an array of pairs is
		pair := []schema.ShapeField{{Name: "key", Shape: &schema.Shape{Kind: "string"}}, {Name: "value", Shape: s.Element}}
		return avroItemsWriter(&schema.Shape{Kind: "record", Fields: pair}, t)
	case t.Kind == types.Decimal && scalarType(s).Kind == types.Decimal:
		return avroDecimalWriter(s, t), nil
	}
	if write := avroScalarWriter(s, t); write != nil {
		return write, nil
	}
	return nil, cannotWrite(t, s.Kind)
}

func avroItemsWriter(item *schema.Shape, t *types.Type) (valueWriter, error) {
	write, err := avroWriter(item, itemType(t))
	return func(dst []byte, v types.Value) (_ []byte, err error) {
		count := v.Len()
		if t.Kind == types.Map {
			count /= 2
		}
		if count > 0 {
			dst = binary.AppendVarint(dst, int64(count))
		}
		for rest := v.Bytes; count > 0 && err == nil; count-- {
			v, rest = cutItem(t.Kind, rest)
			dst, err = write(dst, v)
		}
		return append(dst, 0), err
	}, err
}

func avroDecimalWriter(s *schema.Shape, t *types.Type) valueWriter {
	var unscaled []byte
	to := scalarType(s)
	return func(dst []byte, v types.Value) (_ []byte, err error) {
		unscaled, err = appendUnscaled(unscaled[:0], t, v, to)
		switch {
		case err != nil:
			return nil, err
		case s.Kind == "bytes":
			return append(binary.AppendVarint(dst, int64(len(unscaled))), unscaled...), nil
		case len(unscaled) > s.Size || s.Size > types.MaxPrecision:
			return nil, errFixedSize
		}
		for range s.Size - len(unscaled) {
			dst = append(dst, byte(int8(unscaled[0])>>7))
		}
		return append(dst, unscaled...), nil
	}
}

// avroScalarWriter returns nil if the types do not fit.
func avroScalarWriter(s *schema.Shape, t *types.Type) valueWriter {
	switch kind := t.Kind; {
	case s.Kind == "boolean" && kind == types.Boolean:
		return func(dst []byte, v types.Value) ([]byte, error) { return append(dst, byte(v.Int)), nil }
	case s.Kind == "long" && isInteger(kind), s.Kind == "int" && isInteger(kind) && kafkaSize(t) == 4:
		units := unitsPerMs(s, t)
		return func(dst []byte, v types.Value) ([]byte, error) {
			if units > 1 && v.Int*units/units != v.Int {
				return nil, errRange
			}
			return binary.AppendVarint(dst, v.Int*units), nil
		}
	case s.Kind == "float" && kind == types.Double:
		return func(dst []byte, v types.Value) ([]byte, error) {
			return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(v.Double()))), nil
		}
	case s.Kind == "double" && kind == types.Double:
		return func(dst []byte, v types.Value) ([]byte, error) {
			return binary.LittleEndian.AppendUint64(dst, uint64(v.Int)), nil
		}
	case s.Kind == "string" && kind == types.String, s.Kind == "bytes" && kind == types.Bytes:
		return func(dst []byte, v types.Value) ([]byte, error) {
			return append(binary.AppendVarint(dst, int64(len(v.Bytes))), v.Bytes...), nil
		}
	case s.Kind == "fixed" && kind == types.Bytes:
		return func(dst []byte, v types.Value) ([]byte, error) {
			if len(v.Bytes) != s.Size {
				return nil, errFixedSize
			}
			return append(dst, v.Bytes...), nil
		}
	case s.Kind == "enum" && kind == types.String:
		return func(dst []byte, v types.Value) ([]byte, error) {
			if i := slices.Index(s.Symbols, string(v.Bytes)); i >= 0 {
				return binary.AppendVarint(dst, int64(i)), nil
			}
			return nil, errSymbol
		}
	}
	return nil
}
