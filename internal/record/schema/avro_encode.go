package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
)

// avroEncoder converts JSON to Avro's binary encoding.
type avroEncoder struct {
	out   []byte
	steps budget
	// inDefault is set for a field's default, which has the form that Avro specifies: a string
	// for a decimal holds its bytes, and a union takes the first branch that fits.
	inDefault bool
}

func (t *avroType) encode(_ string, text []byte) ([]byte, error) {
	n, err := parseJSON(document{text: string(text)})
	if err != nil {
		return nil, err
	}
	// The output is not nil even if it is empty, because a nil value is a tombstone.
	e := avroEncoder{out: []byte{}, steps: maxSteps + valueBudget(len(text))}
	if err := e.value(t, n, 0); err != nil {
		return nil, err
	}
	return e.out, nil
}

// valueError is an error in a nested value.
type valueError struct {
	// segment is the key or index that leads to the fault.
	segment string
	cause   error
}

func (e *valueError) Unwrap() error { return e.cause }

func (e *valueError) Error() string {
	path, cause := "", error(e)
	for nested := e; errors.As(cause, &nested); cause = nested.cause {
		path += fmt.Sprintf("/%.100s", nested.segment)
	}
	return "at " + path + ": " + cause.Error()
}

// mismatchError is a value of the wrong type. Its message is formatted lazily, because most of
// these errors are discarded while the branches of a union are tried.
type mismatchError struct {
	want *avroType
	got  *jsonNode
}

func (e mismatchError) Error() string {
	return fmt.Sprintf("%.60s is not a value of type %.200s", e.got.appendTo(nil, false), e.want.describe())
}

// describe names the type in a message.
func (t *avroType) describe() string {
	switch {
	case t.kind == avroUnion:
		var names []string
		for _, branch := range t.branches {
			names = append(names, branch.describe())
		}
		return fmt.Sprint(names)
	case t.precision > 0:
		return fmt.Sprintf("decimal(precision %d, scale %d)", t.precision, t.scale)
	}
	return t.String()
}

var (
	errFieldMissing   = errors.New("the field is missing and has no default")
	errDefaultInvalid = errors.New("the field is missing, and its default in the schema is invalid")
	errFieldUnknown   = errors.New("the schema has no such field")
)

func (e *avroEncoder) long(v int) { e.out = binary.AppendVarint(e.out, int64(v)) }

func (e *avroEncoder) text(s string) {
	e.long(len(s))
	e.out = append(e.out, s...)
}

func (e *avroEncoder) value(t *avroType, n *jsonNode, depth int) error {
	switch {
	case depth > maxDepth:
		return errTooDeep
	case !e.steps.spend(1 + len(n.keys) + len(n.text)/16):
		return errTooComplex
	case len(e.out) > maxDecoded:
		return errTooLarge
	case t.kind == avroUnion:
		return e.union(t, n, depth)
	case t.kind == avroRecord && n.is(jsonObject):
		return e.record(t, n, depth)
	case t.kind == avroArray && n.is(jsonArray), t.kind == avroMap && n.is(jsonObject):
		return e.collection(t, n, depth)
	case !e.scalar(t, n):
		return mismatchError{t, n}
	}
	return nil
}

// union encodes {"type": value} as that branch, and a bare value as the first branch that fits.
// A number is rounded only if no branch holds it exactly, and then preferably to a double.
func (e *avroEncoder) union(t *avroType, n *jsonNode, depth int) error {
	start := len(e.out)
	attempt := func(branch int, value *jsonNode) error {
		e.out = e.out[:start]
		e.long(branch)
		return e.value(t.branches[branch], value, depth)
	}
	if len(n.keys) == 1 {
		if i, found := t.positions[n.keys[0]]; found && attempt(i, n.members[n.keys[0]]) == nil {
			return nil
		}
	}
	var best error = mismatchError{t, n}
	for i, branch := range t.branches {
		if !e.inDefault && branch.rounds(n) {
			continue
		}
		err := attempt(i, n)
		if err == nil || e.steps < 0 {
			return err
		}
		if nested := (*valueError)(nil); errors.As(err, &nested) { // the branch fits, but a part of it does not
			best = err
		}
	}
	for _, name := range [...]string{"double", "float"} {
		if i, found := t.positions[name]; found && n.is(jsonNumber) && attempt(i, n) == nil {
			return nil
		}
	}
	return best
}

// rounds reports whether t is a float or double that cannot hold the number n exactly.
func (t *avroType) rounds(n *jsonNode) bool {
	if !n.is(jsonNumber) || t.kind != avroFloat && t.kind != avroDouble {
		return false
	}
	v, exact := n.rational().Float64()
	return !exact || t.kind == avroFloat && float64(float32(v)) != v
}

