package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// A row is its length and then, for each leaf, the length of its cells and the cells. A cell is the
// repetition level, the definition level, and a value with its length plus one; 0 means null. Lengths
// are uvarints. Rows never outlive the process.

// levels are Parquet's levels at a position in a value.
type levels struct {
	repetition, definition byte
	// lists counts the arrays and maps around the position.
	lists byte
}

// AppendRow appends a value of the table's schema as a row. Its error names the field that does not fit.
func (t *Table) AppendRow(dst []byte, v data.Value) ([]byte, error) {
	for i := range t.cells {
		t.cells[i] = t.cells[i][:0]
	}
	if t.wrapped {
		v = data.Struct([]data.Value{v})
	}
	if err := t.shred(t.root, v, levels{}); err != nil {
		return dst, err
	}
	t.text = t.text[:0]
	for _, cells := range t.cells {
		t.text = append(binary.AppendUvarint(t.text, uint64(len(cells))), cells...)
	}
	return append(binary.AppendUvarint(dst, uint64(len(t.text))), t.text...), nil
}

// shred adds the cells of a value to the field's leaves.
func (t *Table) shred(f *field, v data.Value, at levels) error {
	if v.IsNull() && !f.optional {
		v = f.schema.Default
	}
	switch {
	case v.IsNull() && f.optional:
		t.addNulls(f, at)
		return nil
	case f.schema != nil && v.Kind() != f.schema.Type.Kind():
		return fmt.Errorf("the field %q is %s, but its schema says %s", f.name, v.Kind(), f.schema.Type)
	case f.optional:
		at.definition++
	}
	if f.children == nil {
		return t.addLeaf(f, v, at)
	}
	items := v.Items()
	if v.Kind() != data.KindStruct {
		if len(items) == 0 {
			t.addNulls(f, at)
		}
		at.definition++
		at.lists++
	}
	for i, item := range items {
		if i == len(f.children) { // the second element or entry, and all later ones, repeat this list
			at.repetition = at.lists
		}
		if err := t.shred(f.children[i%len(f.children)], item, at); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) addNulls(f *field, at levels) {
	for leaf := f.first; leaf < f.end; leaf++ {
		t.cells[leaf] = append(t.cells[leaf], at.repetition, at.definition, 0)
	}
}

func (t *Table) addLeaf(f *field, v data.Value, at levels) (err error) {
	if t.text, err = f.appendPlain(t.text[:0], v); err != nil {
		return fmt.Errorf("the field %q: %w", f.name, err)
	}
	cell := append(t.cells[f.first], at.repetition, at.definition)
	t.cells[f.first] = append(binary.AppendUvarint(cell, uint64(len(t.text))+1), t.text...)
	return nil
}

// appendPlain appends a value in the form that parquet.Kind.Value reads.
func (f *field) appendPlain(dst []byte, v data.Value) ([]byte, error) {
	s := f.schema
	if s == nil {
		return convert.AppendJSON(dst, data.Datum{Value: v})
	}
	if f.toMicros != nil {
		micros, err := f.toMicros(v)
		return parquet.Int64Value(micros).AppendBytes(dst), err
	}
	switch s.Type {
	case data.TypeInt8, data.TypeInt16, data.TypeInt32:
		if high := v.Int() >> (bitsOf(s.Type) - 1); high != 0 && high != -1 {
			return dst, fmt.Errorf("the number does not fit in %s", s.Type)
		}
		return parquet.Int32Value(int32(v.Int())).AppendBytes(dst), nil
	case data.TypeInt64:
		return parquet.Int64Value(v.Int()).AppendBytes(dst), nil
	case data.TypeFloat32:
		return parquet.FloatValue(float32(v.Float())).AppendBytes(dst), nil
	case data.TypeFloat64:
		return parquet.DoubleValue(v.Float()).AppendBytes(dst), nil
	case data.TypeBoolean:
		return parquet.BooleanValue(v.Bool()).AppendBytes(dst), nil
	case data.TypeString:
		if !utf8.Valid(v.Bytes()) { // readers would refuse the whole file
			return dst, errors.New("the text is not UTF-8")
		}
	default:
		if s.Name == data.DecimalName {
			return f.appendDecimal(dst, v.Bytes())
		}
	}
	return append(dst, v.Bytes()...), nil
}

func (f *field) appendDecimal(dst, unscaled []byte) ([]byte, error) {
	if f.bound == nil {
		return data.AppendDecimal(dst, unscaled, f.schema.Scale()), nil
	}
	n := data.Unscaled(unscaled)
	if n.CmpAbs(f.bound) >= 0 {
		return dst, errors.New("the decimal has more digits than its precision, which is 38 unless the schema names one")
	}
	return data.AppendUnscaled(dst, n), nil
}

// parseRow appends the values of a row, without its length, to dst. They point into the row.
func (t *Table) parseRow(dst parquet.Row, row []byte) parquet.Row {
	for leaf, kind := range t.kinds {
		size, n := binary.Uvarint(row)
		cells := row[n : n+int(size)]
		for row = row[n+int(size):]; len(cells) > 0; {
			repetition, definition := int(cells[0]), int(cells[1])
			size, n := binary.Uvarint(cells[2:])
			var v parquet.Value
			cells = cells[2+n:]
			if size > 0 {
				v, cells = kind.Value(cells[:size-1]), cells[size-1:]
			}
			dst = append(dst, v.Level(repetition, definition, leaf))
		}
	}
	return dst
}
