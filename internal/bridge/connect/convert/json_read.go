package convert

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
)

// Limits of one value that is read.
const (
	// maxValues bounds its fields, items and entries, each of which takes 24 bytes.
	maxValues = 1 << 20
	// maxDigits bounds the digits and the exponent of a decimal that is written as a number.
	maxDigits = 1000
)

// doubleDigits is how many decimal digits a double always keeps.
const doubleDigits = 15

var errTooManyValues = fmt.Errorf("the value has more than %d fields, items and entries", maxValues)

// ParseJSON returns the value of a JSON text, without a schema. It points into text and the arena.
func ParseJSON(text []byte, arena *data.Arena) (data.Value, error) {
	return new(jsonParser).parse(text, nil, arena)
}

// jsonParser reads JSON, with or without a schema.
type jsonParser struct {
	// defaults replaces null by a default even where null is allowed.
	defaults bool

	text    []byte
	pos     int
	arena   *data.Arena
	values  int
	stack   stack
	scratch []byte
}

func (p *jsonParser) parse(text []byte, s *data.Schema, arena *data.Arena) (data.Value, error) {
	if !utf8.Valid(text) {
		return data.Value{}, jsonscan.ErrSyntax
	}
	p.text, p.pos, p.arena, p.values, p.stack = text, 0, arena, 0, p.stack[:0]
	v, err := p.value(s, 0)
	if err == nil {
		err = checkEnd(text, p.pos)
	}
	return v, err
}

// checkEnd returns an error unless only white space follows pos.
func checkEnd(text []byte, pos int) error {
	_, pos = jsonscan.Peek(text, pos)
	if pos != len(text) {
		return jsonscan.ErrorAt(pos)
	}
	return nil
}

func (p *jsonParser) value(s *data.Schema, depth int) (v data.Value, err error) {
	p.values++
	if p.values > maxValues {
		return v, errTooManyValues
	}
	first, start := jsonscan.Peek(p.text, p.pos)
	p.pos = start
	switch {
	case first == '"':
		var escaped bool
		p.pos, escaped = jsonscan.String(p.text, start)
		if p.pos < 0 {
			return v, jsonscan.ErrSyntax
		}
		return p.ofString(s, p.unescape(p.text[start+1:p.pos-1], escaped))
	case first != '{' && first != '[':
		p.pos = jsonscan.Value(p.text, start, depth)
		if p.pos < 0 {
			return v, jsonscan.ErrSyntax
		}
		return p.ofWord(s, data.StringOf(p.text[start:p.pos]).Text())
	case depth >= jsonscan.MaxDepth:
		return v, jsonscan.ErrTooDeep
	case first == '{' && s != nil && s.Type == data.TypeStruct:
		v, err = p.readStruct(s, depth+1)
	case first == '{' && (s == nil || s.Type == data.TypeMap && s.Key.Type == data.TypeString):
		v, err = p.readObject(s, depth+1)
	case first == '[' && (s == nil || s.Type == data.TypeArray || s.Type == data.TypeMap):
		v, err = p.readArray(s, depth+1)
	default:
		return v, mismatch(s)
	}
	if err == nil && p.pos < 0 {
		err = jsonscan.ErrorAt(p.pos)
	}
	return v, err
}

func mismatch(s *data.Schema) error { return fmt.Errorf("the value is not of the type %s", s.Type) }

func (p *jsonParser) unescape(content []byte, escaped bool) []byte {
	if !escaped {
		return content
	}
	p.scratch = jsonscan.AppendUnescaped(p.scratch[:0], content)
	return p.arena.Copy(p.scratch)
}

func (p *jsonParser) ofString(s *data.Schema, content []byte) (v data.Value, err error) {
	switch text := data.StringOf(content).Text(); {
	case s == nil || s.Type == data.TypeString:
		return data.StringOf(content), nil
	case s.Type == data.TypeBytes:
		if p.scratch, err = base64.StdEncoding.AppendDecode(p.scratch[:0], content); err != nil {
			return v, errors.New("bytes are not in Base64")
		}
		return data.Bytes(p.arena.Copy(p.scratch)), nil
	case s.Type.Kind() == data.KindFloat && (text == "NaN" || text == "Infinity" || text == "-Infinity"):
		f, err := strconv.ParseFloat(text, 64)
		return data.Float(f), err
	}
	return v, mismatch(s)
}

// ofWord converts null, a boolean or a number.
func (p *jsonParser) ofWord(s *data.Schema, word string) (v data.Value, err error) {
	switch {
	case word == "null":
		return checked(s, v, p.defaults)
	case word == "true" || word == "false":
		return checked(s, data.Bool(word == "true"), false)
	case s != nil && s.Type == data.TypeBytes && s.Name == data.DecimalName:
		return p.ofDecimal(word, s.Scale())
	case (s == nil || s.Type.Kind() == data.KindInt) && !strings.ContainsAny(word, ".eE"):
		if n, err := strconv.ParseInt(word, 10, 64); err == nil && (s == nil || fits(s.Type, n)) {
			return data.Int(n), nil
		}
	}
	if s == nil {
		return data.Number(word), nil
	} else if s.Type.Kind() != data.KindFloat {
		return v, mismatch(s)
	}
	bits := 64
	if s.Type == data.TypeFloat32 {
		bits = 32
	}
	f, err := strconv.ParseFloat(word, bits)
	if err != nil {
		return v, errors.New("a number is too large")
	}
	// A JSON schema's "number" is read as a double, but allows any number of digits.
	if bits == 64 && len(word) > doubleDigits {
		return data.Number(word).Narrowed(), nil
	}
	return data.Float(f), nil
}

