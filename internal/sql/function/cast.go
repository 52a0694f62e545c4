package function

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// conversion turns a value that is not NULL into one of another type.
type conversion func(c *Context, v types.Value) (types.Value, error)

// Cast binds CAST(from AS to), a function of one argument. The error says that there is no such cast.
func Cast(from, to *types.Type) (*Scalar, error) {
	convert, err := newConversion(from, to)
	if err != nil {
		return nil, err
	}
	return &Scalar{Result: to, strict: true, convert: []conversion{convert}, row: first}, nil
}

func first(_ *Context, a []types.Value) (types.Value, error) { return a[0], nil }

func convertAll(c *Context, conversions []conversion, args []types.Value) (err error) {
	for i, convert := range conversions {
		if convert != nil && !args[i].Null {
			if args[i], err = convert(c, args[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// newConversion returns nil if the values of both types have the same form.
func newConversion(from, to *types.Type) (convert conversion, _ error) {
	if from.Kind == types.Null || from.Equal(to) || from.Kind == types.Int && to.Kind == types.BigInt {
		return nil, nil
	}
	switch {
	case to.Kind == types.String && from.Kind != types.Bytes:
		convert = func(c *Context, v types.Value) (types.Value, error) {
			return c.keep(appendText(c.Arena.Begin(), from, v))
		}
	case from.Kind == types.String:
		convert = fromText(to)
	case from.Numeric() && to.Numeric():
		convert = numberConversion(from, to)
	case from.Kind == types.Date && to.Kind == types.Timestamp:
		convert = mapInt(func(days int64) int64 { return days * msPerDay })
	case from.Kind == types.Timestamp && to.Kind == types.Date:
		convert = mapInt(dayOf)
	case from.Kind == types.Timestamp && to.Kind == types.Time:
		convert = mapInt(timeOfDay)
	case from.Kind == types.Struct && to.Kind == types.Struct:
		return structConversion(from, to)
	case from.Nested() && from.Kind == to.Kind:
		return collectionConversion(from, to)
	}
	if convert == nil {
		return nil, fmt.Errorf("there is no cast from %s to %s", from, to)
	}
	return convert, nil
}

func mapInt(f func(int64) int64) conversion {
	return func(_ *Context, v types.Value) (types.Value, error) { return integer(f(v.Int)) }
}

func wrapInt(n int64) int64 { return int64(int32(n)) }

// saturate drops a number's fraction, and returns the nearest value from -highest-1 to highest.
func saturate(f float64, highest int64) int64 {
	switch {
	case math.IsNaN(f):
		return 0
	case f >= float64(highest):
		return highest
	case f <= float64(-highest-1):
		return -highest - 1
	default:
		return int64(f)
	}
}

func numberConversion(from, to *types.Type) conversion {
	switch {
	case from.Kind == types.Double && to.Kind == types.Decimal:
		var text []byte
		return func(c *Context, v types.Value) (types.Value, error) {
			text = strconv.AppendFloat(text[:0], v.Double(), 'f', -1, 64)
			return types.ParseDecimal(c.Arena, to, text, types.HalfUp)
		}
	case to.Kind == types.Decimal:
		return func(c *Context, v types.Value) (types.Value, error) { return rescale(c, from, to, v) }
	case from.Kind == types.Decimal && to.Kind == types.Double:
		return func(_ *Context, v types.Value) (types.Value, error) { return double(decimalToDouble(from, v)) }
	case from.Kind == types.Decimal:
		return func(c *Context, v types.Value) (types.Value, error) {
			n, exact := decimalToInteger(from, v)
			return c.integerOf(to, n, exact)
		}
	case to.Kind == types.Double:
		return mapInt(func(n int64) int64 { return types.DoubleValue(float64(n)).Int })
	case from.Kind == types.Double:
		highest := int64(math.MaxInt64)
		if to.Kind == types.Int {
			highest = math.MaxInt32
		}
		return func(c *Context, v types.Value) (types.Value, error) {
			if whole, lowest := math.Trunc(v.Double()), float64(-highest-1); whole >= lowest && whole < -lowest { // false for NaN
				return integer(int64(whole))
			}
			return c.outOfRange(saturate(v.Double(), highest))
		}
	default:
		return func(c *Context, v types.Value) (types.Value, error) { return c.integerOf(to, v.Int, true) }
	}
}

// wrapTo wraps a number around if the type is INT.
func wrapTo(t *types.Type, n int64) int64 {
	if t.Kind == types.Int {
		return wrapInt(n)
	}
	return n
}

var errNotAnInteger = errors.New("the text is not a whole number in the range of its type")

func fromText(to *types.Type) conversion {
	switch to.Kind {
	case types.Boolean: // any start of "true" or "yes" is true
		return func(_ *Context, v types.Value) (types.Value, error) {
			word := strings.ToLower(string(trim(v.Bytes)))
			//nolint:gocritic // the word is the prefix
			return boolean(word != "" && (strings.HasPrefix("true", word) || strings.HasPrefix("yes", word)))
		}
	case types.Int, types.BigInt:
		return func(_ *Context, v types.Value) (types.Value, error) {
			n, err := strconv.ParseInt(string(trim(v.Bytes)), 10, 64)
			if err != nil || n != wrapTo(to, n) {
				return fail(errNotAnInteger)
			}
			return integer(n)
		}
	case types.Double:
		return func(_ *Context, v types.Value) (types.Value, error) {
			f, err := strconv.ParseFloat(string(trim(v.Bytes)), 64)
			if errors.Is(err, strconv.ErrSyntax) || bytes.IndexByte(v.Bytes, '_') >= 0 {
				return fail(types.ErrNotANumber)
			}
			return double(f)
		}
	case types.Decimal:
		return func(c *Context, v types.Value) (types.Value, error) {
			return types.ParseDecimal(c.Arena, to, trim(v.Bytes), types.HalfUp)
		}
	case types.Date, types.Time, types.Timestamp:
		return isoParser(to.Kind)
	default:
		return nil
	}
}

// appendConverted appends the encoding of a converted value to dst, which is not in the arena.
func appendConverted(c *Context, dst []byte, convert conversion, v types.Value) (_ []byte, err error) {
	if convert != nil && !v.Null {
		if v, err = convert(c, v); err != nil {
			return dst, err
		}
	}
	if len(dst)+len(v.Bytes) > types.MaxValueBytes {
		return dst, ErrTooLarge
	}
	return types.AppendValue(dst, v), nil
}

// structConversion matches fields by name. A field that from lacks becomes NULL.
func structConversion(from, to *types.Type) (_ conversion, err error) {
	sources, conversions := make([]int, len(to.Fields)), make([]conversion, len(to.Fields))
	for i, f := range to.Fields {
		sources[i] = from.FieldIndex(f.Name)
		if sources[i] >= 0 {
			if conversions[i], err = newConversion(from.Fields[sources[i]].Type, f.Type); err != nil {
				return nil, err
			}
		}
	}
	var buf []byte
	var fields []types.Value
	return func(c *Context, v types.Value) (_ types.Value, err error) {
		buf, fields = buf[:0], appendElements(fields[:0], v)
		for i, source := range sources {
			field := types.NullValue
			if source >= 0 && source < len(fields) {
				field = fields[source]
			}
			if buf, err = appendConverted(c, buf, conversions[i], field); err != nil {
				return fail(err)
			}
		}
		return c.keepCopy(buf)
	}, nil
}

func collectionConversion(from, to *types.Type) (_ conversion, err error) {
	parts := make([]conversion, 2) // for the values at even and at odd positions
	for i := range parts {
		if parts[i], err = newConversion(partType(from, i), partType(to, i)); err != nil {
			return nil, err
		}
	}
	var buf []byte
	var entries mapBuilder
	return func(c *Context, v types.Value) (_ types.Value, err error) {
		buf = buf[:0]
		for i, rest := 0, v.Bytes; len(rest) > 0; i++ {
			v, rest = types.ReadValue(rest)
			if buf, err = appendConverted(c, buf, parts[i%2], v); err != nil {
				return fail(err)
			}
		}
		if to.Kind == types.Array || parts[0] == nil {
			return c.keepCopy(buf)
		}
		entries.reset(to.Key) // different keys may have become equal
		entries.putAll(types.Value{Bytes: buf})
		return entries.value(c)
	}, nil
}

// appendText appends a value as CAST to STRING prints it. It stops soon after dst has passed
// types.MaxValueBytes.
func appendText(dst []byte, t *types.Type, v types.Value) []byte {
	switch {
	case v.Null:
		return append(dst, "null"...)
	case t.Kind == types.Boolean:
		return strconv.AppendBool(dst, v.Int != 0)
	case t.Kind == types.Double:
		return types.AppendDouble(dst, v.Double())
	case t.Kind == types.Decimal:
		return types.AppendDecimal(dst, t, v)
	case t.Kind == types.String:
		return append(dst, v.Bytes...)
	case t.Kind == types.Bytes:
		return appendBase64(dst, v.Bytes)
	case isTemporal(t):
		return appendISO(dst, t.Kind, v.Int)
	case !t.Nested():
		return strconv.AppendInt(dst, v.Int, 10)
	}
	open, separator, end := "[", ", ", "]"
	switch t.Kind {
	case types.Map:
		open, end = "{", "}"
	case types.Struct:
		open, separator, end = "Struct{", ",", "}"
	default:
	}
	dst = append(dst, open...)
	for i, before, rest := 0, "", v.Bytes; len(rest) > 0 && len(dst) <= types.MaxValueBytes; i++ {
		v, rest = types.ReadValue(rest)
		switch {
		case t.Kind == types.Struct && (v.Null || i >= len(t.Fields)):
			continue
		case t.Kind == types.Struct:
			dst = append(append(append(dst, before...), t.Fields[i].Name...), '=')
		case t.Kind == types.Map && i%2 == 1:
			dst = append(dst, '=')
		default:
			dst = append(dst, before...)
		}
		dst, before = appendText(dst, partType(t, i), v), separator
	}
	return append(dst, end...)
}
