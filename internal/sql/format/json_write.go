package format

import (
	"math"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// AppendJSON appends a value as the REST API shows it: as the format JSON writes it, except that
// DATE, TIME and TIMESTAMP are ISO 8601 text.
func AppendJSON(dst []byte, t *types.Type, v types.Value) []byte {
	return jsonStyle{timesAsText: true}.append(dst, t, v)
}

// jsonStyle holds the choices in writing JSON.
type jsonStyle struct {
	timesAsText bool
	// escapePairs writes characters above U+FFFF as two escapes. Java does, and keys must match.
	escapePairs bool
}

func jsonRowWriter(s Spec, columns []types.Field) rowWriter {
	style := jsonStyle{escapePairs: s.Key}
	if s.Unwrapped {
		return func(dst []byte, row []types.Value) ([]byte, error) {
			return style.append(dst, columns[0].Type, row[0]), nil
		}
	}
	labels := make([][]byte, len(columns))
	for i, c := range columns {
		if i > 0 {
			labels[i] = []byte{','}
		}
		labels[i] = append(style.appendString(labels[i], []byte(c.Name)), ':')
	}
	return func(dst []byte, row []types.Value) ([]byte, error) {
		dst = append(dst, '{')
		for i, label := range labels {
			dst = append(dst, label...)
			switch t, v := columns[i].Type, &row[i]; { // the common types are written without a copy of the Value
			case t.Kind == types.String && !v.Null:
				dst = style.appendString(dst, v.Bytes)
			case (t.Kind == types.BigInt || t.Kind == types.Int) && !v.Null:
				dst = strconv.AppendInt(dst, v.Int, 10)
			default:
				dst = style.append(dst, t, *v)
			}
		}
		return append(dst, '}'), nil
	}
}

func (s jsonStyle) append(dst []byte, t *types.Type, v types.Value) []byte {
	switch kind := t.Kind; {
	case v.Null:
		return append(dst, "null"...)
	case kind == types.String:
		return s.appendString(dst, v.Bytes)
	case kind == types.Int || kind == types.BigInt:
		return strconv.AppendInt(dst, v.Int, 10)
	case t.Nested():
		return s.appendNested(dst, t, v.Bytes)
	case kind == types.Bytes, kind == types.Double && (math.IsNaN(v.Double()) || math.IsInf(v.Double(), 0)):
		return append(appendText(append(dst, '"'), t, v), '"')
	case s.timesAsText && isInteger(kind):
		return append(appendTime(append(dst, '"'), kind, v.Int), '"')
	default:
		return appendText(dst, t, v)
	}
}

func appendTime(dst []byte, kind types.Kind, n int64) []byte {
	layout := timestampLayout + msLayout
	switch {
	case kind == types.Date:
		layout, n = dateLayout, n*msPerDay
	case kind == types.Time && n%1000 == 0:
		layout = timeLayout
	case kind == types.Time:
		layout = timeLayout + msLayout
	}
	return time.UnixMilli(n).UTC().AppendFormat(dst, layout)
}

func (s jsonStyle) appendNested(dst []byte, t *types.Type, items []byte) []byte {
	brackets := "{}"
	if t.Kind == types.Array {
		brackets = "[]"
	}
	dst = append(dst, brackets[0])
	for i := 0; i < len(t.Fields) || t.Kind != types.Struct && len(items) > 0; i++ {
		if i > 0 {
			dst = append(dst, ',')
		}
		var v types.Value
		v, items = types.ReadValue(items)
		switch t.Kind {
		case types.Struct:
			dst = s.append(append(s.appendString(dst, []byte(t.Fields[i].Name)), ':'), t.Fields[i].Type, v)
		case types.Map:
			dst = append(s.appendKey(dst, t.Key, v), ':')
			v, items = types.ReadValue(items)
			dst = s.append(dst, t.Elem, v)
		default:
			dst = s.append(dst, t.Elem, v)
		}
	}
	return append(dst, brackets[1])
}

// appendKey appends the key of a MAP, which in JSON is a string whatever its type.
func (s jsonStyle) appendKey(dst []byte, t *types.Type, key types.Value) []byte {
	start := len(dst)
	dst = s.append(dst, t, key)
	if dst[start] == '"' {
		return dst
	}
	end := len(dst)
	dst = s.appendString(dst, dst[start:end])
	return append(dst[:start], dst[end:]...)
}

func (s jsonStyle) appendString(dst, text []byte) []byte {
	dst = append(dst, '"')
	for {
		end := jsonscan.PlainEnd(text, 0)
		if s.escapePairs {
			dst = appendEscapingPairs(dst, text[:end])
		} else {
			dst = append(dst, text[:end]...)
		}
		if end == len(text) {
			return append(dst, '"')
		}
		dst, text = jsonscan.AppendEscape(dst, text[end]), text[end+1:]
	}
}

func appendEscapingPairs(dst, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if size == utf8.UTFMax {
			high, low := utf16.EncodeRune(r)
			dst = jsonscan.AppendUnicodeEscape(jsonscan.AppendUnicodeEscape(dst, high), low)
		} else {
			dst = append(dst, text[:size]...)
		}
		text = text[size:]
	}
	return dst
}
