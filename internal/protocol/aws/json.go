package aws

import (
	"bytes"
	"encoding/base64"
	"reflect"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonReader reads a JSON request. It unescapes strings in place, so that Text aliases the
// request.
type jsonReader struct {
	b   []byte
	at  int
	err *Error
}

// readJSON decodes b into the struct v. It modifies b.
func (s *Shape) readJSON(b []byte, v reflect.Value) error {
	r := &jsonReader{b: b}
	r.space()
	if r.at == len(b) { // no parameters
		return nil
	}
	r.structure(s, v, 0)
	r.space()
	if r.err == nil && r.at < len(r.b) {
		r.fail("there is something behind the object")
	}
	if r.err != nil {
		return r.err
	}
	return nil
}

// fail notes the first error, and ends the reading.
func (r *jsonReader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = ErrSerialization.Say(format, args...)
	}
	r.at = len(r.b)
}

func (r *jsonReader) space() {
	for r.at < len(r.b) {
		switch r.b[r.at] {
		case ' ', '\t', '\r', '\n':
			r.at++
		default:
			return
		}
	}
}

// peek returns the next non-whitespace byte, or 0 at the end of the input.
func (r *jsonReader) peek() byte {
	r.space()
	if r.at < len(r.b) {
		return r.b[r.at]
	}
	return 0
}

// take consumes the next non-whitespace byte if it is c.
func (r *jsonReader) take(c byte) bool {
	if r.peek() != c {
		return false
	}
	r.at++
	return true
}

func (r *jsonReader) expect(c byte) bool {
	if !r.take(c) {
		r.fail("%q is missing at byte %d", c, r.at)
		return false
	}
	return true
}

// null takes the word null.
func (r *jsonReader) null() bool {
	if r.peek() == 'n' && bytes.HasPrefix(r.b[r.at:], []byte("null")) {
		r.at += 4
		return true
	}
	return false
}

// each calls the given function for every element of a JSON object or list with the given
// delimiters, and stops at the first error.
func (r *jsonReader) each(open, end byte, visit func(i int)) {
	if !r.expect(open) || r.take(end) {
		return
	}
	for i := 0; r.err == nil; i++ {
		if i == maxItems {
			r.fail("there are more than %d elements", maxItems)
			return
		}
		visit(i)
		if r.take(end) {
			return
		}
		r.expect(',')
	}
}

func (r *jsonReader) structure(s *Shape, v reflect.Value, depth int) {
	r.each('{', '}', func(int) {
		name := r.text()
		r.expect(':')
		if f := s.named(name); f != nil {
			r.value(f.value, v.FieldByIndex(f.index), depth+1)
		} else {
			r.skip(depth + 1)
		}
	})
}

func (r *jsonReader) value(t *valueType, v reflect.Value, depth int) {
	if r.err != nil || r.null() {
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
		v.SetBytes(r.blob())
	case anInteger:
		v.SetInt(r.integer())
	case aTimestamp:
		v.SetInt(r.timestamp())
	case aBoolean:
		v.SetBool(r.boolean())
	case aStructure:
		r.structure(t.shape, v, depth)
	case aList:
		r.each('[', ']', func(i int) { r.value(t.item, addItem(v, i), depth+1) })
	case aMap:
		r.dictionary(t.shape, v, depth)
	}
}

// dictionary reads an object into a list of entries. For duplicate keys the last value wins.
func (r *jsonReader) dictionary(entry *Shape, v reflect.Value, depth int) {
	r.each('{', '}', func(i int) {
		if i == maxEntries {
			r.fail("there are more than %d entries", maxEntries)
			return
		}
		key := r.text()
		r.expect(':')
		e := entryOf(v, string(key))
		r.value(entry.fields[1].value, e.Field(1), depth+1)
	})
}

// entryOf returns the entry of the map v with the given key, adding one if it is missing.
func entryOf(v reflect.Value, key string) reflect.Value {
	for i := range v.Len() {
		if e := v.Index(i); e.Field(0).String() == key {
			e.Field(1).SetZero()
			return e
		}
	}
	e := addItem(v, v.Len())
	e.Field(0).SetString(key)
	return e
}

// addItem sets the list's length to i+1 and returns the zeroed item i. The list must have at
// least i items.
func addItem(list reflect.Value, i int) reflect.Value {
	list.Grow(1)
	list.SetLen(i + 1)
	item := list.Index(i)
	item.SetZero()
	return item
}

// text reads a string and unescapes it in place. The result is not nil.
func (r *jsonReader) text() []byte {
	if !r.expectKind('"', "String") {
		return nil
	}
	start := r.at
	for r.at < len(r.b) {
		switch c := r.b[r.at]; {
		case c == '"':
			r.at++
			return r.checked(r.b[start : r.at-1 : r.at-1])
		case c == '\\':
			return r.escaped(start)
		case c < ' ':
			r.fail("a control character in a string")
			return nil
		}
		r.at++
	}
	r.fail("a string does not end")
	return nil
}

func (r *jsonReader) checked(b []byte) []byte {
	if !utf8.Valid(b) {
		r.fail("a string is not in UTF-8")
	}
	return b
}

