package convert

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// protobuf is the format Protobuf. A struct is a message whose fields are numbered from 1.
type protobuf struct {
	writeOptions
	// presence marks optional scalars with the keyword optional. Without it, null reads as zero.
	presence bool
	// nullAsEmpty allows a null array or map, which reads as an empty one: a repeated field has no presence.
	nullAsEmpty bool
}

func protobufSettings() []plugin.Setting {
	return []plugin.Setting{
		{Name: "optional.for.nullables", Type: plugin.Boolean, Default: "true", Doc: "A source marks nullable fields as `optional`. With `false`, Confluent's default, readers see zero or empty text for null."},
		{Name: "empty.for.null.collections", Type: plugin.Boolean, Default: "false", Doc: "A source writes a null array or map as an empty one. Otherwise it is a bad record, unless `optional.for.nullables` is `false`."},
		{Name: "wrapper.for.nullables", Default: "false", Support: plugin.Refused, Doc: "Use optional.for.nullables."},
	}
}

func protobufFormat(config *plugin.Config) format {
	presence := config.Bool("optional.for.nullables")
	return &protobuf{writeOptionsOf(config), presence, config.Bool("empty.for.null.collections") || !presence}
}

var errNullCollection = errors.New("it is null, which Protobuf cannot tell from an empty array or map: " +
	"use another converter, or set the converter's empty.for.null.collections=true")

// hasNoRealNulls reports whether a null in a field of a struct need not be a null of the data. In the old row of
// a change event it also stands for a column that was not sent, and a transaction's start has no tables yet.
func hasNoRealNulls(s *data.Schema, field string) bool {
	return field == "before" && strings.HasSuffix(s.Name, ".Envelope") ||
		field == "data_collections" && strings.HasSuffix(s.Name, ".TransactionMetadataValue")
}

// wellKnown is the message that stands for a logical type, and its file.
type wellKnown struct{ message, file string }

var wellKnownTypes = map[string]wellKnown{
	data.DecimalName:   {"confluent.type.Decimal", "confluent/type/decimal"},
	data.DateName:      {"google.type.Date", "google/type/date"},
	data.TimeName:      {"google.type.TimeOfDay", "google/type/timeofday"},
	data.TimestampName: {"google.protobuf.Timestamp", "google/protobuf/timestamp"},
}

var protoScalars = map[data.Type]string{
	data.TypeInt8: "int32", data.TypeInt16: "int32", data.TypeInt32: "int32", data.TypeInt64: "int64", data.TypeFloat32: "float",
	data.TypeFloat64: "double", data.TypeBoolean: "bool", data.TypeString: "string", data.TypeBytes: "bytes",
}

func isMessage(s *data.Schema) bool {
	return s.Type == data.TypeStruct || strings.HasPrefix(s.Name, "org.apache.") && wellKnownTypes[s.Name].message != ""
}

func (p *protobuf) append(dst []byte, s *data.Schema, v data.Value) ([]byte, error) {
	v, err := checkedBinary(s, v, p.defaults)
	if err != nil {
		return nil, err
	}
	return p.appendFields(append(dst, 0), s, v.Items()) // 0 selects the file's first message
}

func (p *protobuf) appendFields(dst []byte, s *data.Schema, fields []data.Value) (_ []byte, err error) {
	for i, f := range s.Fields {
		writer := *p
		writer.nullAsEmpty = p.nullAsEmpty || hasNoRealNulls(s, f.Name)
		if dst, err = writer.appendField(dst, protowire.Number(i+1), f.Schema, fields[i]); err != nil {
			return nil, inField(f.Name, err)
		}
	}
	return dst, nil
}

// appendField appends a field with its tag, and nothing for null. Repeated fields are not packed.
func (p *protobuf) appendField(dst []byte, number protowire.Number, s *data.Schema, v data.Value) ([]byte, error) {
	v, err := checkedBinary(s, v, p.defaults)
	switch kind := v.Kind(); {
	case err == nil && v.IsNull() && !p.nullAsEmpty && (s.Type == data.TypeArray || s.Type == data.TypeMap):
		return nil, errNullCollection
	case err != nil || v.IsNull():
		return dst, err
	case kind == data.KindArray || kind == data.KindMap:
		return p.appendRepeated(dst, number, s, v.Items())
	case isMessage(s):
		dst = protowire.AppendTag(dst, number, protowire.BytesType)
		start := len(dst)
		if dst, err = p.appendMessage(dst, s, v); err != nil {
			return nil, err
		}
		var length [10]byte
		return slices.Insert(dst, start, protowire.AppendVarint(length[:0], uint64(len(dst)-start))...), nil
	case kind == data.KindBool:
		return appendNumbers(dst, number, int64(protowire.EncodeBool(v.Bool()))), nil
	case kind == data.KindInt:
		return appendNumbers(dst, number, v.Int()), nil
	case s.Type == data.TypeFloat32:
		return appendFloatBits(protowire.AppendTag(dst, number, protowire.Fixed32Type), s.Type, v.Float()), nil
	case s.Type == data.TypeFloat64:
		return appendFloatBits(protowire.AppendTag(dst, number, protowire.Fixed64Type), s.Type, v.Float()), nil
	default:
		return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), v.Bytes()), nil
	}
}

