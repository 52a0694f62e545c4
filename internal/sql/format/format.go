package format

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Name is the name of a format, as in KEY_FORMAT and VALUE_FORMAT.
type Name string

// The formats.
const (
	None         Name = "NONE"
	Kafka        Name = "KAFKA"
	Delimited    Name = "DELIMITED"
	JSON         Name = "JSON"
	JSONSR       Name = "JSON_SR"
	Avro         Name = "AVRO"
	Protobuf     Name = "PROTOBUF"
	ProtobufNoSR Name = "PROTOBUF_NOSR"
)

// ParseName reads the name of a format in any case.
func ParseName(text string) (Name, error) {
	n := Name(strings.ToUpper(text))
	if !slices.Contains([]Name{None, Kafka, Delimited, JSON, JSONSR, Avro, Protobuf, ProtobufNoSR}, n) {
		return "", fmt.Errorf("unknown format %.40q: use JSON, JSON_SR, AVRO, PROTOBUF, PROTOBUF_NOSR, DELIMITED, KAFKA or NONE", text)
	}
	return n, nil
}

// Language returns the language of the format's schemas in the registry, or "" if it has none.
func (n Name) Language() schema.Format {
	switch n {
	case Avro:
		return schema.Avro
	case Protobuf:
		return schema.Protobuf
	case JSONSR:
		return schema.JSON
	default:
		return ""
	}
}

// UsesRegistry reports whether records name a registered schema. Columns can then be inferred,
// and a sink must register its schema.
func (n Name) UsesRegistry() bool { return n.Language() != "" }

// CanWrap reports whether the format can write a single column as the field of an object.
func (n Name) CanWrap() bool { return n != None && n != Kafka && n != Delimited }

// CanUnwrap reports whether the format can write a single column alone.
func (n Name) CanUnwrap() bool { return n != None && !n.isProtobuf() }

func (n Name) isProtobuf() bool { return n == Protobuf || n == ProtobufNoSR }

// Nullable says how Protobuf represents a NULL of a scalar type. By default ("") a NULL is
// written as the zero value.
type Nullable string

// The values of …_PROTOBUF_NULLABLE_REPRESENTATION.
const (
	Optional Nullable = "OPTIONAL" // fields are declared optional
	Wrapper  Nullable = "WRAPPER"  // fields are messages such as google.protobuf.Int32Value
)

// Window is the kind of window that follows a key, or "" if there is none.
type Window string

// The kinds of windows.
const (
	Tumbling Window = "TUMBLING"
	Hopping  Window = "HOPPING"
	Session  Window = "SESSION"
)

// Spec says how the key or the value of a record is written. It is stored as JSON in relations
// and plans.
type Spec struct {
	Name Name `json:"name"`
	// Key is set for a record's key.
	Key bool `json:"key,omitempty"`
	// Unwrapped is set if the only column stands alone. WithWrapping sets it.
	Unwrapped bool `json:"unwrapped,omitempty"`
	// Delimiter is the one character between the fields of DELIMITED, or "" for a comma. See
	// ParseDelimiter.
	Delimiter string `json:"delimiter,omitempty"`
	// SchemaID is the …_SCHEMA_ID, or 0. Encoders write that schema, and names that are inferred
	// from it keep their case.
	SchemaID int32 `json:"schemaId,omitempty"`
	// FullName is the name of the Avro record or Protobuf message, or "" for the default.
	FullName string   `json:"fullName,omitempty"`
	Nullable Nullable `json:"nullable,omitempty"`
	// Window is the kind of window that follows a key. WindowSize is its length in ms, and 0 for
	// a session. See CutWindow and AppendWindow.
	Window     Window `json:"window,omitempty"`
	WindowSize int64  `json:"windowSize,omitempty"`
	// Evolution is set only in the source of a plan. See EvolutionOf.
	Evolution *Evolution `json:"evolution,omitempty"`
	// Connect reads the envelopes and the logical types of Kafka Connect and Debezium. It is set only in the source
	// of a plan. See DependsOnConnect.
	Connect bool `json:"connect,omitempty"`
}

// ParseDelimiter reads the value of a …_DELIMITER property: one character, TAB or SPACE.
func ParseDelimiter(text string) (string, error) {
	switch {
	case text == "TAB":
		return "\t", nil
	case text == "SPACE":
		return " ", nil
	case utf8.RuneCountInString(text) != 1 || strings.TrimSpace(text) == "" || text == `"`:
		return "", fmt.Errorf("%.40q cannot be a delimiter: write one character other than a double quote, or 'TAB' or 'SPACE'", text)
	}
	return text, nil
}

// WithWrapping returns s with Unwrapped set for the given number of columns. wrap is the value of
// WRAP_SINGLE_VALUE, or nil. By default a single key column stands alone and a single value
// column is wrapped, as far as the format has a choice.
func (s Spec) WithWrapping(columns int, wrap *bool) (Spec, error) {
	switch {
	case wrap == nil:
		s.Unwrapped = columns == 1 && s.Name.CanUnwrap() && (s.Key || !s.Name.CanWrap())
	case *wrap && !s.Name.CanWrap() || !*wrap && !s.Name.CanUnwrap():
		return s, fmt.Errorf("the format %s cannot have WRAP_SINGLE_VALUE=%t: remove the property", s.Name, *wrap)
	case columns != 1:
		return s, fmt.Errorf("WRAP_SINGLE_VALUE is for exactly one value column, but there are %d: remove the property", columns)
	default:
		s.Unwrapped = !*wrap
	}
	return s, nil
}

// Schemas finds the registered schemas of one tenant. It never blocks.
type Schemas interface {
	// Schema returns the schema with an id or a GUID. Errors: ErrNotYet, ErrUnknownSchema.
	Schema(ref schema.Ref) (*schema.Compiled, error)
}

