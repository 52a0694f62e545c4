package wire

import (
	"bytes"
	"iter"
	"math"
)

// Value is a well-formed encoded value. The zero Value is null. Every accessor may be called on a
// value of any kind.
type Value struct {
	code byte
	data []byte // the bytes after the code, kept apart because array elements share one code
}

// Kind returns the value's type.
func (v Value) Kind() Kind {
	if v.code == codeDescribed && len(v.data) == 0 {
		return KindNull
	}
	return kinds[v.code]
}

// IsNull reports whether the value is null or absent.
func (v Value) IsNull() bool { return v.Kind() == KindNull }

// Append appends the value as it was encoded.
func (v Value) Append(b []byte) []byte {
	if v.IsNull() {
		return AppendNull(b)
	}
	return append(append(b, v.code), v.data...)
}

// Clone returns a copy that does not alias the input.
func (v Value) Clone() Value { return Value{v.code, bytes.Clone(v.data)} }

// Bool returns the value of a boolean.
func (v Value) Bool() (b, ok bool) {
	return v.code == codeTrue || v.code == codeBool && v.data[0] != 0, kinds[v.code] == KindBool
}

// Uint returns the value of an integer of any type, unless it is negative.
func (v Value) Uint() (n uint64, ok bool) {
	if k := kinds[v.code]; k >= KindUbyte && k <= KindUlong {
		return unsigned(v.data), true
	}
	if i, ok := v.Int(); ok && i >= 0 {
		return uint64(i), true
	}
	return 0, false
}

// Int returns the value of an integer of any type, unless it exceeds math.MaxInt64.
func (v Value) Int() (n int64, ok bool) {
	k := kinds[v.code]
	if k < KindUbyte || k > KindLong {
		return 0, false
	}
	n = int64(unsigned(v.data))
	if k <= KindUlong {
		return max(n, 0), n >= 0
	}
	shift := 64 - 8*len(v.data)
	return n << shift >> shift, true
}

// Float returns the value of a float or double.
func (v Value) Float() (f float64, ok bool) {
	switch v.code {
	case codeFloat:
		return float64(math.Float32frombits(uint32(unsigned(v.data)))), true
	case codeDouble:
		return math.Float64frombits(unsigned(v.data)), true
	}
	return 0, false
}

// Timestamp returns the milliseconds since the Unix epoch of a timestamp.
func (v Value) Timestamp() (ms int64, ok bool) {
	if v.code != codeTimestamp {
		return 0, false
	}
	return int64(unsigned(v.data)), true
}

// Text returns the bytes of a string or symbol.
func (v Value) Text() (s []byte, ok bool) {
	if k := kinds[v.code]; k != KindString && k != KindSymbol {
		return nil, false
	}
	return v.data[width(v.code):], true
}

// Bytes returns the contents of a binary, string or symbol, or the big-endian bytes of a
// fixed-width value, such as a UUID. It is empty for other kinds.
func (v Value) Bytes() []byte {
	switch {
	case v.code == codeDescribed || v.code >= codeList:
		return nil
	case v.code >= codeBinary:
		return v.data[width(v.code):]
	}
	return v.data
}

// contents returns the count of a list, map or array, and the bytes after it.
func (v Value) contents() (count int, b []byte) {
	if v.code < codeList {
		return 0, nil
	}
	w := width(v.code)
	return int(unsigned(v.data[w : 2*w])), v.data[2*w:]
}

// Len returns the number of elements of a list or array, or of entries of a map.
func (v Value) Len() int {
	count, _ := v.contents()
	if kinds[v.code] == KindMap {
		return count / 2
	}
	return count
}

// Elements yields the elements of a list or array. An array's elements come without the
// descriptor that they may share.
func (v Value) Elements() iter.Seq[Value] {
	return func(yield func(Value) bool) { v.elements(yield) }
}

func (v Value) elements(yield func(Value) bool) {
	count, b := v.contents()
	kind := kinds[v.code]
	if count == 0 || kind == KindMap {
		return
	}
	for kind == KindArray && b[0] == codeDescribed {
		_, b = next(b[1:])
	}
	var code byte
	for i := range count {
		if i == 0 || kind == KindList {
			code, b = b[0], b[1:]
		}
		n := dataSize(code, b)
		if !yield(Value{code, b[:n:n]}) {
			return
		}
		b = b[n:]
	}
}

// Fields fills dst with the first elements of a list, and with null beyond its end.
func (v Value) Fields(dst []Value) {
	clear(dst)
	if kinds[v.code] == KindList {
		_, b := v.contents()
		for i := 0; i < len(dst) && len(b) > 0; i++ {
			dst[i], b = next(b)
		}
	}
}

// Entries yields the keys and values of a map in order. Keys may repeat.
func (v Value) Entries() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		if kinds[v.code] != KindMap {
			return
		}
		for _, b := v.contents(); len(b) > 0; {
			var key, value Value
			key, b = next(b)
			value, b = next(b)
			if !yield(key, value) {
				return
			}
		}
	}
}

// Get returns a map's first value whose key is the given string or symbol, or else null and false.
func (v Value) Get(key string) (Value, bool) {
	for k, value := range v.Entries() {
		if s, ok := k.Text(); ok && string(s) == key {
			return value, true
		}
	}
	return Value{}, false
}
