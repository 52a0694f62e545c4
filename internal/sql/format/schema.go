package format

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The default names of a sink's schema. Consumers may have generated classes from them.
const (
	defaultAvroName  = "io.confluent.ksql.avro_schemas.KsqlDataSourceSchema"
	defaultProtoName = "ConnectDefault1"
)

// Schema returns the schema that a sink registers for columns that have passed Check. The format
// must use the registry, or be PROTOBUF_NOSR.
func (s Spec) Schema(columns []types.Field) schema.Source {
	t := types.StructOf(columns...)
	if s.Unwrapped {
		t = columns[0].Type
	}
	switch {
	case s.Name == Avro:
		return schema.Source{Format: schema.Avro, Text: avroNames{}.describe(t, cmp.Or(s.FullName, defaultAvroName))}
	case s.Name.isProtobuf():
		return schema.Source{Format: schema.Protobuf, Text: s.protoFile(columns)}
	case s.FullName != "" && t.Kind == types.Struct:
		return schema.Source{Format: schema.JSON, Text: `{"title":` + quote(s.FullName) + "," + jsonKeywords(t) + "}"}
	}
	return schema.Source{Format: schema.JSON, Text: "{" + jsonKeywords(t) + "}"}
}

func quote(text string) string { return string(jsonStyle{}.appendString(nil, []byte(text))) }

// avroNames holds the full names of the records of one schema.
type avroNames map[string]bool

// describe returns the Avro type of t, without null. Records are named after their path.
func (used avroNames) describe(t *types.Type, name string) string {
	switch t.Kind {
	case types.Decimal:
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, t.Precision, t.Scale)
	case types.Array:
		return `{"type":"array","items":["null",` + used.describe(t.Elem, name) + "]}"
	case types.Map: // a list of pairs, as Kafka Connect writes a map whose keys are optional
		return `{"type":"array","items":` + used.record(entryType(t), name, `,"connect.internal.type":"MapEntry"`) + "}"
	case types.Struct:
		return used.record(t, name, "")
	default:
		return map[types.Kind]string{
			types.Boolean: `"boolean"`, types.Int: `"int"`, types.BigInt: `"long"`, types.Double: `"double"`,
			types.String: `"string"`, types.Bytes: `"bytes"`,
			types.Date:      `{"type":"int","logicalType":"date"}`,
			types.Time:      `{"type":"int","logicalType":"time-millis"}`,
			types.Timestamp: `{"type":"long","logicalType":"timestamp-millis"}`,
		}[t.Kind]
	}
}

func (used avroNames) record(t *types.Type, name, attributes string) string {
	for used[name] {
		name += "_"
	}
	used[name] = true
	fields := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		fields[i] = fmt.Sprintf(`{"name":%s,"type":["null",%s],"default":null}`, quote(f.Name), used.describe(f.Type, name+"_"+f.Name))
	}
	namespace, short := splitName(name)
	if namespace != "" {
		attributes = `,"namespace":` + quote(namespace) + attributes
	}
	return fmt.Sprintf(`{"type":"record","name":%s%s,"fields":[%s]}`, quote(short), attributes, strings.Join(fields, ","))
}

