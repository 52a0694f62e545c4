package function

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// reliableDigits is the number of digits that every DOUBLE keeps.
const reliableDigits = 15

var errNotABoolean = errors.New("the text is not a BOOLEAN such as true, yes, on or 1")

// PostgresCast is Cast with PostgreSQL's result. The Scalar is nil if that of Cast has no difference to remove.
func PostgresCast(from, to *types.Type) (*Scalar, Difference) {
	var convert conversion
	difference := castText
	switch {
	case from.Numeric() && to.Numeric():
		convert, difference = postgresNumber(from, to), castNumbers
	case from.Kind == types.Boolean && to.Kind == types.Int:
		convert = mapInt(func(n int64) int64 { return n })
	case from.Kind == types.String && to.Kind == types.Boolean:
		convert = parsePostgresBoolean
	case from.Kind == types.Double && to.Kind == types.String:
		convert = func(c *Context, v types.Value) (types.Value, error) {
			return c.keep(appendPostgresDouble(c.Arena.Begin(), v.Double()))
		}
	case (from.Kind == types.Time || from.Kind == types.Timestamp) && to.Kind == types.String:
		layout := time.TimeOnly + ".999"
		if from.Kind == types.Timestamp {
			layout = time.DateOnly + " " + layout
		}
		convert = func(c *Context, v types.Value) (types.Value, error) {
			return c.keep(time.UnixMilli(v.Int).UTC().AppendFormat(c.Arena.Begin(), layout))
		}
	}
	if convert == nil {
		return nil, ""
	}
	return &Scalar{Result: to, strict: true, convert: []conversion{convert}, row: first}, difference
}

// postgresNumber returns nil unless PostgreSQL converts between two types of numbers in another way.
func postgresNumber(from, to *types.Type) conversion {
	switch {
	case from.Kind == types.Double && to.Kind == types.Decimal:
		var text []byte
		return func(c *Context, v types.Value) (types.Value, error) {
			text = strconv.AppendFloat(text[:0], v.Double(), 'g', reliableDigits, 64)
			return types.ParseDecimal(c.Arena, to, text, types.HalfUp)
		}
	case from.Kind == types.Double && isInteger(to):
		truncate := numberConversion(from, to)
		return func(c *Context, v types.Value) (types.Value, error) {
			return truncate(c, types.DoubleValue(math.RoundToEven(v.Double())))
		}
	case from.Kind == types.Decimal && from.Scale > 0 && isInteger(to):
		whole := types.DecimalOf(from.Precision-from.Scale+1, 0)
		narrow := numberConversion(whole, to)
		return func(c *Context, v types.Value) (types.Value, error) {
			v, err := rescale(c, from, whole, v)
			if err != nil {
				return fail(err)
			}
			return narrow(c, v)
		}
	}
	return nil
}

func parsePostgresBoolean(_ *Context, v types.Value) (types.Value, error) {
	start := strings.ToLower(string(trim(v.Bytes)))
	for i, word := range []string{"true", "false", "yes", "no", "on", "off", "1", "0"} {
		if start != "" && start != "o" && strings.HasPrefix(word, start) {
			return boolean(i%2 == 0)
		}
	}
	return fail(errNotABoolean)
}

// appendPostgresDouble appends the shortest text that identifies a number.
func appendPostgresDouble(dst []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return types.AppendDouble(dst, f)
	case abs == 0 || abs >= 1e-4 && abs < 1e15:
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	return strconv.AppendFloat(dst, f, 'e', -1, 64)
}
