package types

import (
	"bytes"
	"math"
	"strconv"
)

// AppendDouble appends f as Java prints it: 1.0, 0.001, 1.0E7, 1.0E-4, NaN, -Infinity. Keys must
// match Java's byte for byte, or they would land in other partitions.
func AppendDouble(dst []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, "NaN"...)
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case abs == 0 || abs >= 1e-3 && abs < 1e7:
		return withPoint(strconv.AppendFloat(dst, f, 'f', -1, 64), len(dst))
	}
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], f, 'e', -1, 64)
	if bytes.IndexByte(text, '.') < 0 { // Java prints the closest number of two digits: 4.9E-324
		text = strconv.AppendFloat(buf[:0], f, 'e', 1, 64)
	}
	mantissa, exponent, _ := bytes.Cut(text, []byte("e"))
	dst = append(withPoint(append(dst, mantissa...), len(dst)), 'E')
	if exponent[0] == '-' {
		dst = append(dst, '-')
	}
	return append(dst, bytes.TrimLeft(exponent[1:], "0")...)
}

// withPoint adds ".0" to the number at dst[start:] if it has no point.
func withPoint(dst []byte, start int) []byte {
	if bytes.IndexByte(dst[start:], '.') < 0 {
		return append(dst, ".0"...)
	}
	return dst
}
