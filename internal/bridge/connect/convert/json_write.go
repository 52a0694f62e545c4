package convert

import (
	"bytes"
	"encoding/base64"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
)

// AppendJSON appends a value as Connect's JSON converter writes it without a schema. Null fields stay null.
func AppendJSON(dst []byte, d data.Datum) ([]byte, error) {
	if d.Value.IsNull() {
		return append(dst, "null"...), nil
	}
	return jsonStyle{}.append(dst, d.Schema, d.Value)
}

// jsonStyle holds the choices in writing JSON.
type jsonStyle struct {
	// numericDecimals writes decimals as numbers, and defaults writes a default in place of null.
	numericDecimals, defaults bool
	// entryObjects writes a map that cannot be an object as objects with "key" and "value", not as pairs.
	entryObjects bool
}

func (j jsonStyle) append(dst []byte, s *data.Schema, v data.Value) ([]byte, error) {
	v, err := checked(s, v, j.defaults)
	if err != nil {
		return nil, err
	}
	switch v.Kind() {
	case data.KindBool:
		return strconv.AppendBool(dst, v.Bool()), nil
	case data.KindInt:
		return strconv.AppendInt(dst, v.Int(), 10), nil
	case data.KindFloat:
		if digits := v.Digits(); digits != "" {
			return append(dst, digits...), nil
		}
		if s != nil && s.Type == data.TypeFloat32 {
			return appendFloat(dst, v.Float(), 32), nil
		}
		return appendFloat(dst, v.Float(), 64), nil
	case data.KindString:
		return appendString(dst, validText(v.Bytes())), nil
	case data.KindBytes:
		if j.numericDecimals && s != nil && s.Name == data.DecimalName {
			return data.AppendDecimal(dst, v.Bytes(), s.Scale()), nil
		}
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Bytes()), '"'), nil
	case data.KindArray:
		return j.appendArray(dst, s, v.Items())
	case data.KindMap:
		return j.appendMap(dst, s, v.Items())
	case data.KindStruct:
		return j.appendStruct(dst, s, v.Items())
	default:
		return append(dst, "null"...), nil
	}
}

func (j jsonStyle) appendStruct(dst []byte, s *data.Schema, fields []data.Value) (_ []byte, err error) {
	dst = append(dst, '{')
	for i := range s.Fields {
		f := &s.Fields[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst, err = j.append(append(appendQuoted(dst, f.Name), ':'), f.Schema, fields[i]); err != nil {
			return nil, inField(f.Name, err)
		}
	}
	return append(dst, '}'), nil
}

func (j jsonStyle) appendArray(dst []byte, s *data.Schema, items []data.Value) (_ []byte, err error) {
	if s != nil {
		s = s.Element
	}
	dst = append(dst, '[')
	for i, item := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		if dst, err = j.append(dst, s, item); err != nil {
			return nil, err
		}
	}
	return append(dst, ']'), nil
}

// appendMap writes an object if all keys are strings, and otherwise an array of entries.
func (j jsonStyle) appendMap(dst []byte, s *data.Schema, entries []data.Value) (_ []byte, err error) {
	var key, value *data.Schema
	isObject := true
	if s != nil {
		key, value, isObject = s.Key, s.Element, s.Key.Type == data.TypeString
	}
	for i := 0; i < len(entries); i += 2 {
		isObject = isObject && entries[i].Kind() == data.KindString
	}
	opening, before, between, after, closing := "{", "", ":", "", "}"
	if !isObject && j.entryObjects {
		opening, before, between, after, closing = "[", `{"key":`, `,"value":`, "}", "]"
	} else if !isObject {
		opening, before, between, after, closing = "[", "[", ",", "]", "]"
	}
	dst = append(dst, opening...)
	for i := 0; i < len(entries); i += 2 {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst, err = j.append(append(dst, before...), key, entries[i])
		if err == nil {
			dst, err = j.append(append(dst, between...), value, entries[i+1])
		}
		if err != nil {
			return nil, err
		}
		dst = append(dst, after...)
	}
	return append(dst, closing...), nil
}

func appendQuoted(dst []byte, text string) []byte {
	return appendString(dst, data.String(text).Bytes())
}

func appendString(dst, text []byte) []byte {
	dst = append(dst, '"')
	for {
		end := jsonscan.PlainEnd(text, 0)
		dst = append(dst, text[:end]...)
		if end == len(text) {
			return append(dst, '"')
		}
		dst, text = jsonscan.AppendEscape(dst, text[end]), text[end+1:]
	}
}

// appendFloat writes a number as Java does, so that a key has the same bytes and the same partition.
func appendFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	format := byte('E')
	if size := math.Abs(f); f == 0 || size >= 1e-3 && size < 1e7 {
		format = 'f'
	}
	var buffer [32]byte
	digits, exponent, scientific := bytes.Cut(strconv.AppendFloat(buffer[:0], f, format, -1, bits), []byte("E"))
	dst = append(dst, digits...)
	if bytes.IndexByte(digits, '.') < 0 {
		dst = append(dst, ".0"...)
	}
	if scientific {
		power, _ := strconv.Atoi(string(exponent))
		dst = strconv.AppendInt(append(dst, 'E'), int64(power), 10)
	}
	return dst
}