func (p *jsonParser) ofDecimal(word string, scale int) (v data.Value, _ error) {
	_, exponent, _ := strings.Cut(strings.ToLower(word), "e")
	if power, _ := strconv.Atoi(exponent); len(word) > maxDigits || max(power, scale) > maxDigits || min(power, scale) < -maxDigits {
		return v, fmt.Errorf("a decimal has more than %d digits", maxDigits)
	}
	n, _ := new(big.Rat).SetString(word)
	shift, _ := new(big.Rat).SetString("1e" + strconv.Itoa(scale))
	if !n.Mul(n, shift).IsInt() {
		return v, fmt.Errorf("a decimal has more than %d digits after the point", scale)
	}
	p.scratch = data.AppendUnscaled(p.scratch[:0], n.Num())
	return data.Bytes(p.arena.Copy(p.scratch)), nil
}

// name reads the name of a member, and moves to its value.
func (p *jsonParser) name() ([]byte, error) {
	start := p.pos
	end, nameEnd, escaped := jsonscan.Key(p.text, start)
	p.pos = end
	if end < 0 {
		return nil, jsonscan.ErrSyntax
	}
	return p.unescape(p.text[start+1:nameEnd], escaped), nil
}

func (p *jsonParser) readStruct(s *data.Schema, depth int) (v data.Value, err error) {
	p.values += len(s.Fields)
	if p.values > maxValues {
		return v, errTooManyValues
	}
	fields, next := p.arena.Values(len(s.Fields)), 0
	var more bool
	for p.pos, more = jsonscan.Enter(p.text, p.pos, '}'); more; p.pos, more = jsonscan.Advance(p.text, p.pos, '}') {
		name, err := p.name()
		if err != nil {
			return v, err
		}
		i := next
		if i >= len(fields) || s.Fields[i].Name != string(name) {
			i = s.Index(data.StringOf(name).Text())
			p.values += len(fields) / 64 // so that the limit also bounds the searching
		}
		if i < 0 {
			_, err = p.value(nil, depth)
		} else if fields[i], err = p.value(s.Fields[i].Schema, depth); err != nil {
			err = inField(s.Fields[i].Name, err)
		}
		next = i + 1
		if err != nil {
			return v, err
		}
	}
	for i := range fields {
		if fields[i].IsNull() && p.pos >= 0 {
			if fields[i], err = checked(s.Fields[i].Schema, v, p.defaults); err != nil {
				return v, inField(s.Fields[i].Name, err)
			}
		}
	}
	return data.Struct(fields), nil
}

func (p *jsonParser) readObject(s *data.Schema, depth int) (v data.Value, _ error) {
	if s != nil {
		s = s.Element
	}
	start := len(p.stack)
	var more bool
	for p.pos, more = jsonscan.Enter(p.text, p.pos, '}'); more; p.pos, more = jsonscan.Advance(p.text, p.pos, '}') {
		name, err := p.name()
		if err == nil {
			v, err = p.value(s, depth)
		}
		if err != nil {
			return v, err
		}
		p.stack = append(p.stack, data.StringOf(name), v)
	}
	return data.Map(p.stack.pop(start, p.arena)), nil
}

// readArray reads an array, or the entries of a map.
func (p *jsonParser) readArray(s *data.Schema, depth int) (v data.Value, err error) {
	isMap := s != nil && s.Type == data.TypeMap
	if isMap {
		s = entrySchema(s)
	} else if s != nil {
		s = s.Element
	}
	start := len(p.stack)
	var more bool
	for p.pos, more = jsonscan.Enter(p.text, p.pos, ']'); more; p.pos, more = jsonscan.Advance(p.text, p.pos, ']') {
		if first, _ := jsonscan.Peek(p.text, p.pos); isMap && first == '[' {
			v, err = p.readPair(s, depth+1)
		} else {
			v, err = p.value(s, depth)
		}
		if err != nil {
			return v, err
		}
		if isMap {
			p.stack = append(p.stack, v.Items()...)
		} else {
			p.stack = append(p.stack, v)
		}
	}
	if isMap {
		return data.Map(p.stack.pop(start, p.arena)), nil
	}
	return data.Array(p.stack.pop(start, p.arena)), nil
}

// readPair reads a map's entry that is written as an array.
func (p *jsonParser) readPair(entry *data.Schema, depth int) (v data.Value, err error) {
	pair, n := p.arena.Values(2), 0
	var more bool
	for p.pos, more = jsonscan.Enter(p.text, p.pos, ']'); more && n < 2; p.pos, more = jsonscan.Advance(p.text, p.pos, ']') {
		if pair[n], err = p.value(entry.Fields[n].Schema, depth); err != nil {
			return v, err
		}
		n++
	}
	if more || n < 2 {
		return v, errors.New("an entry of a map is not a pair")
	}
	return data.Struct(pair), nil
}
