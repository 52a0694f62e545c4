package data

import (
	"math/big"
	"strconv"
	"strings"
)

// Unscaled returns the number in the bytes of a decimal.
func Unscaled(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

// AppendUnscaled appends the bytes of a decimal: the shortest big-endian two's complement of n.
func AppendUnscaled(dst []byte, n *big.Int) []byte {
	magnitude := n
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	start := len(dst)
	dst = append(dst, make([]byte, magnitude.BitLen()/8+1)...)
	magnitude.FillBytes(dst[start:])
	if n.Sign() < 0 {
		for i := start; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	return dst
}

// plainScale is the largest scale, of either sign, that AppendDecimal writes without an exponent.
const plainScale = 1000

// AppendDecimal appends a decimal as text, such as "-12.50".
func AppendDecimal(dst, unscaled []byte, scale int) []byte {
	digits, negative := strings.CutPrefix(Unscaled(unscaled).String(), "-")
	if negative {
		dst = append(dst, '-')
	}
	switch {
	case scale > plainScale || scale < -plainScale:
		return strconv.AppendInt(append(append(dst, digits...), 'e'), -int64(scale), 10)
	case scale <= 0 && digits == "0":
		return append(dst, '0')
	case scale <= 0:
		return append(append(dst, digits...), strings.Repeat("0", -scale)...)
	}
	digits = strings.Repeat("0", max(scale+1-len(digits), 0)) + digits
	point := len(digits) - scale
	return append(append(append(dst, digits[:point]...), '.'), digits[point:]...)
}