// escaped continues reading a string at its first escape sequence. It can decode in place,
// because a decoded character is never longer than its escape sequence.
func (r *jsonReader) escaped(start int) []byte {
	to := r.at
	for r.at < len(r.b) {
		c := r.b[r.at]
		r.at++
		switch {
		case c == '"':
			return r.checked(r.b[start:to:to])
		case c < ' ':
			r.fail("a control character in a string")
			return nil
		case c != '\\':
			r.b[to] = c
			to++
		default:
			to += r.escape(r.b[to:to])
		}
	}
	r.fail("a string does not end")
	return nil
}

// escape decodes the escape sequence after a backslash into dst, which overlays the sequence,
// and returns the number of bytes written.
func (r *jsonReader) escape(dst []byte) int {
	if r.at == len(r.b) {
		return 0
	}
	c := r.b[r.at]
	r.at++
	if c != 'u' {
		const from, to = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
		i := bytes.IndexByte([]byte(from), c)
		if i < 0 {
			r.fail("an unknown escape in a string")
			return 0
		}
		return len(append(dst, to[i]))
	}
	one := r.hex()
	if utf16.IsSurrogate(one) && bytes.HasPrefix(r.b[r.at:], []byte(`\u`)) {
		r.at += 2
		one = utf16.DecodeRune(one, r.hex())
	}
	if utf16.IsSurrogate(one) {
		one = utf8.RuneError
	}
	return len(utf8.AppendRune(dst, one))
}

func (r *jsonReader) hex() rune {
	if len(r.b)-r.at < 4 {
		r.fail("a string does not end")
		return 0
	}
	n, err := strconv.ParseUint(string(r.b[r.at:r.at+4]), 16, 16)
	if err != nil {
		r.fail("an escape that is not hexadecimal")
		return 0
	}
	r.at += 4
	return rune(n)
}

// unescaped consumes a string if it has no escapes. The caller must validate its bytes.
func (r *jsonReader) unescaped() (b []byte, ok bool) {
	if r.peek() != '"' {
		return nil, false
	}
	b = r.b[r.at+1:]
	n := bytes.IndexByte(b, '"')
	if n < 0 || bytes.IndexByte(b[:n], '\\') >= 0 {
		return nil, false
	}
	r.at += n + 2
	return b[:n], true
}

func (r *jsonReader) blob() []byte {
	b, ok := r.unescaped()
	if !ok {
		b = r.text()
	}
	n, err := base64.StdEncoding.Decode(b, b) // in place: the output is shorter
	if err != nil {
		r.fail("a blob is not in base64")
		return nil
	}
	return b[:n:n]
}

func (r *jsonReader) integer() int64 {
	if c := r.peek(); c != '-' && (c < '0' || c > '9') {
		r.mismatch("Integer")
		return 0
	}
	word := r.word()
	n, err := strconv.ParseInt(word, 10, 64)
	if err != nil {
		f, ferr := strconv.ParseFloat(word, 64) // 1.0 and 1e3 are whole numbers too
		n = int64(f)
		if ferr != nil || float64(n) != f || f >= 1<<63 {
			r.fail("%q is not a whole number", word)
		}
	}
	return n
}

func (r *jsonReader) boolean() bool {
	switch r.peek() {
	case 't', 'f':
		if word := r.word(); word == "true" || word == "false" {
			return word == "true"
		}
		r.fail("an unknown word")
	default:
		r.mismatch("Boolean")
	}
	return false
}

// word consumes a literal or a number.
func (r *jsonReader) word() string {
	start := r.at
	for r.at < len(r.b) {
		c := r.b[r.at]
		if c != '+' && c != '-' && c != '.' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			break
		}
		r.at++
	}
	return string(r.b[start:r.at])
}

// expectKind consumes c, the first byte of a value of the named type. If the next byte is not
// c, it records a type mismatch and returns false.
func (r *jsonReader) expectKind(c byte, name string) bool {
	if r.take(c) {
		return true
	}
	r.mismatch(name)
	return false
}

// mismatch fails because the next value is not of the wanted type.
func (r *jsonReader) mismatch(wanted string) {
	found := "a value that is none"
	switch c := r.peek(); {
	case c == '"':
		found = "STRING_VALUE"
	case c == '{':
		found = "START_OBJECT"
	case c == '[':
		found = "START_ARRAY"
	case c == 't':
		found = "TRUE_VALUE"
	case c == 'f':
		found = "FALSE_VALUE"
	case c == '-' || c >= '0' && c <= '9':
		found = "NUMBER_VALUE"
	}
	r.fail("%s can not be converted to %s", found, wanted)
}

// skip skips the value of an unknown member.
func (r *jsonReader) skip(depth int) {
	if depth > maxDepth {
		r.fail("it is nested more than %d deep", maxDepth)
		return
	}
	switch r.peek() {
	case '"':
		r.text()
	case '{':
		r.each('{', '}', func(int) {
			r.text()
			r.expect(':')
			r.skip(depth + 1)
		})
	case '[':
		r.each('[', ']', func(int) { r.skip(depth + 1) })
	default:
		if r.word() == "" {
			r.fail("a value is missing at byte %d", r.at)
		}
	}
}
