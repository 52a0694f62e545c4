package format

import (
	"context"
	"errors"
	"math/big"
	"slices"
	"strings"
	"testing"

	converters "github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	connect "github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// registering lets a converter add schemas to a registry.
type registering struct{ registry }

func (r registering) ID(_ context.Context, _ string, source schema.Source, _ bool) (id int32, err error) {
	id = int32(len(r.registry) + 1)
	r.registry[id], err = schema.Compile(source, schema.Options{})
	return id, err
}

func (r registering) Schema(_ string, ref schema.Ref) (*schema.Compiled, error) {
	return r.registry.Schema(ref)
}

// written returns a value as a connector writes it in a format, with the converter's defaults.
func written(format Name, schemas registry, d connect.Datum) []byte {
	name := map[Name]string{
		JSON:     ".JsonConverter",
		JSONSR:   ".JsonSchemaConverter",
		Avro:     ".AvroConverter",
		Protobuf: ".ProtobufConverter",
	}[format]
	classes := converters.Classes()
	class := classes[slices.IndexFunc(classes, func(c *converters.Class) bool { return strings.HasSuffix(c.Names[0], name) })]
	config, _ := plugin.Parse(class.Settings, nil)
	return must(class.New(config, converters.Side{Registry: registering{schemas}}).Encode(context.Background(), nil, "t", d))
}

func TestLogicalTypes(t *testing.T) {
	const micros = 1_715_949_000_123_456 // 2024-05-17T12:30:00.123456
	named := func(t connect.Type, name string) *connect.Schema {
		return &connect.Schema{Type: t, Name: name, Version: 1, Optional: true}
	}
	number := func(name string) *connect.Schema { return named(connect.TypeInt64, "io.debezium.time."+name) }
	text := func(name string) *connect.Schema { return named(connect.TypeString, "io.debezium.time."+name) }
	unscaled := connect.Bytes(connect.AppendUnscaled(nil, big.NewInt(-12345)))
	fixed, variable := named(connect.TypeBytes, connect.DecimalName), named(connect.TypeStruct, variableDecimalName)
	fixed.Parameters = []connect.Parameter{{Name: connect.ScaleParameter, Value: "2"}}
	variable.Fields = []connect.Field{
		{Name: "scale", Schema: &connect.Schema{Type: connect.TypeInt32}},
		{Name: "value", Schema: &connect.Schema{Type: connect.TypeBytes}},
	}
	thousandths := connect.Struct([]connect.Value{connect.Int(3), unscaled})
	item := number("MicroTimestamp")
	item.Optional = false
	for _, c := range []struct {
		schema *connect.Schema
		value  connect.Value
		column *types.Type
		want   string // as ParseJSON reads it
	}{
		{number("MicroTimestamp"), connect.Int(micros), types.TimestampType, `"2024-05-17T12:30:00.123"`},
		{number("MicroTimestamp"), connect.Int(-1), types.TimestampType, `-1`},
		{number("MicroTimestamp"), connect.Value{}, types.TimestampType, `null`},
		{number("MicroTimestamp"), connect.Int(micros), types.DateType, `"2024-05-17"`},
		{number("MicroTimestamp"), connect.Int(micros), types.BigIntType, `1715949000123456`},
		{number("NanoTimestamp"), connect.Int(micros * 1000), types.TimestampType, `"2024-05-17T12:30:00.123"`},
		{number("Timestamp"), connect.Int(micros / 1000), types.TimestampType, `"2024-05-17T12:30:00.123"`},
		{named(connect.TypeInt64, connect.TimestampName), connect.Int(micros / 1000), types.TimestampType, `"2024-05-17T12:30:00.123"`},
		{number("MicroTime"), connect.Int(45_000_123_456), types.TimeType, `"12:30:00.123"`},
		{named(connect.TypeInt32, "io.debezium.time.Date"), connect.Int(19860), types.DateType, `"2024-05-17"`},
		{named(connect.TypeInt32, "io.debezium.time.Date"), connect.Int(19860), types.TimestampType, `"2024-05-17T00:00:00"`},
		{text("ZonedTimestamp"), connect.String("2024-05-17T12:30:00.123456Z"), types.TimestampType, `"2024-05-17T12:30:00.123"`},
		{text("ZonedTimestamp"), connect.String("2024-05-17T14:30:00+02:00"), types.TimestampType, `"2024-05-17T12:30:00"`},
		{text("ZonedTimestamp"), connect.String("infinity"), types.StringType, `"infinity"`},
		{text("IsoDate"), connect.String("2024-05-17Z"), types.DateType, `"2024-05-17"`},
		{text("ZonedTime"), connect.String("12:30:00.5Z"), types.TimeType, `"12:30:00.500"`},
		{fixed, unscaled, types.DecimalOf(10, 2), `-123.45`},
		{fixed, unscaled, types.DoubleType, `-123.45`},
		{variable, thousandths, types.DecimalOf(10, 2), `-12.35`},
		{variable, thousandths, types.DoubleType, `-12.345`},
		{variable, connect.Value{}, types.DecimalOf(10, 2), `null`},
		{variable, thousandths, variableDecimal, `{"scale":3,"value":"z8c="}`},
		{&connect.Schema{Type: connect.TypeArray, Element: item}, connect.Array([]connect.Value{connect.Int(7000)}), types.ArrayOf(types.TimestampType), `[7]`},
	} {
		row := &connect.Schema{Type: connect.TypeStruct, Name: "Row", Optional: true, Fields: []connect.Field{{Name: "a", Schema: c.schema}}}
		event := connect.Datum{
			Schema: &connect.Schema{Type: connect.TypeStruct, Name: "Event", Fields: []connect.Field{{Name: "a", Schema: row}}},
			Value:  connect.Struct([]connect.Value{connect.Struct([]connect.Value{c.value})}),
		}
		columns := columnsOf(types.StructOf(columnsOf(c.column)...))
		want := "[" + string(AppendJSON(nil, columns[0].Type, rowOf(columns, `{"a":{"a":`+c.want+"}}")[0])) + "]"
		for _, format := range []Name{JSON, JSONSR, Avro, Protobuf} {
			schemas := registry{}
			d := must(NewDecoder(Spec{Name: format, Connect: true}, columns, nil, schemas))
			if got := show(d, columns, written(format, schemas, event)); got != want || d.Loss() != nil {
				t.Errorf("%s as %s in %s: got %s and %v, want %s", c.schema.Name, c.column, format, got, d.Loss(), want)
			}
		}
	}
}

func TestEnvelopes(t *testing.T) {
	const (
		micros  = `{"schema":{"type":"struct","fields":[{"type":"int64","name":"io.debezium.time.MicroTimestamp","field":"a"}]},"payload":`
		decimal = `{"schema":{"type":"struct","fields":[{"type":"bytes","name":"` + connect.DecimalName +
			`","parameters":{"scale":"1"},"field":"b"}]},"payload":`
		sevenMs = `"1970-01-01T00:00:00.007"`
	)
	row := columnsOf(types.TimestampType, types.DecimalOf(4, 1))
	wrapped, key := Spec{Name: JSON, Connect: true}, Spec{Name: JSON, Connect: true, Key: true, Unwrapped: true}
	for _, c := range []struct {
		spec    Spec
		columns []types.Field
		// cases has records and their rows in turn. One decoder reads them all.
		cases []string
	}{
		{wrapped, row, []string{
			micros + `{"a":7000}}`, "[" + sevenMs + ",null]",
			decimal + `{"a":7,"b":"Dw=="}}`, "[" + sevenMs + ",1.5]",
			decimal + `{"b":2.5}}`, "[null,2.5]",
			micros + ` {"a":7000} } `, "[" + sevenMs + ",null]",
			` { "schema" : null , "payload" : {"a":7}}`, "[" + sevenMs + ",null]",
			micros + `null}`, "null",
			micros + `{"a":true}}`, "column `A`: the value cannot be read as TIMESTAMP",
			`{"a":7}`, "[" + sevenMs + ",null]",
			`{"schema":"v1","payload":{"b":1},"a":7}`, "[" + sevenMs + ",null]",
			`{"schema":{"type":"struct"},"a":7}`, "[" + sevenMs + ",null]",
			micros + `{"a":7000},"b":3}`, "[null,3.0]",
		}},
		{Spec{Name: JSON}, row, []string{micros + `{"a":7000}}`, "[null,null]"}},
		{wrapped, []types.Field{{Name: "PAYLOAD", Type: types.StructOf(row[0])}}, []string{micros + `{"a":7000}}`, `[{"A":` + sevenMs + "}]"}},
		{key, columnsOf(types.StructOf(row[0])), []string{micros + `{"a":7000}}`, `[{"A":` + sevenMs + "}]"}},
		{key, columnsOf(types.IntType), []string{`{"schema":{"type":"int32"},"payload":7}`, "[7]", "8", "[8]"}},
		{key, columnsOf(types.StringType), []string{`{"schema":null,"payload":7}`, `["{\"schema\":null,\"payload\":7}"]`}},
	} {
		d := must(NewDecoder(c.spec, c.columns, nil, nil))
		for pair := range slices.Chunk(c.cases, 2) {
			if got := show(d, c.columns, []byte(pair[0])); got != pair[1] {
				t.Errorf("%s: got %s, want %s", pair[0], got, pair[1])
			}
		}
	}
	d := must(NewDecoder(wrapped, row, nil, nil))
	for whole, n := micros+`{"a":7000}}`, 1; n < len(whole); n++ {
		if _, _, err := d.DecodeValues([]byte(whole[:n]), nil, new(types.Arena)); err == nil {
			t.Errorf("%s was accepted", whole[:n])
		}
	}
}

func TestJSONSchemaThatTheRegistryLacks(t *testing.T) {
	columns := columnsOf(types.DoubleType)
	d := must(NewDecoder(Spec{Name: JSONSR, Connect: true}, columns, nil, registry{1: nil}))
	if _, _, err := d.DecodeValues(append(schema.AppendID(nil, 1), `{"a":1.5}`...), nil, new(types.Arena)); !errors.Is(err, ErrNotYet) {
		t.Errorf("a schema that is on its way gives %v", err)
	}
	if got := show(d, columns, append(schema.AppendID(nil, 2), `{"a":1.5}`...)); got != "[1.5]" {
		t.Errorf("an unknown schema gives %s", got)
	}
}

// BenchmarkEnvelopeCheck decodes two columns of a plain record, with and without the check for Connect's envelope. A first
// member that begins like "schema" makes the check longer.
func BenchmarkEnvelopeCheck(b *testing.B) {
	columns := []types.Field{{Name: "AUCTION", Type: types.BigIntType}, {Name: "PRICE", Type: types.BigIntType}}
	for _, first := range []string{"bidder", "seller"} {
		bid := []byte(`{"` + first + `":2001,"auction":1007,"price":73134520,"channel":"channel-7568","time":1700000000000}`)
		for name, connect := range map[string]bool{"without": false, "checked": true} {
			b.Run(first+"/"+name, func(b *testing.B) {
				_, d, _ := codecs(Spec{Name: JSON, Connect: connect}, columns)
				for arena := new(types.Arena); b.Loop(); arena.Reset() {
					if _, _, err := d.DecodeValues(bid, nil, arena); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
