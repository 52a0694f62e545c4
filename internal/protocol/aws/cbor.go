package aws

import (
	"math"
	"reflect"
	"slices"
	"unicode/utf8"
)

// The major types of CBOR (RFC 8949, section 3.1), shifted to their position in the initial
// byte.
const (
	cborUnsigned = iota << 5
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple

	cborMajor      = 7 << 5
	cborIndefinite = 31 // in place of a length
)

// Complete initial bytes.
const (
	cborEpoch   = cborTag | 1
	cborFalse   = cborSimple | 20
	cborTrue    = cborSimple | 21
	cborNull    = cborSimple | 22
	cborFloat32 = cborSimple | 26
	cborFloat64 = cborSimple | 27
	cborBreak   = cborSimple | cborIndefinite
)

// cborReader reads a request in CBOR, which the Java SDKs send to Kinesis. Texts and blobs
// alias the request.
type cborReader struct {
	b   []byte // the unread input
	err *Error
}

// readCBOR decodes b into the struct v. It modifies b.
func (s *Shape) readCBOR(b []byte, v reflect.Value) error {
	if len(b) == 0 { // no parameters
		return nil
	}
	r := &cborReader{b: b}
	r.structure(s, v, 0)
	if len(r.b) > 0 {
		r.fail("there is something behind the map")
	}
	if r.err != nil {
		return r.err
	}
	return nil
}

// fail notes the first error, and ends the reading.
func (r *cborReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = ErrSerialization.Say(format, args...)
	}
	r.b = nil
}

// peek returns the next byte.
func (r *cborReader) peek() byte {
	if len(r.b) == 0 {
		r.fail("the request ends within a value")
		return cborBreak
	}
	return r.b[0]
}

// take takes the next byte if it is c.
func (r *cborReader) take(c byte) bool {
	if len(r.b) == 0 || r.b[0] != c {
		return false
	}
	r.b = r.b[1:]
	return true
}

func (r *cborReader) next(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.fail("the request ends within a value")
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

// head reads the head of a value of a major type, and returns its number or length.
func (r *cborReader) head(major byte) (n uint64) {
	first := r.peek()
	info := first &^ cborMajor
	if first&cborMajor != major || info > 27 {
		r.fail("a value that begins with %#02x where one of major type %d belongs", first, major>>5)
		return 0
	}
	r.next(1)
	if info < 24 {
		return uint64(info)
	}
	for _, c := range r.next(1 << (info - 24)) {
		n = n<<8 | uint64(c)
	}
	return n
}

// each calls visit for every element of an array or a map, until there is an error.
func (r *cborReader) each(major byte, most int, visit func(i int)) {
	n, indefinite := uint64(math.MaxUint64), r.take(major|cborIndefinite)
	if !indefinite {
		n = r.head(major)
	}
	for i := 0; r.err == nil && uint64(i) < n; i++ {
		switch {
		case indefinite && r.take(cborBreak):
			return
		case i == most:
			r.fail("there are more than %d elements", most)
		default:
			visit(i)
		}
	}
}

// str reads a byte or text string. A chunked string is joined in place.
func (r *cborReader) str(major byte) []byte {
	if !r.take(major | cborIndefinite) {
		return r.next(r.head(major))
	}
	joined := r.b[:0]
	for r.err == nil && !r.take(cborBreak) {
		joined = append(joined, r.next(r.head(major))...)
	}
	return slices.Clip(joined)
}

func (r *cborReader) text() []byte {
	b := r.str(cborText)
	if !utf8.Valid(b) {
		r.fail("a string is not in UTF-8")
	}
	return b
}

func (r *cborReader) integer() int64 {
	major, sign := byte(cborUnsigned), int64(0)
	if r.peek()&cborMajor == cborNegative {
		major, sign = cborNegative, -1
	}
	n := r.head(major)
	if n > math.MaxInt64 {
		r.fail("a number is too large")
	}
	return int64(n) ^ sign
}

// timestamp reads an integer as milliseconds, as Amazon's clients send it contrary to the RFC,
// and a float as seconds.
func (r *cborReader) timestamp() int64 {
	r.take(cborEpoch)
	var seconds float64
	switch r.peek() {
	case cborFloat32:
		seconds = float64(math.Float32frombits(uint32(r.head(cborSimple))))
	case cborFloat64:
		seconds = math.Float64frombits(r.head(cborSimple))
	default:
		return r.integer()
	}
	ms, ok := millisOf(seconds)
	if !ok {
		r.fail("%v is not a time", seconds)
	}
	return ms
}

func (r *cborReader) structure(s *Shape, v reflect.Value, depth int) {
	r.each(cborMap, maxItems, func(int) {
		if f := s.named(r.str(cborText)); f != nil {
			r.value(f.value, v.FieldByIndex(f.index), depth+1)
		} else {
			r.skip(depth + 1)
		}
	})
}

func (r *cborReader) value(t *valueType, v reflect.Value, depth int) {
	if r.err != nil || r.take(cborNull) {
		return
	}
	if t.optional {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	switch t.kind {
	case aString:
		v.SetString(string(r.text()))
	case aText:
		v.SetBytes(r.text())
	case aBlob:
		v.SetBytes(r.str(cborBytes))
	case anInteger:
		v.SetInt(r.integer())
	case aTimestamp:
		v.SetInt(r.timestamp())
	case aBoolean:
		v.SetBool(r.take(cborTrue))
		if !v.Bool() && !r.take(cborFalse) {
			r.fail("a value is neither true nor false")
		}
	case aStructure:
		r.structure(t.shape, v, depth)
	case aList:
		r.each(cborArray, maxItems, func(i int) { r.value(t.item, addItem(v, i), depth+1) })
	case aMap:
		r.each(cborMap, maxEntries, func(int) {
			r.value(t.shape.fields[1].value, entryOf(v, string(r.text())).Field(1), depth+1)
		})
	}
}

// skip skips the value of an unknown member.
func (r *cborReader) skip(depth int) {
	if depth > maxDepth {
		r.fail("it is nested more than %d deep", maxDepth)
		return
	}
	switch major := r.peek() & cborMajor; major {
	case cborBytes, cborText:
		r.str(major)
	case cborArray:
		r.each(major, maxItems, func(int) { r.skip(depth + 1) })
	case cborMap:
		r.each(major, maxItems, func(int) {
			r.skip(depth + 1)
			r.skip(depth + 1)
		})
	case cborTag:
		r.head(major)
		r.skip(depth + 1)
	default:
		r.head(major)
	}
}
