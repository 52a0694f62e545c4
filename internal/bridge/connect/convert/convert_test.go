package convert

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"

	otheravro "github.com/twmb/avro"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// fakeRegistry numbers schemas from 1.
type fakeRegistry struct {
	schemas  []*schema.Compiled
	subjects []string
}

func (r *fakeRegistry) ID(_ context.Context, subject string, source schema.Source, _ bool) (int32, error) {
	c, err := schema.Compile(source, schema.Options{})
	if err != nil {
		return 0, fmt.Errorf("%w in %s", err, source.Text)
	}
	r.schemas, r.subjects = append(r.schemas, c), append(r.subjects, subject)
	return int32(len(r.schemas)), nil
}

func (r *fakeRegistry) Schema(_ string, ref schema.Ref) (*schema.Compiled, error) {
	if ref.ID < 1 || int(ref.ID) > len(r.schemas) {
		return nil, errors.New("unknown")
	}
	return r.schemas[ref.ID-1], nil
}

func newConverter(t testing.TB, r Registry, name string, settings ...string) Converter {
	values := map[string]string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		values[key] = value
	}
	for _, class := range Classes() {
		if strings.HasSuffix(class.Names[0], "."+name+"Converter") {
			config, problems := plugin.Parse(class.Settings, values)
			if problems != nil {
				t.Fatal(problems)
			}
			return class.New(config, Side{Registry: r})
		}
	}
	panic(name)
}

