package aws

import (
	"net/http"
	"reflect"
	"strconv"
	"strings"
)

// A request in Query may ask for its answer in JSON. That JSON has the structure of the XML
// answer, not that of the JSON protocols: it has the same envelope, a map is a list of
// entries, and an absent member is null.

const contentJSON = "application/json"

// acceptsJSON reports whether JSON is the media type with the highest weight in a request's
// Accept header. Of equal weights the first wins.
func acceptsJSON(r *http.Request) bool {
	best, highest := "", 0.0
	for choice := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		name, parameters, _ := strings.Cut(choice, ";")
		weight := 1.0
		for p := range strings.SplitSeq(parameters, ";") {
			if text, ok := strings.CutPrefix(strings.TrimSpace(p), "q="); ok {
				weight, _ = strconv.ParseFloat(text, 64) // 0 if it is no number
			}
		}
		if weight > highest {
			best, highest = name, weight
		}
	}
	return strings.EqualFold(strings.TrimSpace(best), contentJSON)
}

// appendQueryJSONAnswer appends the answer of an operation whose result is v.
func (op *Operation) appendQueryJSONAnswer(dst []byte, v reflect.Value, requestID string) []byte {
	dst = append(append(append(dst, `{"`...), op.Name...), `Response":{`...)
	if len(op.Output.fields) > 0 {
		dst = append(append(append(dst, '"'), op.Name...), `Result":`...)
		dst = append(op.Output.appendQueryJSON(dst, v), ',')
	}
	return append(appendQuoted(append(dst, `"ResponseMetadata":{"RequestId":`...), requestID), "}}}"...)
}

func (e *Error) appendQueryJSON(dst []byte, requestID string) []byte {
	dst = appendQuoted(append(dst, `{"Error":{"Code":`...), e.QueryCode())
	dst = appendQuoted(append(dst, `,"Message":`...), e.message(true))
	dst = appendQuoted(append(dst, `,"Type":`...), e.Fault())
	return append(appendQuoted(append(dst, `},"RequestId":`...), requestID), '}')
}

// appendQueryJSON appends the struct v as an object.
func (s *Shape) appendQueryJSON(dst []byte, v reflect.Value) []byte {
	dst = append(dst, '{')
	for i := range s.fields {
		f := &s.fields[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendQuoted(dst, f.queryJSON), ':')
		if x := v.FieldByIndex(f.index); f.absent(x) {
			dst = append(dst, "null"...)
		} else {
			dst = f.value.appendQueryJSON(dst, x)
		}
	}
	return append(dst, '}')
}

func (t *valueType) appendQueryJSON(dst []byte, v reflect.Value) []byte {
	switch t.kind {
	case aStructure:
		return t.shape.appendQueryJSON(dst, reflect.Indirect(v))
	case aList, aMap:
		dst = append(dst, '[')
		for i := range v.Len() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if t.kind == aMap {
				dst = t.shape.appendQueryJSON(dst, v.Index(i))
			} else {
				dst = t.item.appendQueryJSON(dst, v.Index(i))
			}
		}
		return append(dst, ']')
	default:
		return t.appendJSON(dst, v)
	}
}
