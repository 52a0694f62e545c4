package types

import (
	"encoding/binary"
	"iter"
	"math"
)

// MaxValueBytes bounds a value that an expression computes, in bytes.
const MaxValueBytes = 8 << 20

// Value is one value, whose type its holder knows. At most one of Int and Bytes is set, and
// neither if Null is. Bytes is borrowed and never changed: see Vector.
type Value struct {
	Bytes []byte
	Int   int64
	Null  bool
}

// NullValue is the NULL of every type.
var NullValue = Value{Null: true}

// BoolValue returns a BOOLEAN.
func BoolValue(b bool) Value {
	if b {
		return Value{Int: 1}
	}
	return Value{}
}

// DoubleValue returns a DOUBLE.
func DoubleValue(f float64) Value { return Value{Int: int64(math.Float64bits(f))} }

// Double returns the number that a DOUBLE holds.
func (v Value) Double() float64 { return math.Float64frombits(uint64(v.Int)) }

// An encoded value starts with a uvarint, its tag.
const (
	tagNull   = 0
	tagVarint = 1 // a zigzag varint follows
	tagFixed  = 2 // 8 bytes follow, little-endian; a tag above this is followed by tag - tagFixed bytes

	// varintLimit is the magnitude from which a varint would be no shorter than 8 bytes.
	varintLimit = 1 << 48
)

// AppendValue appends the encoding of v. The encoding needs no type, and each value has exactly
// one, so encoded keys can be hashed and compared as bytes. No bytes are encoded as the number
// 0, which is the same Value.
func AppendValue(dst []byte, v Value) []byte {
	switch {
	case v.Null:
		return append(dst, tagNull)
	case len(v.Bytes) > 0:
		return appendBytes(dst, v.Bytes)
	default:
		return appendNumber(dst, v.Int)
	}
}

// appendBytes appends the encoding of at least one byte.
func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))+tagFixed), b...)
}

func appendNumber(dst []byte, n int64) []byte {
	if -varintLimit < n && n < varintLimit {
		return binary.AppendVarint(append(dst, tagVarint), n)
	}
	return binary.LittleEndian.AppendUint64(append(dst, tagFixed), uint64(n))
}

// ReadValue decodes the first value of src, and returns the bytes after it. The value aliases
// src. If src is empty or ends inside the value, the result is NULL and no bytes.
func ReadValue(src []byte) (v Value, rest []byte) {
	tag, n := binary.Uvarint(src)
	if n <= 0 {
		return NullValue, nil
	}
	src = src[n:]
	switch {
	case tag == tagNull:
		return NullValue, src
	case tag == tagVarint:
		if i, n := binary.Varint(src); n > 0 {
			return Value{Int: i}, src[n:]
		}
	case tag == tagFixed:
		if len(src) >= 8 {
			return Value{Int: int64(binary.LittleEndian.Uint64(src))}, src[8:]
		}
	case tag-tagFixed <= uint64(len(src)):
		size := tag - tagFixed
		return Value{Bytes: src[:size:size]}, src[size:]
	}
	return NullValue, nil
}

// BeginNested starts a value whose bytes the caller appends to dst piece by piece, and returns
// the position to pass to EndNested.
func BeginNested(dst []byte) (_ []byte, start int) { return append(dst, 0), len(dst) }

// EndNested completes the value that began at start, with the result that AppendValue has.
func EndNested(dst []byte, start int) []byte {
	size := len(dst) - start - 1
	if size == 0 {
		return AppendValue(dst[:start], Value{})
	}
	var buf [binary.MaxVarintLen64]byte
	tag := binary.AppendUvarint(buf[:0], uint64(size)+tagFixed)
	if len(tag) > 1 {
		dst = append(dst, tag[1:]...)
		copy(dst[start+len(tag):], dst[start+1:start+1+size])
	}
	copy(dst[start:], tag)
	return dst
}

// Elements yields the elements of an ARRAY or the fields of a STRUCT.
func (v Value) Elements() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for rest := v.Bytes; len(rest) > 0; {
			var e Value
			e, rest = ReadValue(rest)
			if !yield(e) {
				return
			}
		}
	}
}

// Entries yields the keys and values of a MAP, in the order in which they were added.
func (v Value) Entries() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		for rest := v.Bytes; len(rest) > 0; {
			var key, value Value
			key, rest = ReadValue(rest)
			value, rest = ReadValue(rest)
			if !yield(key, value) {
				return
			}
		}
	}
}

// Len counts the elements of an ARRAY. It takes time in proportion to them.
func (v Value) Len() (n int) {
	for rest := v.Bytes; len(rest) > 0; n++ {
		_, rest = ReadValue(rest)
	}
	return n
}

// Element returns an ARRAY's element or a STRUCT's field by its position from 0, or NULL if
// there is none. It takes time in proportion to i.
func (v Value) Element(i int) Value {
	e, rest := NullValue, v.Bytes
	for ; i >= 0; i-- {
		if len(rest) == 0 {
			return NullValue
		}
		e, rest = ReadValue(rest)
	}
	return e
}
