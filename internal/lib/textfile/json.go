package textfile

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// JSONError says where a JSON text is wrong, and how.
type JSONError struct {
	Line   int // from 1
	Reason string
	err    error
}

// Error implements error.
func (e *JSONError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// Unwrap returns what encoding/json said.
func (e *JSONError) Unwrap() error { return e.err }

// UnmarshalJSON decodes a document as json.Unmarshal does, and says what is wrong
// with it in a JSONError.
func UnmarshalJSON(text []byte, into any) error {
	err := json.Unmarshal(text, into)
	if err == nil {
		return nil
	}
	reason, place := explain(err, text, into)
	return &JSONError{lineAfter(text[:min(max(place, 0), len(text))]), reason, err}
}

// JSONStream decodes consecutive JSON values, usually one per line.
type JSONStream struct {
	text *strictReader
	dec  *json.Decoder
}

// NewJSONStream returns a stream of the values in r.
func NewJSONStream(r io.Reader) *JSONStream {
	text := newStrictReader(r)
	dec := json.NewDecoder(text)
	dec.DisallowUnknownFields()
	return &JSONStream{text, dec}
}

// Next decodes the next value into its argument, a pointer; unknown fields are an error. It
// returns io.EOF after the last value. After a JSONError or an EncodingError the stream is
// unusable.
func (s *JSONStream) Next(into any) error {
	begin := s.dec.InputOffset()
	s.text.line(begin)
	err := s.dec.Decode(into)
	if _, ok := errors.AsType[*EncodingError](err); err == nil || err == io.EOF || ok { //nolint:errorlint // the decoder returns io.EOF itself
		return err
	}
	// After a syntax error the value is still in the buffer. After a type error it is not, but
	// its text is not needed then.
	rest, readErr := io.ReadAll(s.dec.Buffered())
	if readErr != nil {
		return readErr
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = shifted(syntax, begin)
	}
	reason, place := explain(err, rest, into)
	if place < 0 {
		return &JSONError{s.text.line(s.dec.InputOffset() - 1), reason, err}
	}
	return &JSONError{s.text.line(begin + int64(place)), reason, err}
}

// Line returns the line, from 1, in which the last decoded value ends.
func (s *JSONStream) Line() int { return s.text.line(s.dec.InputOffset() - 1) }

// shifted returns a copy of the syntax error whose offset is relative to the given start
// offset.
func shifted(e *json.SyntaxError, begin int64) *json.SyntaxError {
	moved := *e
	moved.Offset -= begin
	return &moved
}

// explain describes an encoding/json error in plain words and returns its offset in text, or -1
// if unknown.
func explain(err error, text []byte, into any) (reason string, place int) {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &syntax) && syntax.Error() == "unexpected end of JSON input":
		if len(bytes.TrimSpace(text)) == 0 {
			return "there is nothing in it", len(text)
		}
		return "it ends too early: something is not closed", len(bytes.TrimRight(text, " \t\r\n"))
	case errors.As(err, &syntax):
		at := max(int(syntax.Offset)-1, 0)
		return misplaced(text, at), at
	case errors.As(err, &kind):
		what, want := nameOf(kind.Value), wanted(kind.Type)
		if kind.Field == "" {
			return fmt.Sprintf("%s stands where %s should be", what, want), int(kind.Offset) - 1
		}
		return fmt.Sprintf("%q is %s and should be %s", kind.Field, what, want), int(kind.Offset) - 1
	}
	if quoted, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		name, unquoteErr := strconv.Unquote(quoted)
		if unquoteErr != nil {
			name = quoted
		}
		known := fields(reflect.TypeOf(into), nil)
		if near := Nearest(name, known); near != "" {
			return fmt.Sprintf("there is no field %q; did you mean %q?", name, near), -1
		}
		return fmt.Sprintf("there is no field %q, only %s", name, strings.Join(known, ", ")), -1
	}
	return strings.TrimPrefix(err.Error(), "json: "), -1
}

// misplaced explains the unexpected character at an offset, checking for common mistakes first.
func misplaced(text []byte, at int) string {
	char, _ := utf8.DecodeRune(text[at:])
	before := bytes.TrimRight(text[:at], " \t\r\n")
	switch {
	case at > 0 && text[at-1] == '\\':
		return fmt.Sprintf(`\%c means nothing in JSON; a backslash itself is written \\`, char)
	case char < ' ':
		return `a text in quotes has a line end or a tab in it; they are written \n and \t`
	case strings.ContainsRune("'‘’“”„«»", char):
		return fmt.Sprintf(`%c is not a quote in JSON; put names and strings in "..."`, char)
	case strings.ContainsRune("]}", char) && bytes.HasSuffix(before, []byte(",")):
		return fmt.Sprintf("a comma stands before %c, where nothing follows", char)
	case char == '/' || char == '#':
		return "there are no comments in JSON"
	}
	return fmt.Sprintf("%q is not expected here; is something missing before it, or not in quotes?", char)
}

// nameOf translates encoding/json's name for a kind of value into plain words.
func nameOf(value string) string {
	kind, rest, _ := strings.Cut(value, " ")
	name, ok := map[string]string{
		"string": "a text", "number": "a number", "array": "a list", "object": "an object", "bool": "true or false",
	}[kind]
	switch {
	case !ok:
		return value
	case rest != "":
		return rest
	}
	return name
}

// wanted names the kind of value that a Go type is read from.
func wanted(t reflect.Type) string {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		return "a text in quotes"
	}
	switch t.Kind() { //nolint:exhaustive // no others are read from JSON
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return fmt.Sprintf("a whole number of at most %d bits", t.Bits())
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return fmt.Sprintf("a whole number from 0, of at most %d bits", t.Bits())
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Struct, reflect.Map:
		return "an object, {...}"
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() != reflect.Uint8 {
			return "a list, [...]"
		}
	}
	return "a text in quotes"
}

// fields appends the JSON names of a type's fields, including those of nested objects.
func fields(t reflect.Type, known []string) []string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return known
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" && !slices.Contains(known, name) {
			known = append(known, name)
		}
		known = fields(f.Type, known)
	}
	return known
}
