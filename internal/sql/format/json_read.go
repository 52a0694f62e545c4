package format

import (
	"bytes"
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNotAnObject = errors.New("the value is not a JSON object: to read it into a single column, set WRAP_SINGLE_VALUE=false")

// ParseJSON reads what AppendJSON or the format JSON wrote. The result aliases text or the arena.
// To read a row, pass a STRUCT of its columns.
func ParseJSON(a *types.Arena, t *types.Type, text []byte) (types.Value, error) {
	v, pos, err := newJSONReader(t).value(text, 0, &reading{Arena: a})
	if err == nil {
		err = checkEnd(text, pos)
	}
	if err != nil {
		return types.NullValue, err
	}
	return v, nil
}

// checkEnd returns an error unless only white space follows pos.
func checkEnd(data []byte, pos int) error {
	_, pos = jsonscan.Peek(data, pos)
	if pos != len(data) {
		return jsonscan.ErrorAt(pos)
	}
	return nil
}

// jsonRow reads the formats JSON and JSON_SR. Both accept a registry's prefix, and neither needs
// the schema.
type jsonRow struct {
	// Either object reads wrapped columns, or bare reads the only column if that is wanted.
	object *jsonObject
	bare   *jsonReader
}

func newJSONRow(s Spec, columns []types.Field, wanted []bool) *jsonRow {
	switch {
	case !s.Unwrapped:
		return &jsonRow{object: newJSONObject(columns, wanted)}
	case wanted[0]:
		return &jsonRow{bare: newJSONReader(columns[0].Type)}
	}
	return &jsonRow{}
}

func (r *jsonRow) read(data, _ []byte, row []types.Value, a *reading) (null bool, err error) {
	c, pos := jsonscan.Peek(data, 0)
	if c != '{' {
		_, data, _ = schema.CutID(data)
		data = bytes.TrimPrefix(data, []byte("\uFEFF"))
		c, pos = jsonscan.Peek(data, 0)
	}
	switch {
	case c == '{' && r.object != nil:
		pos, err = r.object.read(data, pos, row, a)
	case r.bare != nil:
		row[0], pos, err = r.bare.value(data, pos, a)
	default:
		pos = jsonscan.Value(data, pos, 0)
		if pos >= 0 && c != 'n' && r.object != nil {
			err = errNotAnObject
		}
	}
	if err != nil {
		return false, err
	}
	return c == 'n', checkEnd(data, pos)
}

// jsonReader reads values of one type.
type jsonReader struct {
	typ *types.Type
	// element reads the elements of an ARRAY or the values of a MAP. item reads the items of an
	// array: elements too, or a MAP's entries as Kafka Connect writes them.
	element, item *jsonReader
	// object reads the fields of a STRUCT into fields.
	object  *jsonObject
	fields  []types.Value
	builder builder
	// skips is set by a LenientDecoder. It reports whether the value at pos is valid JSON that must be read as NULL.
	skips func(data []byte, pos int) bool
	// logical is nil unless the record's schema names a logical type.
	logical *jsonLogical
}

func newJSONReader(t *types.Type) *jsonReader {
	r := &jsonReader{typ: t}
	switch t.Kind {
	case types.Array:
		r.item = newJSONReader(t.Elem)
	case types.Map:
		r.item = newJSONReader(entryType(t))
		r.element = r.item.object.readers[1]
	case types.Struct:
		r.object, r.fields = newJSONObject(t.Fields, nil), make([]types.Value, len(t.Fields))
	default:
	}
	return r
}

// value reads white space and a value, and returns the position after it.
func (r *jsonReader) value(data []byte, pos int, a *reading) (v types.Value, end int, err error) {
	if l := r.logical; l != nil {
		v, end, err = l.reader.value(data, pos, a)
		if err == nil { // otherwise it has the ordinary form, as a decimal may
			v, err = l.read(v, a)
			return v, end, err
		}
	}
	c, pos := jsonscan.Peek(data, pos)
	kind := r.typ.Kind
	switch {
	case r.skips != nil && r.skips(data, pos):
		return types.NullValue, jsonscan.Value(data, pos, 0), nil
	case c == '"':
		end, escaped := jsonscan.String(data, pos)
		if end < 0 {
			return v, end, jsonscan.ErrSyntax
		}
		v, err = parseText(r.typ, stringContent(data[pos+1:end-1], escaped, a), a)
		return v, end, err
	case c == '[' && r.item != nil:
		return r.items(data, pos, a)
	case c == '{' && kind == types.Map:
		return r.entries(data, pos, a)
	case c == '{' && kind == types.Struct:
		setNull(r.fields)
		end, err = r.object.read(data, pos, r.fields, a)
		if err == nil {
			v, err = r.builder.structOf(r.fields, a.Arena)
		}
		return v, end, err
	}
	end = jsonscan.Value(data, pos, 0)
	if end < 0 {
		return v, end, jsonscan.ErrorAt(end)
	}
	switch text, number := data[pos:end], c <= '9'; {
	case c == 'n':
		v = types.NullValue
	case number && isInteger(kind):
		if n, ok := parseInteger(text); ok {
			v, err = integerValue(kind, n)
		} else {
			v, err = truncate(kind, text, a)
		}
	case kind == types.String:
		v = stringValue(a.Keep(jsonscan.AppendCompact(a.Begin(), text)), a)
	case number && r.typ.Numeric(), kind == types.Boolean:
		v, err = parseText(r.typ, text, a)
	default:
		err = mismatch(kind)
	}
	return v, end, err
}

func stringContent(content []byte, escaped bool, a *reading) []byte {
	if escaped {
		return a.Keep(jsonscan.AppendUnescaped(a.Begin(), content))
	}
	return content
}

// items reads an array as an ARRAY or a MAP.
func (r *jsonReader) items(data []byte, pos int, a *reading) (v types.Value, end int, err error) {
	r.builder.reset()
	pos, more := jsonscan.Enter(data, pos, ']')
	for ; more; pos, more = jsonscan.Advance(data, pos, ']') {
		v, pos, err = r.item.value(data, pos, a)
		if err == nil {
			err = r.builder.addItem(r.typ.Kind, v)
		}
		if err != nil {
			return v, pos, err
		}
	}
	if pos < 0 {
		return v, pos, jsonscan.ErrSyntax
	}
	return r.builder.finish(a.Arena), pos, nil
}

// entries reads an object as a MAP.
func (r *jsonReader) entries(data []byte, pos int, a *reading) (v types.Value, end int, err error) {
	r.builder.reset()
	pos, more := jsonscan.Enter(data, pos, '}')
	for ; more; pos, more = jsonscan.Advance(data, pos, '}') {
		end, nameEnd, escaped := jsonscan.Key(data, pos)
		if end < 0 {
			return v, end, jsonscan.ErrSyntax
		}
		key, err := parseText(r.typ.Key, stringContent(data[pos+1:nameEnd], escaped, a), a)
		if err == nil {
			v, pos, err = r.element.value(data, end, a)
		}
		if err == nil {
			err = r.builder.addEntry(key, v)
		}
		if err != nil {
			return v, pos, err
		}
	}
	if pos < 0 {
		return v, pos, jsonscan.ErrSyntax
	}
	return r.builder.finish(a.Arena), pos, nil
}

// jsonObject reads the members of an object into columns or fields.
//
// The records of a topic nearly always have the same members in the same order. So it remembers
// the text of each member's name by position, and one comparison replaces scanning and looking
// up the name.
type jsonObject struct {
	fields []types.Field
	// readers has nil for a column that is not wanted.
	readers []*jsonReader
	names   *names
	members []jsonMember
	// exact is set for the fields that the current object has named in their own case.
	exact []bool
	// watch is set by a LenientDecoder, and sees each member before it is read into row.
	watch func(m *jsonMember, row []types.Value)
}

// jsonMember is a member's name with its quotes and colon, and the result of names.find.
type jsonMember struct {
	text  []byte
	field int
	exact bool
	// unknown tells a member without a column from one whose column is not wanted.
	unknown bool
}

// A jsonObject remembers this many members, each with a text of up to this many bytes.
const rememberedMembers, rememberedText = 256, 128

func newJSONObject(fields []types.Field, wanted []bool) *jsonObject {
	o := &jsonObject{fields: fields, readers: make([]*jsonReader, len(fields)), names: newNames(fields), exact: make([]bool, len(fields))}
	for i, f := range fields {
		if wanted == nil || wanted[i] {
			o.readers[i] = newJSONReader(f.Type)
		}
	}
	return o
}

// read reads the object at pos into row, and returns the position after it.
func (o *jsonObject) read(data []byte, pos int, row []types.Value, a *reading) (end int, err error) {
	clear(o.exact)
	arenaLimit := a.Size() + maxObjectBytes
	pos, more := jsonscan.Enter(data, pos, '}')
	for n := 0; more; n++ {
		i := min(n, rememberedMembers-1)
		if i == len(o.members) {
			o.members = append(o.members, jsonMember{})
		}
		m := &o.members[i]
		if len(m.text) > 0 && bytes.HasPrefix(data[pos:], m.text) {
			pos += len(m.text)
		} else {
			pos = o.learn(m, data, pos, a)
			if pos < 0 {
				break
			}
		}
		if o.watch != nil {
			o.watch(m, row)
		}
		if m.field < 0 || !m.exact && o.exact[m.field] {
			pos = jsonscan.Value(data, pos, 1)
		} else {
			row[m.field], pos, err = o.readers[m.field].value(data, pos, a)
			if err != nil {
				return pos, inColumn(o.fields[m.field].Name, err)
			}
			o.exact[m.field] = m.exact
			if a.Size() > arenaLimit {
				return pos, errTooLarge
			}
			if a.unnamed {
				a.nameLoss(o.fields[m.field].Name)
			}
		}
		pos, more = jsonscan.Advance(data, pos, '}')
	}
	if pos < 0 {
		return pos, jsonscan.ErrorAt(pos)
	}
	return pos, nil
}

// learn sets m to the member whose name is at pos, and returns the position after the colon.
func (o *jsonObject) learn(m *jsonMember, data []byte, pos int, a *reading) int {
	end, nameEnd, escaped := jsonscan.Key(data, pos)
	if end < 0 {
		return end
	}
	m.field, m.exact = o.names.find(stringContent(data[pos+1:nameEnd], escaped, a))
	m.unknown = m.field < 0
	if !m.unknown && o.readers[m.field] == nil {
		m.field = -1
	}
	m.text = m.text[:0]
	if end-pos <= rememberedText {
		m.text = append(m.text, data[pos:end]...)
	}
	return end
}
