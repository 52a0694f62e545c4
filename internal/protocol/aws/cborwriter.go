package aws

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"unicode/utf8"
)

// appendCBOR appends the struct v as a map. Maps and arrays have indefinite length, as Amazon's
// do.
func (s *Shape) appendCBOR(dst []byte, v reflect.Value) []byte {
	dst = append(dst, cborMap|cborIndefinite)
	for i := range s.fields {
		f := &s.fields[i]
		if x := v.FieldByIndex(f.index); !f.absent(x) {
			dst = f.value.appendCBOR(appendCBORString(dst, cborText, f.name), x)
		}
	}
	return append(dst, cborBreak)
}

func (t *valueType) appendCBOR(dst []byte, v reflect.Value) []byte {
	if t.optional {
		v = v.Elem()
	}
	switch t.kind {
	case aString:
		return appendCBORText(dst, []byte(v.String()))
	case aText:
		return appendCBORText(dst, v.Bytes())
	case aBlob:
		return appendCBORString(dst, cborBytes, v.Bytes())
	case anInteger:
		return appendCBORInteger(dst, v.Int())
	case aTimestamp:
		return appendCBORInteger(append(dst, cborEpoch), v.Int())
	case aBoolean:
		if v.Bool() {
			return append(dst, cborTrue)
		}
		return append(dst, cborFalse)
	case aStructure:
		return t.shape.appendCBOR(dst, v)
	case aList:
		dst = append(dst, cborArray|cborIndefinite)
		for i := range v.Len() {
			dst = t.item.appendCBOR(dst, v.Index(i))
		}
	case aMap:
		dst = append(dst, cborMap|cborIndefinite)
		for i := range v.Len() {
			dst = appendCBORText(dst, []byte(v.Index(i).Field(0).String()))
			dst = t.shape.fields[1].value.appendCBOR(dst, v.Index(i).Field(1))
		}
	}
	return append(dst, cborBreak)
}

func appendCBORHead(dst []byte, major byte, n uint64) []byte {
	switch {
	case n < 24:
		return append(dst, major|byte(n))
	case n <= math.MaxUint8:
		return append(dst, major|24, byte(n))
	case n <= math.MaxUint16:
		return binary.BigEndian.AppendUint16(append(dst, major|25), uint16(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, major|27), n)
}

func appendCBORInteger(dst []byte, n int64) []byte {
	if n < 0 {
		return appendCBORHead(dst, cborNegative, uint64(^n))
	}
	return appendCBORHead(dst, cborUnsigned, uint64(n))
}

func appendCBORString[T string | []byte](dst []byte, major byte, s T) []byte {
	return append(appendCBORHead(dst, major, uint64(len(s))), s...)
}

// appendCBORText appends a text. Each byte that is not UTF-8 becomes U+FFFD, as in JSON.
func appendCBORText(dst, s []byte) []byte {
	if !utf8.Valid(s) {
		return appendCBORString(dst, cborText, string(bytes.Runes(s)))
	}
	return appendCBORString(dst, cborText, s)
}
