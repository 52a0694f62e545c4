package data

import (
	"strconv"
	"strings"
	"unsafe"
)

// Number returns a value of KindFloat that keeps the text of a JSON number, which may have more digits than
// a float holds. The text must be valid.
func Number(text string) Value {
	v := String(text)
	v.kind = KindFloat
	return v
}

// Digits returns the text of a Number, and "" for any other value. It shares the value's memory.
func (v Value) Digits() string {
	if v.kind != KindFloat || v.at == nil {
		return ""
	}
	return unsafe.String((*byte)(v.at), v.n)
}

// Narrowed returns a Number as a plain float, if the shortest text of that float is the same number. It
// returns any other value as it is.
func (v Value) Narrowed() Value {
	if v.Digits() == "" {
		return v
	}
	if f := v.Float(); significant(strconv.FormatFloat(f, 'e', -1, 64)) == significant(v.Digits()) {
		return Float(f)
	}
	return v
}

// significant returns a number's digits without its sign, point, exponent and outer zeros.
func significant(number string) string {
	if e := strings.IndexAny(number, "eE"); e >= 0 {
		number = number[:e]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}
