package data

import (
	"math/big"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/twos"
)

// Unscaled returns the number in the bytes of a decimal.
func Unscaled(b []byte) *big.Int { return twos.Set(new(big.Int), b) }

// AppendUnscaled appends the bytes of a decimal.
func AppendUnscaled(dst []byte, n *big.Int) []byte { return twos.Append(dst, n) }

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
