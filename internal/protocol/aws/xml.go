package aws

import (
	"encoding/base64"
	"reflect"
	"strconv"
)

const xmlHeader = `<?xml version="1.0"?>`

// appendXML appends each member of the struct v as an element.
func (s *Shape) appendXML(dst []byte, v reflect.Value) []byte {
	for i := range s.fields {
		f := &s.fields[i]
		x := v.FieldByIndex(f.index)
		switch {
		case f.absent(x):
		case f.item != "":
			dst = appendTag(f.value.appendItems(appendTag(dst, "<", f.query), f.item, x), "</", f.query)
		case f.value.kind == aList || f.value.kind == aMap:
			dst = f.value.appendItems(dst, f.query, x)
		default:
			dst = f.value.appendElement(dst, f.query, x)
		}
	}
	return dst
}

// appendItems appends an element of the given name for each item of the list or map v.
func (t *valueType) appendItems(dst []byte, name string, v reflect.Value) []byte {
	for i := range v.Len() {
		if t.kind == aList {
			dst = t.item.appendElement(dst, name, v.Index(i))
			continue
		}
		dst = appendTag(dst, "<", name)
		for _, part := range t.shape.fields { // write key and value even if empty, or clients find no value
			dst = part.value.appendElement(dst, part.query, v.Index(i).FieldByIndex(part.index))
		}
		dst = appendTag(dst, "</", name)
	}
	return dst
}

func (t *valueType) appendElement(dst []byte, name string, v reflect.Value) []byte {
	if t.optional {
		v = v.Elem()
	}
	dst = appendTag(dst, "<", name)
	switch t.kind {
	case aString:
		dst = appendEscaped(dst, v.String())
	case aText:
		dst = appendEscaped(dst, v.Bytes())
	case aBlob:
		dst = base64.StdEncoding.AppendEncode(dst, v.Bytes())
	case anInteger:
		dst = strconv.AppendInt(dst, v.Int(), 10)
	case aBoolean:
		dst = strconv.AppendBool(dst, v.Bool())
	case aStructure:
		dst = t.shape.appendXML(dst, v)
	default: // a list of lists: no service has one
	}
	return appendTag(dst, "</", name)
}

func appendTag(dst []byte, open, name string) []byte {
	return append(append(append(dst, open...), name...), '>')
}

// appendEscaped appends character data.
func appendEscaped[T string | []byte](dst []byte, s T) []byte {
	done := 0
	for i := 0; i < len(s); i++ {
		var escape string
		switch s[i] {
		case '&':
			escape = "&amp;"
		case '<':
			escape = "&lt;"
		case '>':
			escape = "&gt;"
		case '"':
			escape = "&quot;"
		case '\r': // XML parsers would turn it into a line feed
			escape = "&#13;"
		default:
			continue
		}
		dst = append(append(dst, s[done:i]...), escape...)
		done = i + 1
	}
	return append(dst, s[done:]...)
}
