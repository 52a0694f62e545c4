package convert

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// avro is the format Avro. An optional type is a union with null. Null comes first unless the type has a
// default, which Avro expects in the first branch. At the top, the type is never a union.
type avro struct{ writeOptions }

func avroFormat(config *plugin.Config) format { return &avro{writeOptionsOf(config)} }

func (a *avro) append(dst []byte, s *data.Schema, v data.Value) ([]byte, error) {
	v, err := checkedBinary(s, v, a.defaults)
	if err != nil {
		return nil, err
	}
	return a.appendPresent(dst, s, v)
}

func (a *avro) appendNested(dst []byte, s *data.Schema, v data.Value) ([]byte, error) {
	v, err := checkedBinary(s, v, a.defaults)
	switch {
	case err != nil:
		return nil, err
	case !s.Optional:
	case v.IsNull() == hasAvroDefault(s):
		dst = binary.AppendVarint(dst, 1)
	default:
		dst = binary.AppendVarint(dst, 0)
	}
	return a.appendPresent(dst, s, v)
}

// hasAvroDefault reports whether a type's default is written. JSON cannot express every default.
func hasAvroDefault(s *data.Schema) bool {
	f := s.Default.Float()
	return !s.Default.IsNull() && s.Type < data.TypeArray && !math.IsNaN(f) && !math.IsInf(f, 0)
}

// appendPresent appends a checked value without the index of its branch.
func (a *avro) appendPresent(dst []byte, s *data.Schema, v data.Value) (_ []byte, err error) {
	switch v.Kind() {
	case data.KindBool:
		if v.Bool() {
			return append(dst, 1), nil
		}
		return append(dst, 0), nil
	case data.KindInt:
		return binary.AppendVarint(dst, v.Int()), nil
	case data.KindFloat:
		return appendFloatBits(dst, s.Type, v.Float()), nil
	case data.KindString, data.KindBytes:
		return append(binary.AppendVarint(dst, int64(len(v.Bytes()))), v.Bytes()...), nil
	case data.KindArray, data.KindMap:
		return a.appendBlock(dst, s, v.Items())
	case data.KindStruct:
		for i, field := range v.Items() {
			if dst, err = a.appendNested(dst, s.Fields[i].Schema, field); err != nil {
				return nil, inField(s.Fields[i].Name, err)
			}
		}
	default:
	}
	return dst, nil
}

