package types

import (
	"encoding/binary"
	"slices"
)

// BatchRows is the most rows that operators pass on at a time.
const BatchRows = 1024

// Vector is a column of values of one type. Depending on Type.HoldsBytes, either Bytes or Ints
// has an element for each row; where Null is set, that element means nothing.
//
// The bytes belong to the record, Arena or store that they came from, and are valid until the
// batch has been processed. Copy what must last longer.
type Vector struct {
	Type  *Type
	Null  []bool
	Ints  []int64
	Bytes [][]byte

	holdsBytes bool
}

// Reset gives the vector a type and a number of rows, and reuses its memory. The values are
// undefined until they are set.
func (v *Vector) Reset(t *Type, rows int) {
	v.Type, v.holdsBytes = t, t.HoldsBytes()
	v.Null, v.Ints, v.Bytes = resize(v.Null, rows), v.Ints[:0], v.Bytes[:0]
	if v.holdsBytes {
		v.Bytes = resize(v.Bytes, rows)
	} else {
		v.Ints = resize(v.Ints, rows)
	}
}

func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// Len returns the number of rows.
func (v *Vector) Len() int { return len(v.Null) }

// At returns the value of a row.
func (v *Vector) At(row int) Value {
	switch {
	case v.Null[row]:
		return NullValue
	case v.holdsBytes:
		return Value{Bytes: v.Bytes[row]}
	default:
		return Value{Int: v.Ints[row]}
	}
}

// Load is At for loops that run for each value: it sets *dst field by field. A Value is too large for
// the compiler to keep in registers, and copying one that was just written stalls the processor.
func (v *Vector) Load(dst *Value, row int) {
	dst.Bytes, dst.Int, dst.Null = nil, 0, v.Null[row]
	switch {
	case dst.Null:
	case v.holdsBytes:
		dst.Bytes = v.Bytes[row]
	default:
		dst.Int = v.Ints[row]
	}
}

// Store is Set without a copy of the Value: see Load.
func (v *Vector) Store(row int, x *Value) {
	v.Null[row] = x.Null
	if v.holdsBytes {
		v.Bytes[row] = x.Bytes
	} else {
		v.Ints[row] = x.Int
	}
}

// AppendEncoded is AppendValue for the value of a row.
func (v *Vector) AppendEncoded(dst []byte, row int) []byte {
	switch {
	case v.Null[row]:
		return append(dst, tagNull)
	case !v.holdsBytes:
		return appendNumber(dst, v.Ints[row])
	case len(v.Bytes[row]) == 0:
		return appendNumber(dst, 0)
	}
	return appendBytes(dst, v.Bytes[row])
}

// Set replaces the value of a row. It does not copy the value's bytes.
func (v *Vector) Set(row int, x Value) { v.Store(row, &x) }

// Append adds a row. It does not copy the value's bytes.
func (v *Vector) Append(x Value) {
	v.Null = append(v.Null, x.Null)
	if v.holdsBytes {
		v.Bytes = append(v.Bytes, x.Bytes)
	} else {
		v.Ints = append(v.Ints, x.Int)
	}
}

// AppendDecoded adds a row with the value that ReadValue finds in src, and returns the bytes after it.
func (v *Vector) AppendDecoded(src []byte) (rest []byte) {
	if len(src) > 0 && src[0] == tagVarint && !v.holdsBytes { // the common case needs no Value: see Load
		if i, n := binary.Varint(src[1:]); n > 0 {
			v.Null, v.Ints = append(v.Null, false), append(v.Ints, i)
			return src[1+n:]
		}
	}
	x, rest := ReadValue(src)
	v.Append(x)
	return rest
}

// AppendCopy adds a row whose bytes are copied into an arena.
func (v *Vector) AppendCopy(x *Value, a *Arena) {
	v.Null = append(v.Null, x.Null)
	switch {
	case !v.holdsBytes:
		v.Ints = append(v.Ints, x.Int)
	case len(x.Bytes) == 0:
		v.Bytes = append(v.Bytes, x.Bytes)
	default:
		v.Bytes = append(v.Bytes, a.Copy(x.Bytes))
	}
}