func splitName(full string) (namespace, short string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

// jsonKeywords returns the members of the JSON schema of t, with Kafka Connect's annotations.
func jsonKeywords(t *types.Type) string {
	nullable := func(t *types.Type) string { return `"oneOf":[{"type":"null"},{` + jsonKeywords(t) + "}]" }
	const logical = `"connect.version":1,"title":"org.apache.kafka.connect.data.`
	const int32Type, int64Type = `"type":"integer","connect.type":"int32"`, `"type":"integer","connect.type":"int64"`
	switch t.Kind {
	case types.Decimal:
		return fmt.Sprintf(`"type":"number","connect.type":"bytes",%sDecimal","connect.parameters":{"scale":"%d","connect.decimal.precision":"%d"}`,
			logical, t.Scale, t.Precision)
	case types.Array:
		return `"type":"array","items":{` + nullable(t.Elem) + "}"
	case types.Map:
		return `"type":"object","connect.type":"map","additionalProperties":{` + nullable(t.Elem) + "}"
	case types.Struct:
		fields := make([]string, len(t.Fields))
		for i, f := range t.Fields {
			fields[i] = fmt.Sprintf(`%s:{"connect.index":%d,%s}`, quote(f.Name), i, nullable(f.Type))
		}
		return `"type":"object","properties":{` + strings.Join(fields, ",") + "}"
	default:
		return map[types.Kind]string{
			types.Boolean: `"type":"boolean"`, types.Int: int32Type, types.BigInt: int64Type,
			types.Double: `"type":"number","connect.type":"float64"`,
			types.String: `"type":"string"`, types.Bytes: `"type":"string","connect.type":"bytes"`,
			types.Date:      int32Type + "," + logical + `Date"`,
			types.Time:      int32Type + "," + logical + `Time"`,
			types.Timestamp: int64Type + "," + logical + `Timestamp"`,
		}[t.Kind]
	}
}

// protoPrinter writes the messages of one .proto file.
type protoPrinter struct {
	nullable Nullable
	imports  map[string]bool
	// messages counts the messages so far, which are named by their number.
	messages int
}

func (s Spec) protoFile(columns []types.Field) string {
	p := protoPrinter{nullable: s.Nullable, imports: map[string]bool{}, messages: 1}
	pkg, name := splitName(cmp.Or(s.FullName, defaultProtoName))
	message := p.message(name, columns)
	text := "syntax = \"proto3\";\n"
	if pkg != "" {
		text += "package " + pkg + ";\n"
	}
	var imports strings.Builder
	for _, file := range slices.Sorted(maps.Keys(p.imports)) {
		imports.WriteString("import \"" + file + ".proto\";\n")
	}
	return text + imports.String() + message
}

func (p *protoPrinter) message(name string, fields []types.Field) string {
	var body, nested strings.Builder
	for i, f := range fields {
		t, label, options := f.Type, "", ""
		if t.Elem != nil {
			t, label = itemType(t), "repeated "
		}
		var typeName string
		switch t.Kind {
		case types.Struct:
			p.messages++
			typeName = fmt.Sprint("ConnectDefault", p.messages)
			if f.Type.Kind == types.Map {
				typeName += "Entry"
			}
			nested.WriteString(p.message(typeName, t.Fields))
		case types.Decimal:
			p.imports["confluent/meta"] = true
			options = fmt.Sprintf(` [(confluent.field_meta) = {params: [{key: "precision", value: "%d"}, {key: "scale", value: "%d"}]}]`, t.Precision, t.Scale)
			fallthrough
		default:
			typeName = p.scalar(t.Kind, label == "")
		}
		fmt.Fprintf(&body, "%s%s %s = %d%s;\n", label, typeName, f.Name, i+1, options)
	}
	return "message " + name + " {\n" + body.String() + nested.String() + "}\n"
}

// scalar returns the Protobuf type of a kind. single is false for the items of a repeated field.
func (p *protoPrinter) scalar(kind types.Kind, single bool) string {
	t := map[types.Kind]struct{ name, wrapper, file string }{
		types.Boolean: {"bool", "Bool", ""}, types.Int: {"int32", "Int32", ""}, types.BigInt: {"int64", "Int64", ""},
		types.Double: {"double", "Double", ""}, types.String: {"string", "String", ""}, types.Bytes: {"bytes", "Bytes", ""},
		types.Decimal:   {"confluent.type.Decimal", "", "confluent/type/decimal"},
		types.Date:      {"google.type.Date", "", "google/type/date"},
		types.Time:      {"google.type.TimeOfDay", "", "google/type/timeofday"},
		types.Timestamp: {"google.protobuf.Timestamp", "", "google/protobuf/timestamp"},
	}[kind]
	switch {
	case t.file != "":
		p.imports[t.file] = true
	case single && p.nullable == Wrapper:
		p.imports["google/protobuf/wrappers"] = true
		return "google.protobuf." + t.wrapper + "Value"
	case single && p.nullable == Optional:
		return "optional " + t.name
	}
	return t.name
}

// OfSchema returns the format of the records that name a registered schema.
func OfSchema(c *schema.Compiled) Name {
	for _, name := range []Name{Avro, Protobuf} {
		if name.Language() == c.Format() {
			return name
		}
	}
	return JSONSR
}
