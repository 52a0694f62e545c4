package aws

import (
	"encoding/base64"
	"reflect"
	"strconv"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
)

// appendJSON appends the struct v as an object.
func (s *Shape) appendJSON(dst []byte, v reflect.Value) []byte {
	dst = append(dst, '{')
	first := true
	for i := range s.fields {
		f := &s.fields[i]
		x := v.FieldByIndex(f.index)
		if f.absent(x) {
			continue
		}
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = append(append(append(dst, '"'), f.name...), '"', ':')
		dst = f.value.appendJSON(dst, x)
	}
	return append(dst, '}')
}

// absent reports whether a field is not written.
func (f *field) absent(v reflect.Value) bool {
	switch f.value.kind {
	case aString:
		return v.Len() == 0
	case aText, aBlob:
		return v.IsNil()
	case aList, aMap:
		return v.Len() == 0 && !f.always
	default:
		return f.value.optional && v.IsNil()
	}
}

func (t *valueType) appendJSON(dst []byte, v reflect.Value) []byte {
	if t.optional {
		v = v.Elem()
	}
	switch t.kind {
	case aString:
		return appendQuoted(dst, v.String())
	case aText:
		return appendQuoted(dst, v.Bytes())
	case aBlob:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Bytes()), '"')
	case anInteger:
		return strconv.AppendInt(dst, v.Int(), 10)
	case aTimestamp:
		return appendSeconds(dst, v.Int())
	case aBoolean:
		return strconv.AppendBool(dst, v.Bool())
	case aStructure:
		return t.shape.appendJSON(dst, v)
	case aList:
		dst = append(dst, '[')
		for i := range v.Len() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = t.item.appendJSON(dst, v.Index(i))
		}
		return append(dst, ']')
	case aMap:
		dst = append(dst, '{')
		for i := range v.Len() {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(appendQuoted(dst, v.Index(i).Field(0).String()), ':')
			dst = t.shape.fields[1].value.appendJSON(dst, v.Index(i).Field(1))
		}
		return append(dst, '}')
	}
	return dst
}

// appendQuoted appends a JSON string. Invalid UTF-8 becomes U+FFFD.
func appendQuoted[T string | []byte](dst []byte, s T) []byte {
	dst = append(dst, '"')
	done := 0
	for i := jsonscan.PlainPrefix(s); i < len(s); i += jsonscan.PlainPrefix(s[i:]) {
		c := s[i]
		if c >= utf8.RuneSelf {
			_, n := decodeRune(s[i:min(i+utf8.UTFMax, len(s))])
			if n > 1 {
				i += n
				continue
			}
		}
		dst = append(dst, s[done:i]...)
		dst = appendEscape(dst, c)
		i++
		done = i
	}
	dst = append(dst, s[done:]...)
	return append(dst, '"')
}

func decodeRune[T string | []byte](s T) (rune, int) { return utf8.DecodeRuneInString(string(s)) }

func appendEscape(dst []byte, c byte) []byte {
	const hex = "0123456789abcdef"
	switch {
	case c >= utf8.RuneSelf:
		return utf8.AppendRune(dst, utf8.RuneError)
	case c == '"' || c == '\\':
		return append(dst, '\\', c)
	case c == '\n':
		return append(dst, '\\', 'n')
	case c == '\r':
		return append(dst, '\\', 'r')
	case c == '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
}
