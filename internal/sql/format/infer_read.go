package format

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// What a row of an undeclared topic can lack. No text has a field's name from the record, which may be data.
var (
	errNoColumn  = errors.New("a field has no column: select it by name, or select ROWVAL")
	errRepeated  = errors.New("two fields have the same name, ignoring case, and only one is used: select ROWVAL")
	errNoColumns = errors.New("the value is not a JSON object, so its columns are NULL: select ROWVAL")
)

// LenientDecoder reads the keys or values of an undeclared topic, whose columns are only inferred. It reads
// as much of a record as the columns hold unchanged, and reports the rest. It is not safe for concurrent use.
type LenientDecoder struct {
	decoder *Decoder
	spec    Spec
	columns []types.Field
	schemas Schemas
	// allFields makes a field without a column a loss. In a STRUCT of JSON it always is one.
	allFields bool
	// covered says for each writer's schema whether all its fields have columns.
	covered map[schema.Ref]bool
	// loss is the first loss in the current record.
	loss error
}

// NewLenientDecoder is like NewDecoder. allFields is set for SELECT *.
func NewLenientDecoder(s Spec, columns []types.Field, wanted []bool, allFields bool, schemas Schemas) (*LenientDecoder, error) {
	decoder, err := NewDecoder(s, columns, wanted, schemas)
	if err != nil {
		return nil, err
	}
	d := &LenientDecoder{decoder: decoder, spec: s, columns: columns, schemas: schemas, allFields: allFields, covered: map[schema.Ref]bool{}}
	if row, ok := decoder.reader.(*jsonRow); ok && row.object != nil {
		d.watchObject(row.object, allFields)
	}
	return d, nil
}

// Decode is like Decoder.Decode, but the row is usable after any error except ErrNotYet. The error says what the row lacks.
func (d *LenientDecoder) Decode(data, header []byte, out []*types.Vector, row int, a *types.Arena) error {
	d.loss = nil
	null, err := d.decoder.Decode(data, header, out, row, a)
	switch {
	case errors.Is(err, errNotAnObject), errors.Is(err, jsonscan.ErrSyntax) && !d.spec.Key:
		return errNoColumns
	case err != nil:
		return fmt.Errorf("its columns are NULL: %w", err)
	case null:
	case d.spec.Name == JSON || d.spec.Name == JSONSR:
		if _, text, _ := schema.CutID(data); d.loss == nil && !utf8.Valid(text) {
			return errNotText
		}
	case d.allFields && (d.spec.Name == Avro || d.spec.Name == Protobuf) && !d.coversSchema(data, header):
		return errNoColumn
	}
	return cmp.Or(d.loss, d.decoder.Loss())
}

// coversSchema reports whether the columns have all fields of the schema with which a record was decoded.
func (d *LenientDecoder) coversSchema(data, header []byte) bool {
	ref, _, _ := schema.CutRef(header, data)
	covered, known := d.covered[ref]
	if known {
		return covered
	}
	if c, err := d.schemas.Schema(ref); err == nil {
		fields, err := d.spec.Infer(c)
		covered = err == nil && covers(types.StructOf(d.columns...), types.StructOf(fields...), d.spec.Evolution)
	}
	if len(d.covered) == maxCachedSchemas {
		clear(d.covered)
	}
	d.covered[ref] = covered
	return covered
}

// covers reports whether a column has every field of a writer's type, at any depth.
func covers(column, written *types.Type, e *Evolution) bool {
	if column.Elem != nil && written.Elem != nil {
		return covers(column.Elem, written.Elem, e)
	}
	names := newNames(column.Fields)
	return column.Kind != types.Struct || !slices.ContainsFunc(written.Fields, func(f types.Field) bool {
		i, _ := names.find([]byte(f.Name))
		if i < 0 {
			i = e.Renamed(column.Fields, f.Name)
		}
		return i < 0 || !covers(column.Fields[i].Type, f.Type, e.field(column.Fields[i].Name))
	})
}

// Renamed returns the position of the column that has an inferred name as an alias, or -1. e may be nil.
func (e *Evolution) Renamed(columns []types.Field, name string) int {
	return slices.IndexFunc(columns, func(c types.Field) bool {
		known := e.field(c.Name)
		return known != nil && slices.ContainsFunc(known.Aliases, func(alias string) bool { return strings.EqualFold(alias, name) })
	})
}

func (d *LenientDecoder) watchObject(o *jsonObject, allFields bool) {
	o.watch = func(m *jsonMember, row []types.Value) {
		if m.unknown && allFields {
			d.loss = cmp.Or(d.loss, errNoColumn)
		} else if m.field >= 0 && !row[m.field].Null {
			d.loss = cmp.Or(d.loss, errRepeated)
		}
	}
	for i, r := range o.readers {
		d.watchValue(r, o.fields[i].Name)
	}
}

func (d *LenientDecoder) watchValue(r *jsonReader, name string) {
	if r == nil {
		return
	}
	d.watchValue(r.item, name)
	if r.object != nil {
		d.watchObject(r.object, true)
	}
	// A STRING holds the text of any value. A JSON schema's types are declared, so only truncation is prevented.
	kind := r.typ.Kind
	if kind == types.String || d.spec.Name == JSONSR && kind != types.BigInt && kind != types.Int {
		return
	}
	var unfit error
	r.skips = func(data []byte, pos int) bool {
		if valueFits(kind, data, pos) {
			return false
		}
		if unfit == nil {
			unfit = fmt.Errorf("a value of %s does not fit the inferred type %s, and is NULL: select ROWVAL, or declare the columns with CREATE STREAM",
				types.QuoteName(name), kind)
		}
		d.loss = cmp.Or(d.loss, unfit)
		return true
	}
}

// valueFits reports whether an inferred kind holds the value at pos unchanged. Invalid JSON is left to the reader.
func valueFits(kind types.Kind, data []byte, pos int) bool {
	c, _ := jsonscan.Peek(data, pos)
	if c == 'n' || kind == types.Struct && c == '{' || kind == types.Array && c == '[' || kind == types.Boolean && (c == 't' || c == 'f') {
		return true
	}
	end := jsonscan.Value(data, pos, 0)
	return end < 0 || (kind == types.Double || isInteger(kind)) && numberFits(kind, data[pos:end])
}

// numberFits reports whether text is a number that a DOUBLE, or else an integer, holds. Only a fraction may be rounded.
func numberFits(kind types.Kind, text []byte) bool {
	const exactIntegers = 1 << 53 // a DOUBLE holds every whole number below this
	if n, whole := parseInteger(text); whole {
		return kind != types.Double || float64(n) < 1<<63 && int64(float64(n)) == n
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil || kind != types.Double {
		return err == nil && f == math.Trunc(f) && math.Abs(f) < exactIntegers
	}
	return bytes.ContainsAny(text, ".eE") || strconv.FormatFloat(f, 'f', -1, 64) == string(text)
}
