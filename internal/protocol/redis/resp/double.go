package resp

import (
	"bytes"
	"math"
	"strconv"
)

// Double writes a number that is not NaN; in RESP2, as a bulk string.
func (w *Writer) Double(f float64) {
	var b [32]byte
	if text := AppendDouble(b[:0], f); w.Three {
		w.B = append(append(append(w.B, ','), text...), '\r', '\n')
	} else {
		w.Bulk(text)
	}
}

// AppendDouble appends a number that is not NaN, with the digits and the notation that Redis chooses.
// Symfony Messenger, for one, compares scores as text.
func AppendDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0"...)
	case f == math.Trunc(f) && math.Abs(f) <= 1<<62:
		return strconv.AppendInt(dst, int64(f), 10)
	}
	if f < 0 {
		dst = append(dst, '-')
	}
	var b [20]byte
	n, last := decimal(math.Abs(f)) // last is the power of ten of the last digit
	digits := strconv.AppendUint(b[:0], n, 10)
	whole := len(digits) + last // digits before the point
	switch exponent := whole - 1; {
	case last >= 8 || last <= -7 && (exponent <= -4 || exponent >= 4):
		dst = append(dst, digits[0])
		if len(digits) > 1 {
			dst = append(append(dst, '.'), digits[1:]...)
		}
		dst = append(dst, 'e')
		if exponent > 0 {
			dst = append(dst, '+')
		}
		return strconv.AppendInt(dst, int64(exponent), 10)
	case last >= 0:
		return append(append(dst, digits...), zeros[:last]...)
	case whole > 0:
		return append(append(append(dst, digits[:whole]...), '.'), digits[whole:]...)
	}
	return append(append(append(dst, "0."...), zeros[:-whole]...), digits...)
}

// zeros is the longest padding in AppendDouble.
const zeros = "0000000"

// Float parses a number as C's strtod does, except that it refuses NaN and leading spaces. A number that is too
// large or too small for a float64 becomes infinite or zero, and inRange is false.
func Float(b []byte) (f float64, inRange, ok bool) {
	text, marks := string(b), "eE"
	if bytes.ContainsAny(b, "xX") {
		marks = "pP"
		if !bytes.ContainsAny(b, marks) {
			text += "p0"
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil && !math.IsInf(f, 0) || math.IsNaN(f) || bytes.IndexByte(b, '_') >= 0 {
		return 0, false, false
	}
	if i := bytes.IndexAny(b, marks); i >= 0 {
		b = b[:i]
	}
	return f, err == nil && (f != 0 || !bytes.ContainsAny(b, "123456789")), true
}
