package format

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

const msPerDay = 24 * 60 * 60 * 1000

// The layouts of the REST API. When reading, time.Parse accepts any fraction after the seconds.
const (
	dateLayout      = "2006-01-02"
	timeLayout      = "15:04:05"
	timestampLayout = dateLayout + "T" + timeLayout
	msLayout        = ".000"
)

var errRange = errors.New("the number is out of the range of its type")

// mismatch is the error for a value that a column of the kind cannot take.
type mismatch types.Kind

func (m mismatch) Error() string {
	return fmt.Sprintf("the value cannot be read as %s", types.Kind(m))
}

// stringValue returns text as a STRING, with U+FFFD in place of invalid UTF-8.
func stringValue(text []byte, a *reading) types.Value {
	if !utf8.Valid(text) {
		a.lose(errNotText)
		text = bytes.ToValidUTF8(text, []byte("\uFFFD"))
	}
	return types.Value{Bytes: text}
}

// integerValue returns n as an INT, BIGINT, DATE, TIME or TIMESTAMP.
func integerValue(kind types.Kind, n int64) (types.Value, error) {
	if kind == types.Time && (n < 0 || n >= msPerDay) || (kind == types.Int || kind == types.Date) && n != int64(int32(n)) {
		return types.NullValue, errRange
	}
	return types.Value{Int: n}, nil
}

func isInteger(kind types.Kind) bool {
	return kind == types.Int || kind == types.BigInt || kind == types.Date || kind == types.Time || kind == types.Timestamp
}

// parseInteger reads an optional sign and digits.
func parseInteger(text []byte) (n int64, ok bool) {
	const safeDigits = 18
	digits := text
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		digits = text[1:]
	}
	for _, c := range digits {
		if c-'0' > 9 {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	switch {
	case len(digits) == 0:
		return 0, false
	case len(digits) > safeDigits:
		n, err := strconv.ParseInt(string(text), 10, 64)
		return n, err == nil
	case text[0] == '-':
		return -n, true
	}
	return n, true
}

// parseText reads a scalar from a field of DELIMITED or from a string of JSON.
func parseText(t *types.Type, text []byte, a *reading) (types.Value, error) {
	switch t.Kind {
	case types.String:
		return stringValue(text, a), nil
	case types.Boolean:
		if isTrue := bytes.EqualFold(text, []byte("true")); isTrue || bytes.EqualFold(text, []byte("false")) {
			return types.BoolValue(isTrue), nil
		}
	case types.Int, types.BigInt, types.Date, types.Time, types.Timestamp:
		if n, ok := parseInteger(text); ok {
			return integerValue(t.Kind, n)
		}
		return parseTime(t.Kind, string(text))
	case types.Double:
		if f, err := strconv.ParseFloat(string(text), 64); err == nil || errors.Is(err, strconv.ErrRange) {
			if err != nil {
				a.lose(errInfinite)
			}
			return types.DoubleValue(f), nil
		}
	case types.Decimal:
		return types.ParseDecimal(a.Arena, t, text, types.HalfUp)
	case types.Bytes:
		if b, err := base64.RawStdEncoding.AppendDecode(a.Begin(), bytes.TrimRight(text, "=\r\n")); err == nil {
			return types.Value{Bytes: a.Keep(b)}, nil
		}
	default:
	}
	return types.NullValue, mismatch(t.Kind)
}

// parseTime reads a DATE, TIME or TIMESTAMP in the forms of ISO 8601. The default zone is UTC.
func parseTime(kind types.Kind, text string) (types.Value, error) {
	var layouts []string
	switch kind {
	case types.Date:
		layouts = []string{dateLayout}
	case types.Time:
		layouts, text = []string{timestampLayout, dateLayout + "T15:04"}, "1970-01-01T"+text
	case types.Timestamp:
		layouts = []string{time.RFC3339, timestampLayout, dateLayout + " " + timeLayout, dateLayout + "T15:04", dateLayout}
	default:
	}
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, time.UTC); err == nil && kind == types.Date {
			return types.Value{Int: t.UnixMilli() / msPerDay}, nil
		} else if err == nil {
			return types.Value{Int: t.UnixMilli()}, nil
		}
	}
	return types.NullValue, mismatch(kind)
}