func (e *avroEncoder) record(t *avroType, n *jsonNode, depth int) error {
	for _, key := range n.keys {
		if _, found := t.positions[key]; !found {
			return &valueError{key, errFieldUnknown}
		}
	}
	for _, f := range t.fields {
		var err error
		if value := n.members[f.name]; value != nil {
			err = e.value(f.typ, value, depth+1)
		} else {
			err = e.fieldDefault(f, depth+1)
			if isMismatch(err) {
				err = errDefaultInvalid
			}
		}
		if err != nil {
			return &valueError{f.name, err}
		}
	}
	return nil
}

// fieldDefault encodes a field's default. It fails if the field has none, or an invalid one.
func (e *avroEncoder) fieldDefault(f *avroField, depth int) error {
	value, outer := f.node.members["default"], e.inDefault
	if value == nil {
		return errFieldMissing
	}
	e.inDefault = true
	err := e.value(f.typ, value, depth)
	e.inDefault = outer
	return err
}

// isMismatch reports whether err means that a value, or a part of it, does not have its type.
func isMismatch(err error) bool {
	switch err.(type) { //nolint:errorlint // the encoder wraps errors only in a valueError
	case mismatchError:
		return true
	case *valueError:
		return !errors.Is(err, errTooDeep) && !errors.Is(err, errTooComplex) && !errors.Is(err, errTooLarge)
	}
	return false
}

func (e *avroEncoder) collection(t *avroType, n *jsonNode, depth int) error {
	if count := len(n.items) + len(n.keys); count > 0 {
		e.long(count)
	}
	for i, item := range n.items {
		if err := e.value(t.element, item, depth+1); err != nil {
			return &valueError{strconv.Itoa(i), err}
		}
	}
	for _, key := range n.keys {
		e.steps.spend(len(key) / 16)
		e.text(key)
		if err := e.value(t.element, n.members[key], depth+1); err != nil {
			return &valueError{key, err}
		}
	}
	e.long(0)
	return nil
}

// scalar reports whether n is a value of t. If it is not, the caller discards the output.
func (e *avroEncoder) scalar(t *avroType, n *jsonNode) bool {
	switch t.kind {
	case avroNull:
		return n.is(jsonNull)
	case avroBoolean:
		e.out = append(e.out, 0)
		if n.text == "true" {
			e.out[len(e.out)-1] = 1
		}
		return n.is(jsonBool)
	case avroInt, avroLong:
		v, err := strconv.ParseInt(n.text, 10, 64)
		e.out = binary.AppendVarint(e.out, v)
		return n.is(jsonNumber) && err == nil && (t.kind == avroLong || v == int64(int32(v)))
	case avroFloat, avroDouble:
		v, err := strconv.ParseFloat(n.text, 64)
		if t.kind == avroFloat {
			short := float32(v)
			if !e.inDefault && n.is(jsonNumber) && (math.IsInf(float64(short), 0) || short == 0 && v != 0) {
				return false // out of range
			}
			e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(short))
		} else {
			e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(v))
		}
		return err == nil && (n.is(jsonNumber) || n.text == "NaN" || n.text == "Infinity" || n.text == "-Infinity")
	case avroString:
		e.text(n.text)
		return n.is(jsonString)
	case avroEnum:
		i, found := t.positions[n.text]
		e.long(i)
		return found && n.is(jsonString)
	case avroBytes, avroFixed:
		b, ok := e.bytesOf(t, n)
		if t.kind == avroBytes {
			e.long(len(b))
		}
		e.out = append(e.out, b...)
		return ok && (t.kind == avroBytes || len(b) == t.size)
	default:
		return false
	}
}

var decimalLiteral = regexp.MustCompile(`^-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?$`)

// bytesOf returns the bytes for a JSON string with one character per byte. A decimal is a number,
// which may be quoted.
func (e *avroEncoder) bytesOf(t *avroType, n *jsonNode) (b []byte, ok bool) {
	if t.precision > 0 && (n.is(jsonNumber) || !e.inDefault) {
		if decimalLiteral.MatchString(n.text) && isModestNumber(n.text) && t.isNumber() {
			return t.decimalBytes(n.text)
		}
		return nil, false
	}
	for _, r := range n.text {
		if r > math.MaxUint8 {
			return nil, false
		}
		b = append(b, byte(r))
	}
	return b, n.is(jsonString)
}

// decimalBytes returns the unscaled number in two's complement. It never rounds.
func (t *avroType) decimalBytes(literal string) ([]byte, bool) {
	v, ok := new(big.Rat).SetString(literal)
	if !ok || !v.Mul(v, new(big.Rat).SetInt(t.scaleFactor())).IsInt() {
		return nil, false
	}
	unscaled := v.Num()
	if len(new(big.Int).Abs(unscaled).String()) > t.precision {
		return nil, false
	}
	if unscaled.Sign() >= 0 {
		return unscaled.FillBytes(make([]byte, max(t.size, unscaled.BitLen()/8+1))), true
	}
	size := max(t.size, new(big.Int).Not(unscaled).BitLen()/8+1)
	return unscaled.Add(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size)), true
}