// The errors of Schemas. Decoders and encoders return them wrapped.
var (
	// ErrNotYet means that the node must first catch up with the cluster's metadata. The record is
	// not bad: the caller tries it again later.
	ErrNotYet = errors.New("the schema is still being looked up")
	// ErrUnknownSchema means that the registry has no such schema.
	ErrUnknownSchema = errors.New("the registry has no such schema")
)

// DecoderRevision rises when decoders change which records are bad, so that caches of their results are rebuilt.
const DecoderRevision = 1

// Decoder reads the keys or the values of records. It is not safe for concurrent use.
type Decoder struct {
	reader  rowReader
	wanted  []int
	reading reading
	values  []types.Value
}

// rowReader is the part of a Decoder that depends on the format.
type rowReader interface {
	// read sets the wanted columns that data has; all are NULL before. It reports whether data
	// is the format's own way to write a null record.
	read(data, header []byte, row []types.Value, a *reading) (null bool, err error)
}

// NewDecoder returns a decoder for all columns of a key or value, of which it converts those that
// are set in wanted. A nil wanted means all. schemas may be nil unless the format uses the registry.
func NewDecoder(s Spec, columns []types.Field, wanted []bool, schemas Schemas) (*Decoder, error) {
	if err := s.Check(columns); err != nil {
		return nil, err
	}
	if wanted == nil {
		wanted = slices.Repeat([]bool{true}, len(columns))
	}
	d := &Decoder{values: slices.Repeat([]types.Value{types.NullValue}, len(columns))}
	for i := range columns {
		if wanted[i] {
			d.wanted = append(d.wanted, i)
		}
	}
	var err error
	d.reader, err = newRowReader(s, columns, wanted, schemas)
	return d, err
}

// Decode writes a key (without its window: see CutWindow) or a value into one row of out, which
// has a vector for each column. Vectors of unwanted columns are not touched, and may be nil.
// header is the value of the record's schema.KeyIDHeader or schema.ValueIDHeader, or nil. The
// bytes of the results alias data or the arena.
//
// null reports a null key or value, which nil data is. Then, and after an error, all wanted
// columns are NULL. Any error but ErrNotYet means that the record is bad.
func (d *Decoder) Decode(data, header []byte, out []*types.Vector, row int, a *types.Arena) (null bool, err error) {
	values, null, err := d.DecodeValues(data, header, a)
	for _, i := range d.wanted {
		out[i].Store(row, &values[i])
	}
	return null, err
}

// DecodeValues is like Decode, but returns a value for each column, NULL for the unwanted ones.
// The slice is valid until the next call.
func (d *Decoder) DecodeValues(data, header []byte, a *types.Arena) (values []types.Value, null bool, err error) {
	d.clear()
	d.reading = reading{Arena: a}
	if data == nil {
		return d.values, true, nil
	}
	if null, err = d.reader.read(data, header, d.values, &d.reading); err != nil {
		d.clear()
		return d.values, false, err
	}
	return d.values, null, nil
}

func (d *Decoder) clear() {
	for _, i := range d.wanted {
		d.values[i] = types.NullValue
	}
}

// Encoder writes the keys or the values of records. It is not safe for concurrent use.
type Encoder struct {
	write  rowWriter
	prefix []byte
	// bare is set if a NULL in the only column makes the whole key or value null.
	bare   bool
	values []types.Value
}

// rowWriter appends a row in one format.
type rowWriter func(dst []byte, row []types.Value) ([]byte, error)

// NewEncoder returns an encoder for columns. If the format uses the registry, it writes the schema
// s.SchemaID, which it finds in schemas, and it fails if the columns do not fit that schema.
// Without a SchemaID it writes the schema that s.Schema returns, which the caller has registered
// under the id registered. Otherwise registered and schemas are not used. The error may be ErrNotYet.
func NewEncoder(s Spec, columns []types.Field, registered int32, schemas Schemas) (*Encoder, error) {
	if err := s.Check(columns); err != nil {
		return nil, err
	}
	e := &Encoder{bare: s.Name == Kafka || s.Unwrapped && (s.Key || s.Name != Delimited), values: make([]types.Value, len(columns))}
	if len(columns) == 0 && (s.Key || !s.Name.CanWrap()) {
		return e, nil
	}
	if s.SchemaID != 0 {
		registered = s.SchemaID
	}
	if s.Name.UsesRegistry() {
		e.prefix = schema.AppendID(nil, registered)
	}
	var err error
	e.write, err = newRowWriter(s, columns, schemas)
	return e, err
}

// Append appends one row of in, which has a vector for each column, to dst. null reports that
// the key or value is null, and nothing was appended: a key has no columns, or the only column
// stands alone and is NULL (but a DELIMITED value is then an empty line). After an error, which means a bad row, dst is returned unchanged.
func (e *Encoder) Append(dst []byte, in []*types.Vector, row int) (out []byte, null bool, err error) {
	for i := range e.values {
		in[i].Load(&e.values[i], row)
	}
	return e.AppendValues(dst, e.values)
}

// Forget drops the references to the last row, so that its memory can be freed. e may be nil.
func (e *Encoder) Forget() {
	if e != nil {
		clear(e.values)
	}
}

// AppendValues is like Append, for a value of each column.
func (e *Encoder) AppendValues(dst []byte, values []types.Value) (out []byte, null bool, err error) {
	if e.write == nil || e.bare && values[0].Null {
		return dst, true, nil
	}
	if out, err = e.write(append(dst, e.prefix...), values); err != nil {
		return dst, false, err
	}
	return out, false, nil
}
