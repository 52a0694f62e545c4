package message

import (
	"encoding/base64"
	"encoding/json"
	"strconv"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// AppendText appends a value for people to read: strings and bytes as they are,
// numbers in decimal, tables and arrays as JSON.
func AppendText(dst []byte, v field.Value) []byte {
	switch v.Tag {
	case field.TagString, field.TagBytes:
		return append(dst, v.Raw...)
	case field.TagVoid:
		return dst
	}
	return appendJSON(dst, v)
}

func appendJSON(dst []byte, v field.Value) []byte {
	if n, ok := v.Int(); ok {
		return strconv.AppendInt(dst, n, 10)
	}
	if sec, ok := v.Timestamp(); ok {
		return strconv.AppendUint(dst, sec, 10)
	}
	if f, ok := v.Float(); ok {
		return strconv.AppendFloat(dst, f, 'g', -1, 64)
	}
	if b, ok := v.Bool(); ok {
		return strconv.AppendBool(dst, b)
	}
	switch v.Tag {
	case field.TagString:
		return appendQuoted(dst, v.Raw)
	case field.TagBytes:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Raw), '"')
	case field.TagDecimal:
		return appendDecimal(dst, v.Raw)
	case field.TagArray:
		dst = append(dst, '[')
		first := true
		for e := range v.Elements() {
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = appendJSON(dst, e)
		}
		return append(dst, ']')
	case field.TagTable:
		dst = append(dst, '{')
		first := true
		for name, e := range field.Table(v.Raw).All() {
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = append(appendQuoted(dst, name), ':')
			dst = appendJSON(dst, e)
		}
		return append(dst, '}')
	}
	return append(dst, "null"...)
}

func appendQuoted(dst, s []byte) []byte {
	q, err := json.Marshal(string(s))
	if err != nil { // cannot happen for a string
		return append(dst, `""`...)
	}
	return append(dst, q...)
}

// appendDecimal appends a decimal: scale, then an unscaled integer of 32 bits.
func appendDecimal(dst, raw []byte) []byte {
	n := int32(uint32(raw[1])<<24 | uint32(raw[2])<<16 | uint32(raw[3])<<8 | uint32(raw[4]))
	dst = strconv.AppendInt(dst, int64(n), 10)
	if raw[0] > 0 {
		dst = append(dst, "e-"...)
		dst = strconv.AppendUint(dst, uint64(raw[0]), 10)
	}
	return dst
}