func encode(t testing.TB, c Converter, d data.Datum) []byte {
	t.Helper()
	raw, err := c.Encode(t.Context(), nil, "topic", d)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func decode(c Converter, raw []byte) (data.Datum, error) {
	return c.Decode("topic", raw, record.Headers{}, new(data.Arena))
}

func plain(d data.Datum) string {
	text, err := jsonStyle{numericDecimals: true}.append(nil, d.Schema, d.Value)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// everything has a field of each type, and a named struct that occurs twice.
func everything() data.Datum {
	s := &data.Schema{Type: data.TypeStruct, Name: "shop.Order"}
	var values []data.Value
	add := func(name string, t data.Schema, v data.Value) {
		s.Fields, values = append(s.Fields, data.Field{Name: name, Schema: &t}), append(values, v)
	}
	text, long := scalarSchemas[data.KindString], scalarSchemas[data.KindInt]
	row := data.Schema{Type: data.TypeStruct, Name: "shop.Row", Optional: true, Fields: []data.Field{{Name: "id", Schema: long}}}
	add("tiny", data.Schema{Type: data.TypeInt8}, data.Int(-128))
	add("small", data.Schema{Type: data.TypeInt16, Optional: true, Default: data.Int(7)}, data.Int(300))
	add("micros", data.Schema{Type: data.TypeInt64, Name: "io.debezium.time.MicroTimestamp"}, data.Int(math.MinInt64))
	add("real", data.Schema{Type: data.TypeFloat32}, data.Float(float64(float32(0.1))))
	add("double", data.Schema{Type: data.TypeFloat64}, data.Float(1e21))
	add("yes", data.Schema{Type: data.TypeBoolean}, data.Bool(true))
	add("text", data.Schema{Type: data.TypeString}, data.String("a\"\n\x01é😀"))
	add("none", data.Schema{Type: data.TypeString, Optional: true}, data.Value{})
	add("bytes", data.Schema{Type: data.TypeBytes, Default: data.Bytes([]byte{0xff})}, data.Bytes([]byte{0, 0xfe}))
	add("price", data.Schema{Type: data.TypeBytes, Name: data.DecimalName, Parameters: decimalParameters("2", "9")},
		data.Bytes(data.AppendUnscaled(nil, big.NewInt(-5))))
	add("day", data.Schema{Type: data.TypeInt32, Name: data.DateName}, data.Int(-1))
	add("time", data.Schema{Type: data.TypeInt32, Name: data.TimeName}, data.Int(45_296_789))
	add("at", data.Schema{Type: data.TypeInt64, Name: data.TimestampName}, data.Int(-1500))
	add("list", data.Schema{Type: data.TypeArray, Element: long}, data.Array([]data.Value{data.Int(1), data.Int(0)}))
	add("tags", data.Schema{Type: data.TypeMap, Key: text, Element: text}, data.Map([]data.Value{data.String("k"), data.String("v")}))
	add("pairs", data.Schema{Type: data.TypeMap, Key: long, Element: text}, data.Map([]data.Value{data.Int(3), data.String("v")}))
	add("before", row, data.Value{})
	add("after", row, data.Struct([]data.Value{data.Int(9)}))
	return data.Datum{Schema: s, Value: data.Struct(values)}
}

var schemaConverters = [][]string{
	{"Json"},
	{"Avro"},
	{"JsonSchema"},
	{"JsonSchema", "decimal.format=NUMERIC"},
	{"Protobuf", "optional.for.nullables=true"},
}

func TestEveryTypeSurvives(t *testing.T) {
	in := everything()
	for _, c := range schemaConverters {
		r := new(fakeRegistry)
		converter := newConverter(t, r, c[0], c[1:]...)
		encode(t, converter, in)
		raw := encode(t, converter, in)
		out, err := decode(converter, raw)
		if err != nil || !out.Value.Equal(in.Value) {
			t.Fatalf("%s: got %s, %v; want %s", c, plain(out), err, plain(in))
		}
		for i, f := range in.Schema.Fields {
			got := out.Schema.Fields[i].Schema
			if got.Type != f.Schema.Type || got.Scale() != f.Schema.Scale() || got.Type != data.TypeStruct && got.Name != f.Schema.Name {
				t.Errorf("%s: %s is read as %+v", c, f.Name, got)
			}
		}
		if c[0] == "Json" {
			continue
		}
		if fmt.Sprint(r.subjects) != "[topic-value]" {
			t.Errorf("%s registers %v", c, r.subjects)
		}
		if err := r.schemas[0].Validate(raw[5:]); err != nil {
			t.Errorf("%s: %v", c, err)
		}
	}
}

func TestNullCollectionsInProtobuf(t *testing.T) {
	text, one := scalarSchemas[data.KindString], func(v data.Value) data.Value { return data.Struct([]data.Value{v}) }
	within := func(name, field string, s *data.Schema) *data.Schema {
		return &data.Schema{Type: data.TypeStruct, Name: name, Fields: []data.Field{{Name: field, Schema: s}}}
	}
	for _, collection := range []*data.Schema{
		{Type: data.TypeArray, Element: text, Optional: true},
		{Type: data.TypeMap, Key: text, Element: text, Optional: true},
	} {
		row, strict := within("t.Value", "tags", collection), newConverter(t, new(fakeRegistry), "Protobuf")
		event := data.Datum{Schema: within("t.Envelope", "after", row), Value: one(one(data.Value{}))}
		_, err := strict.Encode(t.Context(), nil, "topic", event)
		if !errors.Is(err, errNullCollection) || !strings.Contains(err.Error(), `"tags"`) {
			t.Errorf("a null %s gives %v", collection.Type, err)
		}
		encode(t, strict, data.Datum{Schema: within("t.Envelope", "before", row), Value: event.Value})
		encode(t, strict, data.Datum{Schema: within("t.TransactionMetadataValue", "data_collections", collection), Value: one(data.Value{})})
		for _, setting := range []string{"empty.for.null.collections=true", "optional.for.nullables=false"} {
			c := newConverter(t, new(fakeRegistry), "Protobuf", setting)
			if out, err := decode(c, encode(t, c, event)); err != nil || out.Value.Items()[0].Items()[0].Kind() != collection.Type.Kind() {
				t.Errorf("%s: got %s, %v", setting, plain(out), err)
			}
		}
	}
}

func TestAnotherLibraryReadsOurAvro(t *testing.T) {
	r := new(fakeRegistry)
	raw := encode(t, newConverter(t, r, "Avro"), everything())
	s, err := otheravro.Parse(r.schemas[0].Text())
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if rest, err := s.Decode(raw[5:], &got); err != nil || len(rest) > 0 {
		t.Fatal(err, rest)
	}
	if text := fmt.Sprint(got["small"], got["after"], got["before"], got["tags"], got["price"]); text != "300 map[id:9] <nil> map[k:v] -1/20" {
		t.Error(text)
	}
}

// The expected texts are those of Kafka's JsonConverter and StringConverter.
func TestBytesAreConnects(t *testing.T) {
	id := &data.Schema{Type: data.TypeInt32, Default: data.Int(0)}
	key := data.Datum{
		Schema: &data.Schema{
			Type:   data.TypeStruct,
			Name:   "a.Key",
			Fields: []data.Field{{Name: "id", Schema: id}, {Name: "x", Schema: optionalString}},
		},
		Value: data.Struct([]data.Value{data.Int(1), {}}),
	}
	floats := data.Datum{Value: data.Array([]data.Value{data.Float(1), data.Float(1e7), data.Float(-1.5e-4), data.Float(math.NaN())})}
	for _, c := range []struct {
		converter Converter
		in        data.Datum
		want      string
	}{
		{newConverter(t, nil, "Json"), key, `{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"default":0,"field":"id"},` +
			`{"type":"string","optional":true,"field":"x"}],"optional":false,"name":"a.Key"},"payload":{"id":1,"x":null}}`},
		{newConverter(t, nil, "Json"), floats, `{"schema":null,"payload":[1.0,1.0E7,-1.5E-4,"NaN"]}`},
		{newConverter(t, nil, "String"), key, "Struct{id=1}"},
		{newConverter(t, nil, "SimpleHeader"), key, `{"id":1,"x":null}`},
		{newConverter(t, nil, "Integer"), data.Datum{Value: data.Int(-2)}, "\xff\xff\xff\xfe"},
	} {
		if got := string(encode(t, c.converter, c.in)); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestReadingJSON(t *testing.T) {
	const row = `{"schema":{"type":"struct","fields":[{"field":"a","type":"int8"},{"field":"b","type":"string","optional":true,"default":"d"}]},"payload":`
	const decimal = `{"schema":{"type":"bytes","name":"` + data.DecimalName + `","parameters":{"scale":"2"}},"payload":`
	c := newConverter(t, nil, "Json")
	for text, want := range map[string]string{
		row + `{"z":[1],"a":1}}`: `{"a":1,"b":null}`,
		row + `{"a":128}}`:       `field "a": the value is not of the type int8`,
		row + `{}}`:              `field "a": ` + errNull.Error(),
		row + `{"a":1}} x`:       "not valid JSON",
		row + `{"a":1,}}`:        "not valid JSON",
		decimal + `1.5e1}`:       "15.00",
		decimal + `0.001}`:       "more than 2 digits after the point",
		decimal + `1e999999999}`: "more than 1000 digits",
		`{"a":1}`:                "schemas.enable",
		`[1]`:                    "schemas.enable",
		`{"payload":{"k":["\u00e9",2.5,null]},"schema":null}`:  `{"k":["é",2.5,null]}`,
		`{"schema":{"type":"list"},"payload":1}`:               `"type" is missing or unknown`,
		`{"schema":null,"payload":` + strings.Repeat("[", 200): "nested more than",
	} {
		d, err := decode(c, []byte(text))
		got := plain(d)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.200s: got %s, want %s", text, got, want)
		}
	}
}

func TestSchemasOfOtherProducers(t *testing.T) {
	for _, c := range []struct {
		converter        string
		format           schema.Format
		schema, in, want string
	}{
		{
			"Avro", schema.Avro, `{"type":"record","name":"R","fields":[{"name":"u","type":["null","int","string"]},
			{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},
			{"name":"d","type":{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":1}}]}`,
			`{"u":"x","e":"B","d":-1.5}`, `{"u":{"int":null,"string":"x"},"e":"B","d":-1.5}`,
		},
		{"Avro", schema.Avro, `{"type":"record","name":"R","fields":[{"name":"s","type":["null","string"],"default":7}]}`, `{"s":null}`, `{"s":null}`},
		{"Protobuf", schema.Protobuf, `syntax="proto3"; message M { string s=1 [(undeclared)=1]; }`, `{"s":"x"}`, `{"s":"x"}`},
		{"Avro", schema.Avro, `{"type":"record","name":"R","fields":[{"name":"r","type":["null","R"]}]}`, `{"r":null}`, "recursive"},
		{
			"Protobuf", schema.Protobuf, `syntax="proto3"; import "google/protobuf/wrappers.proto"; enum E { A=0; B=1; }
			message M { map<string,sint32> m=1; oneof o { E e=2; string s=3; } google.protobuf.Int64Value w=4; repeated uint32 r=5; }`,
			`{"m":{"b":-1,"a":2},"e":"B","w":"5","r":[7]}`, `{"m":{"a":2,"b":-1},"e":"B","s":null,"w":5,"r":[7]}`,
		},
		{"JsonSchema", schema.JSON, `{"type":"object","properties":{"a":{"type":"integer"},"b":{"type":"string"}}}`, `{"a":1}`, `{"a":1,"b":null}`},
		{"JsonSchema", schema.JSON, `{"type":"object","properties":{"a":{}}}`, `{"a":[true]}`, `{"a":[true]}`},
		{"Avro", schema.JSON, `{}`, `1`, "its format is JSON"},
	} {
		r := new(fakeRegistry)
		id, err := r.ID(t.Context(), "", schema.Source{Format: c.format, Text: c.schema}, true)
		if err != nil {
			t.Fatal(err)
		}
		payload, err := r.schemas[0].Encode([]byte(c.in))
		if err != nil {
			t.Fatal(err)
		}
		d, err := decode(newConverter(t, r, c.converter), append(schema.AppendID(nil, id), payload...))
		if err == nil && plain(d) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %s, %v; want %s", c.in, plain(d), err, c.want)
		}
	}
}

func TestInvalidNames(t *testing.T) {
	d := data.Datum{
		Schema: &data.Schema{Type: data.TypeStruct, Name: "my-db.1t", Fields: []data.Field{{Name: `a "b"`, Schema: optionalString}}},
		Value:  data.Struct(make([]data.Value, 1)),
	}
	for _, name := range []string{"Avro", "Protobuf"} {
		r := new(fakeRegistry)
		_, err := newConverter(t, r, name).Encode(t.Context(), nil, "t", d)
		if err == nil || !strings.Contains(err.Error(), "scrub.invalid.names") {
			t.Errorf("%s: %v", name, err)
		}
		encode(t, newConverter(t, r, name, "scrub.invalid.names=true", "value.subject.name.strategy="+strategyPackage+"RecordNameStrategy"), d)
		if r.subjects[0] != "my_db._1t" || !strings.Contains(r.schemas[0].Text(), "a__b_") {
			t.Errorf("%s registers %s as %s", name, r.schemas[0].Text(), r.subjects)
		}
	}
}

func TestWritingAllocatesNothing(t *testing.T) {
	d, buffer := everything(), make([]byte, 0, 8<<10)
	for _, name := range []string{"Json", "Avro"} {
		c, ctx := newConverter(t, new(fakeRegistry), name), t.Context()
		if n := testing.AllocsPerRun(10, func() { c.Encode(ctx, buffer, "topic", d) }); n > 0 {
			t.Errorf("%s allocates %v times", name, n)
		}
	}
}

// FuzzDecode checks that whatever a converter reads conforms to the schema that it reports.
func FuzzDecode(f *testing.F) {
	r := new(fakeRegistry)
	var converters []Converter
	for i, c := range schemaConverters {
		converters = append(converters, newConverter(f, r, c[0], c[1:]...))
		f.Add(uint8(i), encode(f, converters[i], everything()))
	}
	f.Fuzz(func(t *testing.T, i uint8, raw []byte) {
		if d, err := decode(converters[int(i)%len(converters)], raw); err == nil {
			if _, err := AppendJSON(nil, d); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestNumbersKeepTheirDigits(t *testing.T) {
	const numbers = `[12345678901234567890123,18446744073709551615,1.10,0.1234567890123456789,1e400,-1E-400,7]`
	plainJSON := newConverter(t, nil, "Json", "schemas.enable=false")
	d, err := decode(plainJSON, []byte(numbers))
	if got := string(encode(t, plainJSON, d)); err != nil || got != numbers {
		t.Errorf("without a schema: %s, %v", got, err)
	}
	doubles := `{"schema":{"type":"struct","fields":[{"field":"a","type":"double"},{"field":"b","type":"double"}]},"payload":`
	d, err = decode(newConverter(t, nil, "Json"), []byte(doubles+`{"a":18446744073709551615,"b":0.50000000000000000}}`))
	if got := plain(d); err != nil || got != `{"a":18446744073709551615,"b":0.5}` {
		t.Errorf("as doubles: %s, %v", got, err)
	}
	for _, name := range []string{"Avro", "Protobuf"} {
		_, err := newConverter(t, new(fakeRegistry), name).Encode(t.Context(), nil, "topic", d)
		if err == nil || !strings.Contains(err.Error(), "more digits than a double") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
