package data

import (
	"math"
	"strconv"
	"unsafe"
)

// Kind says what a Value holds.
type Kind uint8

// The kinds.
const (
	KindNull Kind = iota
	KindBool
	KindInt
	KindFloat
	KindString
	KindBytes
	KindArray
	KindMap
	KindStruct
)

// String returns the kind's name for messages.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "integer", "float", "string", "bytes", "array", "map", "struct"}[k]
}

// Value is one value. The zero Value is null. The constructors copy nothing, and an accessor returns
// its zero result for a value of another kind.
type Value struct {
	_ [0]func() // == would compare addresses
	// at points to the n bytes or values of a string, bytes, array, map, struct or Number. It is unsafe
	// so that the three kinds of slices share one word. For the other values, n holds the value.
	at   unsafe.Pointer
	n    uint64
	kind Kind
}

// Bool returns a boolean.
func Bool(b bool) Value {
	if b {
		return Value{kind: KindBool, n: 1}
	}
	return Value{kind: KindBool}
}

// Int returns an integer of any width.
func Int(n int64) Value { return Value{kind: KindInt, n: uint64(n)} }

// Float returns a float of either width.
func Float(f float64) Value { return Value{kind: KindFloat, n: math.Float64bits(f)} }

// String returns a string.
func String(s string) Value {
	return Value{kind: KindString, at: unsafe.Pointer(unsafe.StringData(s)), n: uint64(len(s))}
}

// StringOf returns a string whose UTF-8 text is in b.
func StringOf(b []byte) Value { return sliceValue(KindString, b) }

// Bytes returns bytes. A nil slice is empty, not null.
func Bytes(b []byte) Value { return sliceValue(KindBytes, b) }

// Array returns an array.
func Array(items []Value) Value { return sliceValue(KindArray, items) }

// Map returns a map whose entries are given as key, value, key, value and so on.
func Map(entries []Value) Value { return sliceValue(KindMap, entries) }

// Struct returns a struct with one value for each field of its schema, in the same order.
func Struct(fields []Value) Value { return sliceValue(KindStruct, fields) }

func sliceValue[T any](kind Kind, s []T) Value {
	return Value{kind: kind, at: unsafe.Pointer(unsafe.SliceData(s)), n: uint64(len(s))}
}

// Kind returns the value's kind.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether the value is null.
func (v Value) IsNull() bool { return v.kind == KindNull }

// Bool returns a boolean's value.
func (v Value) Bool() bool { return v.kind == KindBool && v.n == 1 }

// Int returns an integer's value.
func (v Value) Int() int64 {
	if v.kind != KindInt {
		return 0
	}
	return int64(v.n)
}

// Float returns a float's value. For a Number that is the nearest one: a writer uses Digits first.
func (v Value) Float() float64 {
	if v.kind != KindFloat {
		return 0
	}
	if v.at != nil {
		f, _ := strconv.ParseFloat(v.Digits(), 64) // an infinity if it is too large
		return f
	}
	return math.Float64frombits(v.n)
}

// Bytes returns the content of a string or of bytes, without a copy. It must not be changed.
func (v Value) Bytes() []byte {
	if v.kind != KindString && v.kind != KindBytes {
		return nil
	}
	return unsafe.Slice((*byte)(v.at), v.n)
}

// Text is like Bytes. The string shares the value's memory: use strings.Clone to keep it.
func (v Value) Text() string {
	b := v.Bytes()
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// Items returns the slice that was given to Array, Map or Struct. It must not be changed.
func (v Value) Items() []Value {
	if v.kind < KindArray {
		return nil
	}
	return unsafe.Slice((*Value)(v.at), v.n)
}

// Equal reports whether two values have the same kind and content. The order of a map's entries counts.
func (v Value) Equal(o Value) bool {
	if v.kind != o.kind || v.n != o.n {
		return false
	}
	others := o.Items()
	for i, item := range v.Items() {
		if !item.Equal(others[i]) {
			return false
		}
	}
	return v.Text() == o.Text() && v.Digits() == o.Digits()
}
