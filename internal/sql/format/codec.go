package format

import (
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errNoSchemaID = errors.New("the record does not name a registered schema: check that the format is the producer's")

// readFunc is a rowReader without state of its own.
type readFunc func(data []byte, row []types.Value, a *reading) (null bool, err error)

func (f readFunc) read(data, _ []byte, row []types.Value, a *reading) (bool, error) {
	return f(data, row, a)
}

func newRowReader(s Spec, columns []types.Field, wanted []bool, schemas Schemas) (rowReader, error) {
	if len(columns) == 0 {
		return readFunc(func([]byte, []types.Value, *reading) (bool, error) { return false, nil }), nil
	}
	switch s.Name {
	case Kafka:
		return kafkaReader(columns[0].Type, wanted[0]), nil
	case Delimited:
		return newDelimited(s, columns).reader(wanted), nil
	case JSON, JSONSR:
		if s.Connect {
			return newConnectJSON(s, columns, wanted, schemas), nil
		}
		return newJSONRow(s, columns, wanted), nil
	case ProtobufNoSR:
		m, err := s.defaultMessage(columns)
		if err != nil {
			return nil, err
		}
		return readFunc(newProtoCompiler(s).message(m, columns, wanted).readRow), nil
	default:
		return &registryReader{spec: s, columns: columns, wanted: wanted, schemas: schemas, cache: map[schema.Ref]readFunc{}}, nil
	}
}

// registryReader reads records that name their schema, with a reader for each such schema.
type registryReader struct {
	spec    Spec
	columns []types.Field
	wanted  []bool
	schemas Schemas
	cache   map[schema.Ref]readFunc
	// last is the reader of the previous record, whose schema was lastRef.
	last    readFunc
	lastRef schema.Ref
}

func (r *registryReader) read(data, header []byte, row []types.Value, a *reading) (bool, error) {
	ref, payload, found := schema.CutRef(header, data)
	if !found {
		return false, errNoSchemaID
	}
	if r.last == nil || ref != r.lastRef {
		reader, err := r.readerOf(ref)
		if err != nil {
			return false, err
		}
		r.last, r.lastRef = reader, ref
	}
	return r.last(payload, row, a)
}

func (r *registryReader) readerOf(ref schema.Ref) (readFunc, error) {
	if reader := r.cache[ref]; reader != nil {
		return reader, nil
	}
	c, err := r.spec.lookUp(r.schemas, ref)
	if err != nil {
		return nil, err
	}
	if len(r.cache) == maxCachedSchemas {
		clear(r.cache)
	}
	if r.spec.Name == Avro {
		r.cache[ref] = avroRowReader(c.Shape(), r.columns, r.wanted, r.spec)
	} else {
		r.cache[ref] = protoRowReader(c, r.columns, r.wanted, r.spec)
	}
	return r.cache[ref], nil
}

// lookUp returns a registered schema, which must be in the format's language.
func (s Spec) lookUp(schemas Schemas, ref schema.Ref) (*schema.Compiled, error) {
	if schemas == nil {
		return nil, fmt.Errorf("%s: %w", ref, ErrUnknownSchema)
	}
	c, err := schemas.Schema(ref)
	if err == nil {
		err = s.checkLanguage(c)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ref, err)
	}
	return c, nil
}

func (s Spec) checkLanguage(c *schema.Compiled) error {
	if c.Format() != s.Name.Language() {
		return fmt.Errorf("the schema's type is %s, but %s_FORMAT is %s: make them agree", c.Format(), s.side(), s.Name)
	}
	return nil
}

func newRowWriter(s Spec, columns []types.Field, schemas Schemas) (rowWriter, error) {
	switch {
	case s.Name == Kafka:
		return kafkaWriter(columns[0].Type), nil
	case s.Name == Delimited:
		return newDelimited(s, columns).write, nil
	case s.Name == JSON, s.Name == JSONSR && s.SchemaID == 0:
		return jsonRowWriter(s, columns), nil
	}
	c, columns, err := s.sinkSchema(columns, schemas)
	switch {
	case err != nil:
		return nil, err
	case s.Name == JSONSR:
		return jsonRowWriter(s, columns), nil
	case s.Name == Avro:
		return avroRowWriter(c.Shape(), columns, s.Unwrapped)
	default:
		return protoRowWriter(s, c, columns)
	}
}

// sinkSchema returns the schema that an encoder writes, and the columns with their names as that
// schema spells them.
func (s Spec) sinkSchema(columns []types.Field, schemas Schemas) (*schema.Compiled, []types.Field, error) {
	if s.SchemaID == 0 {
		c, err := schema.Compile(s.Schema(columns), schema.Options{})
		return c, columns, err
	}
	c, err := s.lookUp(schemas, schema.Ref{ID: s.SchemaID})
	if err != nil {
		return nil, nil, err
	}
	fields, err := s.Infer(c)
	if err != nil {
		return nil, nil, err
	}
	renamed := make([]types.Field, len(columns))
	for i, column := range columns {
		if i >= len(fields) || !s.Unwrapped && !strings.EqualFold(fields[i].Name, column.Name) || !fits(column.Type, fields[i].Type) {
			return nil, nil, fmt.Errorf("column %s %s does not fit schema %d, which is %s: select its fields in that order, with those names and types",
				types.QuoteName(column.Name), column.Type, s.SchemaID, types.StructOf(fields...))
		}
		renamed[i] = types.Field{Name: fields[i].Name, Type: column.Type}
	}
	return c, renamed, nil
}

// fits reports whether values of a column's type can be written as a schema's type. A STRUCT may
// lack fields of the schema.
func fits(column, field *types.Type) bool {
	if column.Kind != field.Kind {
		return column.Kind == types.Int && field.Kind == types.BigInt || column.Kind == types.Timestamp && field.Kind == types.BigInt
	}
	names := newNames(field.Fields)
	for _, f := range column.Fields {
		if i, _ := names.find([]byte(f.Name)); i < 0 || !fits(f.Type, field.Fields[i].Type) {
			return false
		}
	}
	return column.Elem == nil || fits(column.Elem, field.Elem)
}