// appendText appends a scalar that is not NULL as parseText reads it, with times as numbers.
func appendText(dst []byte, t *types.Type, v types.Value) []byte {
	switch t.Kind {
	case types.String:
		return append(dst, v.Bytes...)
	case types.Boolean:
		return strconv.AppendBool(dst, v.Int != 0)
	case types.Double:
		return types.AppendDouble(dst, v.Double())
	case types.Decimal:
		return types.AppendDecimal(dst, t, v)
	case types.Bytes:
		return base64.StdEncoding.AppendEncode(dst, v.Bytes)
	default:
		return strconv.AppendInt(dst, v.Int, 10)
	}
}

// convert returns v, a scalar of a writer's type that is not NULL, as a value of a column's type.
func convert(from *types.Type, v types.Value, to *types.Type, a *reading) (types.Value, error) {
	switch {
	case isInteger(from.Kind) && isInteger(to.Kind):
		if (from.Kind == types.Date) != (to.Kind == types.Date) && !from.Numeric() && !to.Numeric() {
			a.lose(errTimeUnit)
		}
		return integerValue(to.Kind, v.Int)
	case from.Kind == to.Kind && from.Precision == to.Precision && from.Scale == to.Scale, from.Kind == types.String && to.Kind == types.Bytes:
		return v, nil
	case to.Kind == types.String:
		return types.Value{Bytes: a.Keep(appendText(a.Begin(), from, v))}, nil
	case from.Numeric() && (to.Kind == types.Double || to.Kind == types.Decimal):
		return parseText(to, a.Keep(appendText(a.Begin(), from, v)), a)
	}
	return types.NullValue, mismatch(to.Kind)
}

// truncate returns a number of JSON that has a fraction or an exponent as an integer.
func truncate(kind types.Kind, text []byte, a *reading) (types.Value, error) {
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil || math.Abs(f) >= 1<<63 {
		return types.NullValue, errRange
	}
	if !equalsInteger(text, int64(f), a.Arena) {
		a.lose(errTruncated)
	}
	return integerValue(kind, int64(f))
}

// readDecimal returns a big-endian, signed integer divided by 10^scale as a value of type to.
func readDecimal(unscaled []byte, scale int, to *types.Type, r types.Rounding, a *reading) (types.Value, error) {
	if len(unscaled) > types.MaxPrecision || scale < -types.MaxPrecision || scale > types.MaxPrecision {
		return types.NullValue, errRange
	}
	if to.Kind == types.Decimal && !to.HoldsBytes() && to.Scale == scale && len(unscaled) > 0 && len(unscaled) <= 8 {
		n, limit := int64(int8(unscaled[0])), int64(math.Pow10(to.Precision))
		for _, b := range unscaled[1:] {
			n = n<<8 | int64(b)
		}
		if n <= -limit || n >= limit {
			return types.NullValue, types.ErrOverflow
		}
		return types.Value{Int: n}, nil
	}
	z := twos.Set(new(big.Int), unscaled)
	if to.Kind == types.Decimal {
		return types.DecimalValue(a.Arena, to, z, scale, r)
	}
	wide := types.DecimalOf(types.MaxPrecision, max(scale, 0))
	v, err := types.DecimalValue(a.Arena, wide, z, scale, types.Exact)
	if err != nil {
		return v, err
	}
	return convert(wide, v, to, a)
}

// appendUnscaled appends a DECIMAL of type from, as the shortest big-endian, signed integer that
// is its unscaled value in the type to.
func appendUnscaled(dst []byte, from *types.Type, v types.Value, to *types.Type) ([]byte, error) {
	if from.Scale != to.Scale || from.Precision > to.Precision {
		var err error
		if v, err = types.DecimalValue(new(types.Arena), to, types.Unscaled(new(big.Int), from, v), from.Scale, types.Exact); err != nil {
			return dst, err
		}
		from = to
	}
	if from.HoldsBytes() {
		return append(dst, v.Bytes...), nil
	}
	for i := bits.Len64(uint64(v.Int^v.Int>>63)) / 8; i >= 0; i-- {
		dst = append(dst, byte(v.Int>>(8*i)))
	}
	return dst, nil
}
