package pgvalue

import (
	"bytes"
	"encoding/binary"
	"math/big"
	mathbits "math/bits"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

// modifierHeader is what PostgreSQL adds to the modifier of a numeric.
const modifierHeader = 4

// NumericLimits reads the modifier of a numeric. The scale is a signed number of 11 bits.
func NumericLimits(modifier int32) (precision, scale int, isFixed bool) {
	packed := modifier - modifierHeader
	return int(packed >> 16), int(packed&0x7ff^0x400) - 0x400, packed >= 0
}

func (m *Modes) numeric(modifier int32) *Mapping {
	precision, scale, isFixed := NumericLimits(modifier)
	switch {
	case m.Decimal == "double":
		return newMapping(data.TypeFloat64, "", floatParser(64), "0")
	case m.Decimal == "string" && isFixed:
		return newMapping(data.TypeString, "", decimalString(scale), "0")
	case m.Decimal == "string":
		return newMapping(data.TypeString, "", decimalString(0), "0")
	case isFixed:
		mapping := fixedDecimal(scale)
		mapping.Schema.Parameters = append(mapping.Schema.Parameters, data.Parameter{
			Name:  data.PrecisionParameter,
			Value: strconv.Itoa(precision),
		})
		return mapping
	}
	mapping := newMapping(data.TypeStruct, variableDecimalName, parseVariableDecimal, "0")
	mapping.Schema.Doc = "Variable scaled decimal"
	mapping.Schema.Fields = []data.Field{
		{Name: "scale", Schema: &data.Schema{Type: data.TypeInt32}},
		{Name: "value", Schema: &data.Schema{Type: data.TypeBytes}},
	}
	return mapping
}

// notFinite has Debezium's strings for the numerics that are no numbers.
var notFinite = map[string]string{"NaN": "NAN", "Infinity": "POSITIVE_INFINITY", "-Infinity": "NEGATIVE_INFINITY"}

func isFinite(text []byte) bool { return len(text) == 0 || text[len(text)-1] <= '9' }

// decimalString returns a parser that writes at least the given number of digits after the point.
// Only a column's default can have fewer.
func decimalString(scale int) Parser {
	return func(text []byte, _ *data.Arena) (data.Value, error) {
		if !isFinite(text) {
			return data.String(notFinite[string(text)]), nil
		}
		if whole, fraction, _ := strings.Cut(view(text), "."); len(fraction) < scale {
			return data.String(whole + "." + fraction + strings.Repeat("0", scale-len(fraction))), nil
		}
		return data.StringOf(text), nil
	}
}

func fixedDecimal(scale int) *Mapping {
	mapping := newMapping(data.TypeBytes, data.DecimalName, func(text []byte, arena *data.Arena) (data.Value, error) {
		if !isFinite(text) {
			return data.Value{}, nil
		}
		return unscaled(text, scale, arena)
	}, "0")
	mapping.Schema.Parameters = []data.Parameter{{Name: data.ScaleParameter, Value: strconv.Itoa(scale)}}
	return mapping
}

// parseVariableDecimal drops zeros at the end of the fraction, as Debezium does.
func parseVariableDecimal(text []byte, arena *data.Arena) (data.Value, error) {
	if !isFinite(text) {
		return data.Value{}, nil
	}
	_, fraction, _ := bytes.Cut(text, []byte("."))
	scale := len(bytes.TrimRight(fraction, "0"))
	value, err := unscaled(text, scale, arena)
	fields := arena.Values(2)
	fields[0], fields[1] = data.Int(int64(scale)), value
	return data.Struct(fields), err
}

// unscaled returns the bytes of a Connect decimal: the number times 10^scale, without its fraction.
func unscaled(text []byte, scale int, arena *data.Arena) (data.Value, error) {
	const int64Digits = 18
	text, negative := bytes.CutPrefix(text, []byte("-"))
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	var room [2 * int64Digits]byte
	digits := append(append(append(room[:0], '0'), whole[:max(len(whole)+min(scale, 0), 0)]...),
		fraction[:min(len(fraction), max(scale, 0))]...)
	for range scale - len(fraction) {
		digits = append(digits, '0')
	}
	var n int64
	for _, d := range digits {
		if d < '0' || d > '9' {
			return data.Value{}, errSyntax
		}
		n = 10*n + int64(d-'0')
	}
	if len(digits) > 1+int64Digits {
		large, _ := new(big.Int).SetString(string(digits), 10)
		if negative {
			large.Neg(large)
		}
		return data.Bytes(data.AppendUnscaled(nil, large)), nil
	}
	if negative {
		n = -n
	}
	size := mathbits.Len64(uint64(n^n>>63))/8 + 1
	return data.Bytes(arena.Copy(binary.BigEndian.AppendUint64(room[:0], uint64(n))[8-size:])), nil
}

// money reads only the digits and the sign, since the rest of the text depends on the locale.
func (m *Modes) money() *Mapping {
	mapping := fixedDecimal(m.MoneyDigits)
	if m.Decimal == "double" || m.Decimal == "string" {
		mapping = m.numeric(modifierHeader + int32(m.MoneyDigits))
	}
	parse, scale := mapping.Parse, m.MoneyDigits
	mapping.computed = noDefault
	mapping.Parse = func(text []byte, arena *data.Arena) (data.Value, error) {
		var digits []byte
		if bytes.ContainsAny(text, "-(") {
			digits = append(digits, '-')
		}
		for _, c := range text {
			if c >= '0' && c <= '9' {
				digits = append(digits, c)
			}
		}
		cents, err := unscaled(digits, 0, arena)
		if err != nil {
			return cents, err
		}
		return parse(data.AppendDecimal(nil, cents.Bytes(), scale), arena)
	}
	return mapping
}
