package filterpolicy

import (
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
)

type kind uint8

const (
	null kind = iota
	boolean
	number
	text
	array
	object
)

// value is a parsed JSON value, of a policy or of a message.
type value struct {
	kind kind
	// name is the value's key, if it is a member of an object.
	name string
	// text is the content of a string, or the literal of any other scalar.
	text string
	// units is a number in multiples of the precision.
	units float64
	// items are the items of an array or the members of an object, in their order.
	items []value
}

// unitsPerOne is the inverse of the precision with which Amazon compares numbers.
const unitsPerOne = 1e5

// parse parses a whole JSON text.
func parse(data []byte) (value, error) {
	end := jsonscan.Value(data, 0, 0)
	if end < 0 {
		return value{}, jsonscan.ErrorAt(end)
	}
	_, end = jsonscan.Peek(data, end)
	if end != len(data) {
		return value{}, jsonscan.ErrSyntax
	}
	v, _ := parseValid(data, 0)
	return v, nil
}

// parseValid parses the value at pos of valid JSON, and returns the position after it.
func parseValid(data []byte, pos int) (v value, end int) {
	first, pos := jsonscan.Peek(data, pos)
	switch first {
	case '[':
		return parseItems(data, pos, array, ']')
	case '{':
		return parseItems(data, pos, object, '}')
	case '"':
		end, escaped := jsonscan.String(data, pos)
		return value{kind: text, text: unescape(data[pos+1:end-1], escaped)}, end
	}
	end = jsonscan.Value(data, pos, 0)
	v.text = string(data[pos:end])
	switch first {
	case 'n':
		v.kind = null
	case 't', 'f':
		v.kind = boolean
	default:
		v, _ = parseNumber(v.text)
	}
	return v, end
}

func parseItems(data []byte, pos int, k kind, closing byte) (v value, end int) {
	v.kind = k
	pos, more := jsonscan.Enter(data, pos, closing)
	for more {
		var name string
		if k == object {
			_, start := jsonscan.Peek(data, pos)
			next, nameEnd, escaped := jsonscan.Key(data, start)
			name, pos = unescape(data[start+1:nameEnd], escaped), next
		}
		item, next := parseValid(data, pos)
		item.name = name
		v.items = append(v.items, item)
		pos, more = jsonscan.Advance(data, next, closing)
	}
	return v, pos
}

func unescape(content []byte, escaped bool) string {
	if escaped {
		content = jsonscan.AppendUnescaped(nil, content)
	}
	return string(content)
}

// parseNumber reports false for a literal that is not a finite number. One that is too large
// still gives a value, which is infinite.
func parseNumber(literal string) (value, bool) {
	n, err := strconv.ParseFloat(literal, 64)
	v := value{kind: number, text: literal, units: math.Round(n * unitsPerOne)}
	return v, err == nil && !math.IsNaN(n) && !math.IsInf(n, 0)
}

func (v *value) isScalar() bool { return v.kind != array && v.kind != object }

// scalar is a comparable form of a value that is neither an array nor an object.
type scalar struct {
	kind  kind
	text  string
	units float64
}

func (v *value) scalar() scalar {
	if v.kind == number {
		return scalar{kind: number, units: v.units}
	}
	return scalar{kind: v.kind, text: v.text}
}

// token returns the value's first token, for error messages.
func (v *value) token() string {
	switch v.kind {
	case array:
		return "["
	case object:
		return "{"
	default:
		return v.text
	}
}