// appendFloatBits appends a float in little-endian order, as Avro and Protobuf have it.
func appendFloatBits(dst []byte, t data.Type, f float64) []byte {
	if t == data.TypeFloat32 {
		return binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
	}
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

// appendBlock appends an array or a map. A map has the same bytes as an array of its entries.
func (a *avro) appendBlock(dst []byte, s *data.Schema, items []data.Value) (_ []byte, err error) {
	types, count := [2]*data.Schema{s.Element, s.Element}, len(items)
	if s.Type == data.TypeMap {
		types[0], count = s.Key, count/2
	}
	if count > 0 {
		dst = binary.AppendVarint(dst, int64(count))
	}
	for i, item := range items {
		if dst, err = a.appendNested(dst, types[i%2], item); err != nil {
			return nil, err
		}
	}
	return append(dst, 0), nil
}

func (a *avro) describe(s *data.Schema) (schema.Source, string, error) {
	p := &avroPrinter{writeOptions: a.writeOptions, records: map[string]*data.Schema{}}
	p.print(s, false)
	return schema.Source{Format: schema.Avro, Text: string(p.text)}, p.top, p.err
}

// avroPrinter writes one Avro schema.
type avroPrinter struct {
	writeOptions
	text []byte
	err  error
	// records has the structs by their Avro names. top is the first of those names.
	records map[string]*data.Schema
	top     string
}

var avroTypes = map[data.Type]string{
	data.TypeInt8: "int", data.TypeInt16: "int", data.TypeInt32: "int", data.TypeInt64: "long", data.TypeFloat32: "float",
	data.TypeFloat64: "double", data.TypeBoolean: "boolean", data.TypeString: "string", data.TypeBytes: "bytes",
}

var avroLogicalTypes = map[string]string{
	data.DateName: "date", data.TimeName: "time-millis", data.TimestampName: "timestamp-millis",
	data.AvroMicrosName: "timestamp-micros", data.AvroLocalMicrosName: "local-timestamp-micros",
}

func (p *avroPrinter) write(text string) { p.text = append(p.text, text...) }

func (p *avroPrinter) printNested(s *data.Schema) {
	before, after := `["null",`, "]"
	if !s.Optional {
		before, after = "", ""
	} else if hasAvroDefault(s) {
		before, after = "[", `,"null"]`
	}
	p.write(before)
	p.print(s, false)
	p.write(after)
}

// print writes a type without null. isEntry marks the record that is a map's entry.
func (p *avroPrinter) print(s *data.Schema, isEntry bool) {
	start := len(p.text)
	switch {
	case s.Type == data.TypeStruct:
		if !p.printRecord(s, isEntry) {
			return
		}
	case s.Type == data.TypeArray:
		p.write(`{"type":"array","items":`)
		p.printNested(s.Element)
	case s.Type == data.TypeMap && hasTextKeys(s):
		p.write(`{"type":"map","values":`)
		p.printNested(s.Element)
	case s.Type == data.TypeMap:
		p.write(`{"type":"array","items":`)
		p.print(entrySchema(s), true)
	default:
		p.write(`{"type":"` + avroTypes[s.Type] + `"`)
	}
	plain := len(p.text)
	p.text = appendAttributes(p.text, s, "connect.name", "connect.version", "connect.doc", "connect.parameters")
	switch {
	case s.Type == data.TypeInt8 || s.Type == data.TypeInt16:
		p.text = appendMember(p.text, "connect.type", s.Type.String())
	case s.Name == data.DecimalName:
		precision, _ := strconv.Atoi(s.Parameter(data.PrecisionParameter))
		p.text = fmt.Appendf(p.text, `,"logicalType":"decimal","precision":%d,"scale":%d`, cmp.Or(precision, 64), s.Scale())
	case avroLogicalTypes[s.Name] != "":
		p.text = appendMember(p.text, "logicalType", avroLogicalTypes[s.Name])
	}
	if len(p.text) == plain && s.Type < data.TypeArray {
		p.text = appendQuoted(p.text[:start], avroTypes[s.Type])
	} else {
		p.write("}")
	}
}

// printRecord writes a record up to its closing brace, or only its name if it was written before.
func (p *avroPrinter) printRecord(s *data.Schema, isEntry bool) (open bool) {
	base := cmp.Or(s.Name, "io.confluent.connect.avro.ConnectDefault")
	if isEntry {
		base = "io.confluent.connect.avro.MapEntry"
	}
	base = p.name(base, true)
	name := base
	for n := 2; p.records[name] != nil; n++ {
		if s.Name != "" && sameFields(p.records[name], s) {
			p.text = appendQuoted(p.text, name)
			return false
		}
		name = base + strconv.Itoa(n)
	}
	p.records[name], p.top = s, cmp.Or(p.top, name)
	namespace, short := cutName(name)
	p.text = appendMember(append(p.text, `{"type":"record"`...), "name", short)
	if namespace != "" || name != p.top {
		p.text = appendMember(p.text, "namespace", namespace)
	}
	p.write(`,"fields":[`)
	for i, f := range s.Fields {
		p.write(","[:min(i, 1)] + `{"name":"` + p.name(f.Name, false) + `","type":`)
		p.printNested(f.Schema)
		p.printDefault(f.Schema)
		p.write("}")
	}
	p.write("]")
	if isEntry {
		p.text = appendMember(p.text, "connect.internal.type", "MapEntry")
	}
	return true
}

func (p *avroPrinter) name(name string, dotted bool) string {
	valid, err := p.identifier(name, dotted)
	p.err = cmp.Or(p.err, err)
	return valid
}

func (p *avroPrinter) printDefault(s *data.Schema) {
	switch {
	case hasAvroDefault(s) && s.Type == data.TypeBytes:
		var text []rune // Avro writes each byte as one character
		for _, b := range s.Default.Bytes() {
			text = append(text, rune(b))
		}
		p.text = appendMember(p.text, "default", string(text))
	case hasAvroDefault(s):
		text, err := AppendJSON(append(p.text, `,"default":`...), data.Datum{Schema: s, Value: s.Default})
		p.err = cmp.Or(p.err, err)
		if err == nil {
			p.text = text
		}
	case s.Optional:
		p.write(`,"default":null`)
	}
}

// sameFields reports whether two structs differ at most in being optional.
func sameFields(a, b *data.Schema) bool {
	describe := func(s *data.Schema) string {
		// A bad default is reported when it is printed.
		text, _ := jsonStyle{}.appendSchema(nil, &data.Schema{Type: data.TypeStruct, Fields: s.Fields}, nil)
		return string(text)
	}
	return a == b || describe(a) == describe(b)
}

// avroOfFiles replaces invalid names, since a sink's schemas may come from JSON.
var avroOfFiles = &avro{writeOptions{scrub: true}}

// AvroSchema returns the Avro schema for the results of AppendAvro. It fails for nil.
func AvroSchema(s *data.Schema) (string, error) {
	if s == nil {
		return "", errors.New("an Avro file needs a schema, and the value has none: check value.converter")
	}
	source, _, err := avroOfFiles.describe(s)
	if err == nil { // two names may have become equal
		_, err = schema.Compile(source, schema.Options{})
	}
	return source.Text, err
}

// AppendAvro appends a value that has a schema in Avro's binary encoding.
func AppendAvro(dst []byte, d data.Datum) ([]byte, error) {
	return avroOfFiles.append(dst, d.Schema, d.Value)
}