func (p *protobuf) appendRepeated(dst []byte, number protowire.Number, s *data.Schema, items []data.Value) (_ []byte, err error) {
	if s.Type == data.TypeMap {
		for entry := entrySchema(s); len(items) > 0 && err == nil; items = items[2:] {
			dst, err = p.appendField(dst, number, entry, data.Struct(items[:2]))
		}
		return dst, err
	}
	for i := 0; i < len(items) && err == nil; i++ {
		if items[i].IsNull() {
			return nil, errors.New("an array has a null item, which Protobuf cannot express")
		}
		dst, err = p.appendField(dst, number, s.Element, items[i])
	}
	return dst, err
}

// appendMessage appends the fields of a struct or of a logical type.
func (p *protobuf) appendMessage(dst []byte, s *data.Schema, v data.Value) ([]byte, error) {
	switch n := v.Int(); {
	case s.Type == data.TypeStruct:
		return p.appendFields(dst, s, v.Items())
	case s.Name == data.DecimalName:
		digits := strings.TrimPrefix(data.Unscaled(v.Bytes()).String(), "-")
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), v.Bytes())
		return appendNumbers(dst, 2, int64(len(digits)), int64(s.Scale())), nil
	case s.Name == data.DateName:
		year, month, day := time.UnixMilli(n * msPerDay).UTC().Date()
		return appendNumbers(dst, 1, int64(year), int64(month), int64(day)), nil
	case s.Name == data.TimeName:
		return appendNumbers(dst, 1, n/3600_000, n/60_000%60, n/1000%60, n%1000*1e6), nil
	default:
		t := time.UnixMilli(n)
		return appendNumbers(dst, 1, t.Unix(), int64(t.Nanosecond())), nil
	}
}

// appendNumbers appends integer fields with consecutive numbers.
func appendNumbers(dst []byte, number protowire.Number, values ...int64) []byte {
	for _, n := range values {
		dst, number = protowire.AppendVarint(protowire.AppendTag(dst, number, protowire.VarintType), uint64(n)), number+1
	}
	return dst
}

func (p *protobuf) describe(s *data.Schema) (schema.Source, string, error) {
	if s.Type != data.TypeStruct {
		return schema.Source{}, "", fmt.Errorf("a Protobuf value must be a struct, not %s", s.Type)
	}
	printer := &protoPrinter{protobuf: p, imports: map[string]bool{}}
	name := printer.name(cmp.Or(s.Name, "ConnectDefault1"), true)
	pkg, short := cutName(name)
	message, head := printer.message(short, s), []string{`syntax = "proto3";`}
	if pkg != "" {
		head = append(head, "package "+pkg+";")
	}
	for _, file := range slices.Sorted(maps.Keys(printer.imports)) {
		head = append(head, `import "`+file+`.proto";`)
	}
	return schema.Source{Format: schema.Protobuf, Text: strings.Join(append(head, message), "\n")}, name, printer.err
}

// protoPrinter writes one .proto file.
type protoPrinter struct {
	*protobuf
	imports map[string]bool
	err     error
}

func (p *protoPrinter) name(name string, dotted bool) string {
	valid, err := p.identifier(name, dotted)
	p.err = cmp.Or(p.err, err)
	return valid
}

// message returns a message with the messages of its fields inside it.
func (p *protoPrinter) message(name string, s *data.Schema) string {
	var fields, nested strings.Builder
	declared := map[string]*data.Schema{}
	for i, f := range s.Fields {
		t, label, field := f.Schema, "", p.name(f.Name, false)
		switch {
		case t.Type == data.TypeArray:
			t, label = t.Element, "repeated "
		case t.Type == data.TypeMap:
			t, label = entrySchema(t), "repeated "
			t.Name = field + "Entry"
		case t.Optional && p.presence && !isMessage(t):
			label = "optional "
		}
		typeName := protoScalars[t.Type]
		switch {
		case t.Type == data.TypeStruct:
			_, typeName = cutName(p.name(cmp.Or(t.Name, field+"Message"), true))
			for s.Index(typeName) >= 0 || declared[typeName] != nil && !sameFields(declared[typeName], t) {
				typeName += "_"
			}
			if declared[typeName] == nil {
				declared[typeName] = t
				nested.WriteString(p.message(typeName, t))
			}
		case isMessage(t):
			typeName, p.imports[wellKnownTypes[t.Name].file] = "."+wellKnownTypes[t.Name].message, true
		case typeName == "":
			p.err = cmp.Or(p.err, inField(f.Name, errors.New("an array of arrays or maps cannot be written as Protobuf")))
		}
		fmt.Fprintf(&fields, "%s%s %s = %d%s;\n", label, typeName, field, i+1, p.options(t))
	}
	return "message " + name + " {\n" + fields.String() + nested.String() + "}\n"
}

// options returns the option of a field that keeps what Protobuf's type does not say.
func (p *protoPrinter) options(s *data.Schema) string {
	var params []string
	add := func(key, value string) {
		if value != "" {
			params = append(params, fmt.Sprintf("{key: %q, value: %q}", key, value))
		}
	}
	if s.Type == data.TypeInt8 || s.Type == data.TypeInt16 {
		add("connect.type", s.Type.String())
	}
	if s.Name == data.DecimalName {
		add("precision", s.Parameter(data.PrecisionParameter))
		add("scale", s.Parameter(data.ScaleParameter))
	} else if !isMessage(s) || s.Type == data.TypeStruct && s.Version != 0 { // a struct with a version may be a logical type
		add("connect.name", s.Name)
	}
	if params == nil {
		return ""
	}
	p.imports["confluent/meta"] = true
	return " [(.confluent.field_meta) = {params: [" + strings.Join(params, ", ") + "]}]"
}
