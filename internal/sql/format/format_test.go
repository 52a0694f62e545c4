package format

import (
	"cmp"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/jsonscan"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// registry holds schemas by id. A nil schema has not arrived yet.
type registry map[int32]*schema.Compiled

func (r registry) Schema(ref schema.Ref) (*schema.Compiled, error) {
	c, found := r[ref.ID]
	if !found {
		return nil, ErrUnknownSchema
	} else if c == nil {
		return nil, ErrNotYet
	}
	return c, nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func compile(language schema.Format, text string) *schema.Compiled {
	return must(schema.Compile(schema.Source{Format: language, Text: text}, schema.Options{}))
}

// columnsOf returns columns named A, B and so on.
func columnsOf(list ...*types.Type) (columns []types.Field) {
	for i, t := range list {
		columns = append(columns, types.Field{Name: string(rune('A' + i)), Type: t})
	}
	return columns
}

func rowOf(columns []types.Field, text string) []types.Value {
	row := make([]types.Value, len(columns))
	split(must(ParseJSON(new(types.Arena), types.StructOf(columns...), []byte(text))), row)
	return row
}

// show decodes data, and returns the row as a JSON array, "null" or the error.
func show(d *Decoder, columns []types.Field, data []byte) string {
	row, null, err := d.DecodeValues(data, nil, new(types.Arena))
	if err != nil {
		return err.Error()
	} else if null {
		return "null"
	}
	var texts []string
	for i, v := range row {
		texts = append(texts, string(AppendJSON(nil, columns[i].Type, v)))
	}
	return "[" + strings.Join(texts, ",") + "]"
}

// codecs returns an encoder and a decoder with the default schema under id 1.
func codecs(s Spec, columns []types.Field) (*Encoder, *Decoder, registry) {
	schemas := registry{}
	if s.Name.UsesRegistry() {
		schemas[1] = must(schema.Compile(s.Schema(columns), schema.Options{}))
	}
	return must(NewEncoder(s, columns, 1, schemas)), must(NewDecoder(s, columns, nil, schemas)), schemas
}

func encode(t testing.TB, e *Encoder, row []types.Value) []byte {
	t.Helper()
	data, _, err := e.AppendValues(nil, row)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

var (
	scalarColumns = columnsOf(types.BooleanType, types.IntType, types.BigIntType, types.DoubleType, types.StringType, types.BytesType,
		types.DateType, types.TimeType, types.TimestampType, types.DecimalOf(6, 2), types.DecimalOf(30, 3))
	allColumns = append(slices.Clone(scalarColumns),
		types.Field{Name: "L", Type: types.ArrayOf(types.IntType)},
		types.Field{Name: "M", Type: types.MapOf(types.StringType, types.ArrayOf(types.StringType))},
		types.Field{
			Name: "N",
			Type: types.StructOf(columnsOf(types.DoubleType, types.ArrayOf(types.StructOf(columnsOf(types.StringType)...)))...),
		})
	nestedSpecs = []Spec{
		{Name: JSON},
		{Name: JSONSR},
		{Name: Avro},
		{Name: Protobuf},
		{Name: ProtobufNoSR},
		{Name: Protobuf, Nullable: Wrapper},
		{Name: Protobuf, Nullable: Optional, FullName: "shop.Order"},
	}
)

const fullRow = `{"A":true,"B":-7,"C":9007199254740993,"D":1.5E-9,"E":"é,\"\n","F":"AP8=","G":"1969-12-30","H":"23:59:01.250",
	"I":"1969-12-31T23:59:58.999","J":-1.28,"K":123456789012345678901234.5,"L":[0,-1],"M":{"z":["x",""],"":[]},"N":{"A":0,"B":[{"A":"q"}]}}`

func sameRow(a, b []types.Value) bool {
	return slices.EqualFunc(a, b, func(x, y types.Value) bool {
		return string(types.AppendValue(nil, x)) == string(types.AppendValue(nil, y))
	})
}

func TestEveryTypeSurvivesEveryFormat(t *testing.T) {
	for _, s := range append(nestedSpecs, Spec{Name: Delimited}, Spec{Name: Delimited, Delimiter: "§"}) {
		columns := allColumns
		if s.Name == Delimited {
			columns = scalarColumns
		}
		e, d, schemas := codecs(s, columns)
		row := rowOf(columns, fullRow)
		data := encode(t, e, row)
		if got, _, err := d.DecodeValues(data, nil, new(types.Arena)); err != nil || !sameRow(got, row) {
			t.Errorf("%+v: read %s", s, show(d, columns, data))
		}
		for i := range columns {
			wanted := make([]bool, len(columns))
			wanted[i] = true
			got, _, err := must(NewDecoder(s, columns, wanted, schemas)).DecodeValues(data, nil, new(types.Arena))
			if err != nil || !sameRow(got[i:i+1], row[i:i+1]) || !got[(i+1)%len(got)].Null {
				t.Errorf("%+v: reading only %s gives %v, %v", s, columns[i].Name, got, err)
			}
		}
		if c := schemas[1]; c != nil {
			if err := c.Validate(data[5:]); err != nil {
				t.Errorf("%+v: the value does not match its schema: %v", s, err)
			}
			if got := types.StructOf(must(s.Infer(c))...); !got.Equal(types.StructOf(columns...)) {
				t.Errorf("%+v: inferred %s", s, got)
			}
		}
	}
}

func TestDecodeText(t *testing.T) {
	columns := columnsOf(types.IntType, types.StringType, types.DecimalOf(4, 2))
	decoders := map[Name]*Decoder{
		JSON:      must(NewDecoder(Spec{Name: JSON}, columns, nil, nil)),
		Delimited: must(NewDecoder(Spec{Name: Delimited}, columns, nil, nil)),
	}
	for _, c := range []struct {
		name       Name
		data, want string
	}{
		{JSON, `{"a":1,"b":"x","c":2.5}`, `[1,"x",2.50]`},
		{JSON, ` { "C" : "1" , "other":[{}], "\u0061":"-3" } `, `[-3,null,1.00]`},
		{JSON, `{"A":1,"a":2,"b":{"k": [1, "a b"]}}`, `[1,"{\"k\":[1,\"a b\"]}",null]`},
		{JSON, `{"a":2.9,"b":"\ud83d\ude00\ud83d"}`, "[2,\"😀\uFFFD\",null]"},
		{JSON, "\x00\x00\x00\x00\x09{\"a\":4}", `[4,null,null]`},
		{JSON, `null`, `null`},
		{JSON, `{"a":3000000000}`, "column `A`: " + errRange.Error()},
		{JSON, `{"a":"secret"}`, "column `A`: the value cannot be read as INTEGER"},
		{JSON, `{"c":0.125}`, `[null,null,0.13]`},
		{JSON, `{"c":99.995}`, "column `C`: " + types.ErrOverflow.Error()},
		{Delimited, "1 , x,\t2.5", `[1," x",2.50]`},
		{Delimited, ` ,, "2.5"`, `[null,null,2.50]`},
		{JSON, `{"a":1,}`, jsonscan.ErrSyntax.Error()},
		{JSON, `{"a":1}{}`, jsonscan.ErrSyntax.Error()},
		{JSON, `[1]`, errNotAnObject.Error()},
		{JSON, `{"x":` + strings.Repeat("[", 1<<20), errTooDeep.Error()},
		{Delimited, "1,\"a,\"\"b\",.5\r\n", `[1,"a,\"b",0.50]`},
		{Delimited, `,,`, `[null,null,null]`},
		{Delimited, `1,x`, "the line has 2 fields, but there are 3 columns"},
		{Delimited, `1,"x"y,2`, errQuote.Error()},
	} {
		if got := show(decoders[c.name], columns, []byte(c.data)); got != c.want {
			t.Errorf("%s %.60q: got %s, want %s", c.name, c.data, got, c.want)
		}
	}
}

func TestLastEntryOfAMapWins(t *testing.T) {
	typ := types.MapOf(types.StringType, types.IntType)
	got := string(AppendJSON(nil, typ, must(ParseJSON(new(types.Arena), typ, []byte(`{"z":1,"a":2,"z":3,"b":4}`)))))
	if got != `{"a":2,"z":3,"b":4}` {
		t.Error(got)
	}
}

func TestKeyBytes(t *testing.T) {
	text := func(s string) string { return hex.EncodeToString([]byte(s)) }
	pair := columnsOf(types.IntType, types.StringType)
	for _, c := range []struct {
		name      Name
		columns   []types.Field
		row, want string
	}{
		{Kafka, pair[:1], `{"A":-2}`, "fffffffe"},
		{Kafka, columnsOf(types.DoubleType), `{"A":1}`, "3ff0000000000000"},
		{JSON, columnsOf(types.DoubleType), `{"A":1e10}`, text("1.0E10")},
		{JSON, pair, `{"B":"é😀\u001f/\t"}`, text(`{"A":null,"B":"é\uD83D\uDE00\u001F/\t"}`)},
		{Delimited, pair, `{"A":-1,"B":"-x"}`, text(`"-1",-x`)},
		{Avro, pair[:1], `{"A":3}`, "000000000106"},
		{Avro, pair, `{"B":"a"}`, "000000000100020261"},
		{Protobuf, pair, `{"A":0,"B":"a"}`, "000000000100120161"},
		{ProtobufNoSR, pair[:1], `{"A":300}`, "08ac02"},
	} {
		e, _, _ := codecs(must(Spec{Name: c.name, Key: true}.WithWrapping(len(c.columns), nil)), c.columns)
		if got := hex.EncodeToString(encode(t, e, rowOf(c.columns, c.row))); got != c.want {
			t.Errorf("%s %s: got %s, want %s", c.name, c.row, got, c.want)
		}
	}
}

func TestWindowsFollowKeys(t *testing.T) {
	for window, want := range map[Window]string{Hopping: "6b0000000000000005", Session: "6b00000000000000070000000000000005"} {
		s := Spec{Window: window, WindowSize: 2}
		data := s.AppendWindow([]byte("k"), 5, 7)
		key, start, end, err := s.CutWindow(data)
		if hex.EncodeToString(data) != want || string(key) != "k" || start != 5 || end != 7 || err != nil {
			t.Errorf("%s: %x is read as %q, %d, %d, %v", window, data, key, start, end, err)
		}
		if _, _, _, err := s.CutWindow(data[2:]); err == nil {
			t.Errorf("%s: a short key is accepted", window)
		}
	}
}

func TestCheckRefuses(t *testing.T) {
	for want, err := range map[string]error{
		"holds one column":     Spec{Name: Kafka}.Check(allColumns[1:3]),
		"the type BOOLEAN":     Spec{Name: Kafka}.Check(allColumns[:1]),
		"the type ARRAY":       Spec{Name: Delimited}.Check(allColumns),
		"cannot contain a MAP": Spec{Name: JSON, Key: true}.Check(allColumns),
		"not INTEGER":          Spec{Name: Avro}.Check(columnsOf(types.MapOf(types.IntType, types.IntType))),
		"name `2x`":            Spec{Name: Avro}.Check([]types.Field{{Name: "2x", Type: types.IntType}}),
		"VALUE_DELIMITER":      Spec{Name: JSON, Delimiter: ";"}.Check(nil),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// The values are encoded by the package schema, which shares no code with the readers.
func TestForeignSchemas(t *testing.T) {
	for _, c := range []struct {
		name                          Name
		schema, value, columns, shown string
	}{
		{
			Avro, `{"type":"record","name":"r","fields":[{"name":"e","type":{"type":"enum","name":"e","symbols":["X","Y"]}},
			{"name":"u","type":["null","int","string"]},{"name":"m","type":{"type":"map","values":"float"}},
			{"name":"d","type":{"type":"fixed","name":"d","size":4,"logicalType":"decimal","precision":5,"scale":1}}]}`,
			`{"e":"Y","u":"s","m":{"k":0.5},"d":-1.5}`,
			"STRUCT<`E` STRING, `U` STRUCT<`INT` INTEGER, `STRING` STRING>, `M` MAP<STRING, DOUBLE>, `D` DECIMAL(5, 1)>",
			`["Y",{"INT":null,"STRING":"s"},{"k":0.5},-1.5]`,
		},
		{
			Protobuf, `syntax="proto3"; message R { enum E {X=0;Y=1;} E e=1; oneof o {sint32 a=2; string b=3;} map<int32,fixed32> m=4; repeated float f=5; }`,
			`{"a":-4,"m":{"7":4000000000},"f":[0.5,2]}`,
			"STRUCT<`E` STRING, `A` INTEGER, `B` STRING, `M` MAP<STRING, BIGINT>, `F` ARRAY<DOUBLE>>",
			`["X",-4,null,{"7":4000000000},[0.5,2.0]]`,
		},
	} {
		s, schemas := Spec{Name: c.name}, registry{1: compile(c.name.Language(), c.schema)}
		columns := must(s.Infer(schemas[1]))
		data := append(schema.AppendID(nil, 1), must(schemas[1].Encode([]byte(c.value)))...)
		got := show(must(NewDecoder(s, columns, nil, schemas)), columns, data)
		if got != c.shown || types.StructOf(columns...).String() != c.columns {
			t.Errorf("%s: got %s as %s", c.name, got, types.StructOf(columns...))
		}
	}
}

func TestSinkWritesTheSchemaOfItsID(t *testing.T) {
	schemas := registry{4: compile(schema.Avro, `{"type":"record","name":"r","fields":[{"name":"a","type":"long"},{"name":"z","type":"string","default":"d"}]}`)}
	s, columns := Spec{Name: Avro, SchemaID: 4}, columnsOf(types.IntType)
	e := must(NewEncoder(s, columns, 0, schemas))
	if got := hex.EncodeToString(encode(t, e, rowOf(columns, `{"A":1}`))); got != "0000000004020264" {
		t.Error(got)
	}
	if _, _, err := e.AppendValues(nil, rowOf(columns, `{}`)); !errors.Is(err, errRequired) {
		t.Errorf("writing NULL: %v", err)
	}
	if _, err := NewEncoder(s, columnsOf(types.StringType), 0, schemas); err == nil {
		t.Error("a STRING is accepted for a long")
	}
}

func TestSchemaThatHasNotArrivedIsLookedUpAgain(t *testing.T) {
	columns := columnsOf(types.IntType)
	e, d, schemas := codecs(Spec{Name: Avro}, columns)
	data, c := encode(t, e, rowOf(columns, `{"A":1}`)), schemas[1]
	schemas[1] = nil
	if _, _, err := d.DecodeValues(data, nil, new(types.Arena)); !errors.Is(err, ErrNotYet) {
		t.Fatal(err)
	}
	schemas[1] = c
	if show(d, columns, data) != "[1]" {
		t.Error(show(d, columns, data))
	}
}

func TestAvroWorkIsBounded(t *testing.T) {
	s, columns := Spec{Name: Avro}, columnsOf(types.IntType)
	schemas := registry{1: compile(schema.Avro, `{"type":"record","name":"r","fields":[{"name":"x","type":{"type":"array","items":"null"}},{"name":"y","type":"r"}]}`)}
	for payload, want := range map[string]error{"\xfe\xff\xff\xff\xff\xff\x7f": errTooLarge, strings.Repeat("\x00", 1000): errTooDeep} {
		if got := show(must(NewDecoder(s, columns, nil, schemas)), columns, append(schema.AppendID(nil, 1), payload...)); got != want.Error() {
			t.Errorf("got %s, want %v", got, want)
		}
	}
	if _, err := s.Infer(schemas[1]); !errors.Is(err, errEndless) {
		t.Errorf("inferring from a recursive schema: %v", err)
	}
}

func TestRepeatedJSONMemberIsBounded(t *testing.T) {
	columns := columnsOf(types.ArrayOf(types.StructOf(columnsOf(slices.Repeat([]*types.Type{types.IntType}, 1000)...)...)))
	member := `"A":[` + strings.Repeat("{},", 999) + "{}],"
	got := show(must(NewDecoder(Spec{Name: JSON}, columns, nil, nil)), columns, []byte("{"+strings.Repeat(member, 40)+`"A":null}`))
	if got != errTooLarge.Error() {
		t.Error(got)
	}
}

func TestInferJSON(t *testing.T) {
	var sample JSONSample
	for _, value := range []string{`{"n":1,"x":1,"o":{"l":[true]},"z":null}`, `oops`, `{"N":2.5,"x":"a","i":3}`} {
		sample.Add([]byte(value))
	}
	got := types.StructOf(sample.Infer().Columns...)
	if got.String() != "STRUCT<`N` DOUBLE, `X` STRING, `O` STRUCT<`L` ARRAY<BOOLEAN>>, `Z` STRING, `I` BIGINT>" {
		t.Error(got)
	}
}

// transcoder returns a function that decodes a record and encodes it again.
func transcoder(t testing.TB, s Spec, columns []types.Field, text string) func() {
	e, d, _ := codecs(s, columns)
	data, vectors := encode(t, e, rowOf(columns, text)), make([]*types.Vector, len(columns))
	for i, c := range columns {
		vectors[i] = new(types.Vector)
		vectors[i].Reset(c.Type, 1)
	}
	var arena types.Arena
	var out []byte
	return func() {
		arena.Reset()
		_, readErr := d.Decode(data, nil, vectors, 0, &arena)
		var err error
		out, _, err = e.Append(out[:0], vectors, 0)
		if cmp.Or(readErr, err) != nil {
			t.Fatal(readErr, err)
		}
	}
}

func TestNoAllocationPerRow(t *testing.T) {
	columns := slices.Delete(slices.Clone(allColumns), 10, 11) // a wide DECIMAL allocates
	for _, s := range append(nestedSpecs, Spec{Name: Delimited}) {
		if s.Name == Delimited {
			columns = columns[:10]
		}
		if n := testing.AllocsPerRun(100, transcoder(t, s, columns, fullRow)); n > 0 {
			t.Errorf("%+v: %v allocations", s, n)
		}
	}
}

func BenchmarkDecodeAndEncode(b *testing.B) {
	columns := columnsOf(types.BigIntType, types.BigIntType, types.BigIntType,
		types.StringType, types.StringType, types.TimestampType, types.StringType)
	bid := `{"A":1007,"B":2001,"C":73134520,"D":"channel-7568","E":"https://shop.example/a/b/item.htm?query=1","F":1700000000000,"G":"` + strings.Repeat("x", 100) + `"}`
	for _, name := range []Name{JSON, Avro, Protobuf, Delimited} {
		b.Run(string(name), func(b *testing.B) {
			for run := transcoder(b, Spec{Name: name}, columns, bid); b.Loop(); {
				run()
			}
		})
	}
}
