package schema

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"
)

func avroRecordOf(fields string) string {
	return `{"type":"record","name":"R","fields":[` + fields + `]}`
}

var avroEvolutions = []evolution{
	{`"int"`, `"long"`, ""},
	{`"long"`, `"float"`, ""},
	{`"float"`, `"double"`, ""},
	{`"string"`, `"bytes"`, ""},
	{`"bytes"`, `"string"`, ""},
	{`"long"`, `"int"`, "/"},
	{`"boolean"`, `"int"`, "/"},
	{`"int"`, `["null","long"]`, ""},
	{`["null","int"]`, `"int"`, "/"},
	{`["int","string"]`, `["bytes","null","double"]`, ""},
	{`["int","string","null"]`, `["int"]`, "/ /"},
	{`{"type":"array","items":"long"}`, `{"type":"array","items":"int"}`, "/items"},
	{`{"type":"map","values":"int"}`, `{"type":"map","values":"long"}`, ""},
	{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"F","size":2}`, "/F"},
	{`{"type":"fixed","name":"a.F","size":1}`, `{"type":"fixed","name":"b.F","size":1}`, ""},
	{`{"type":"fixed","name":"F","size":1}`, `{"type":"fixed","name":"G","size":1}`, "/G"},
	{`{"type":"fixed","name":"F","size":1}`, `["null",{"type":"fixed","name":"G","aliases":["F"],"size":1}]`, ""},
	{`{"type":"enum","name":"E","symbols":["A","B"]}`, `{"type":"enum","name":"E","symbols":["B","C","A"]}`, ""},
	{`{"type":"enum","name":"E","symbols":["A","B"]}`, `{"type":"enum","name":"E","symbols":["A"]}`, "/E"},
	{`{"type":"enum","name":"E","symbols":["A","B"]}`, `{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, ""},
	{`{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`, `{"type":"bytes","logicalType":"decimal","precision":4,"scale":1}`, "/"},
	{avroRecordOf(`{"name":"a","type":"int"}`), avroRecordOf(`{"name":"b","type":"int","default":0}`), ""},
	{avroRecordOf(`{"name":"a","type":"int"}`), avroRecordOf(`{"name":"b","type":"int","aliases":["a"]}`), ""},
	{avroRecordOf(`{"name":"a","type":"int"}`), avroRecordOf(`{"name":"a","type":"string"},{"name":"b","type":"int"}`), "/R/a /R/b"},
	{avroRecordOf(`{"name":"next","type":["null","R"]}`), avroRecordOf(`{"name":"next","type":["null","R"]},{"name":"b","type":"int"}`), "/R/b"},
}

func TestAvroCompatibility(t *testing.T) {
	checkEvolutions(t, Avro, Strict, strings.TrimSpace, avroEvolutions)
}

// TestAvroCompatibilityMatchesLibrary compares each pair of the table's schemas with an
// independent implementation.
func TestAvroCompatibilityMatchesLibrary(t *testing.T) {
	for _, w := range avroEvolutions {
		for _, r := range avroEvolutions {
			differences, _ := Compare(mustCompile(t, Avro, r.reader), mustCompile(t, Avro, w.writer), Strict)
			if err := avro.CheckCompatibility(avro.MustParse(w.writer), avro.MustParse(r.reader)); (err == nil) != (differences == nil) {
				t.Errorf("%s to %s: we say %v, the library %v", w.writer, r.reader, differences, err)
			}
		}
	}
}

func TestAvroIdentity(t *testing.T) {
	a := mustCompile(t, Avro, `{"y":1, "x":2, "fields":[{"type":{"type":"int"},"default":1,"name":"a"},{"name":"b","type":["null","n.R"]}],"name":"n.R","type":"record"}`)
	b := mustCompile(t, Avro, `{"type":"record","name":"R","namespace":"n","fields":[{"name":"a","type":"int","default":1},{"name":"b","type":["null","R"]}],"x":2,"y":1}`)
	if want := `{"type":"record","name":"R","namespace":"n","fields":[{"name":"a","type":"int","default":1},{"name":"b","type":["null","R"]}],"y":1,"x":2}`; a.Text() != want {
		t.Error(a.Text())
	}
	if a.Text() == b.Text() || a.Normalized() != b.Normalized() {
		t.Errorf("%s\n%s", a.Normalized(), b.Normalized())
	}
	if name, _ := a.RecordName(nil); name != "n.R" {
		t.Error(name)
	}
	const id = `{"type":"fixed","name":"n.Id","size":2}`
	referring := mustCompile(t, Avro, avroRecordOf(`{"name":"a","type":"n.Id"}`), reference(Avro, "n.Id", id))
	whole := mustCompile(t, Avro, avroRecordOf(`{"name":"a","type":`+id+`}`))
	if referring.Inlined() != whole.Inlined() || referring.Text() == whole.Text() {
		t.Errorf("%s\n%s", referring.Inlined(), whole.Inlined())
	}
}

func TestAvroLenientSchemaDecodes(t *testing.T) {
	c, err := Compile(Source{Format: Avro, Text: `{"type":"record","name":"my-team.R","fields":[{"name":"a","type":"int","default":null},
		{"name":"b","type":{"type":"bytes","logicalType":"decimal","precision":1,"scale":2}},
		{"name":"early","type":["null","flat"]},{"name":"flat","type":"enum","symbols":["A"]}]}`}, Options{Lenient: true})
	if err != nil {
		t.Fatal(err)
	}
	if text, err := c.Decode([]byte("\x02\x02x\x02\x00\x00")); string(text) != `{"a":1,"b":"x","early":"A","flat":"A"}` {
		t.Error(string(text), err)
	}
}

var avroAllTypes = avroRecordOf(`{"name":"n","type":"null"},{"name":"b","type":"boolean"},{"name":"i","type":"int"},{"name":"l","type":"long"},
	{"name":"f","type":"float"},{"name":"d","type":{"type":"array","items":"double"}},{"name":"s","type":"string"},{"name":"y","type":"bytes"},
	{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},{"name":"m","type":{"type":"map","values":["null","int","R"]}},
	{"name":"x","type":{"type":"fixed","name":"X","size":3,"logicalType":"decimal","precision":5,"scale":2}},
	{"name":"z","type":{"type":"array","items":{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}},"default":[]}`)

const avroAllValues = `{"n":null,"b":true,"i":-3,"l":9007199254740993,"f":0.1,"d":[1e+300,"-Infinity"],"s":"é\n\"","y":"\u0000ÿ","e":"B","m":{"k":7},"x":-1.50,"z":[1.28,-1.28,0.00]}`

func TestAvroValuesMatchLibrary(t *testing.T) {
	c, library := mustCompile(t, Avro, avroAllTypes), avro.MustParse(avroAllTypes)
	payload, err := c.Encode([]byte(avroAllValues))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := c.Decode(payload); string(text) != avroAllValues {
		t.Errorf("%s, %v", text, err)
	}
	var value map[string]any
	if _, err := library.Decode(payload, &value); err != nil {
		t.Fatal(err)
	}
	if again, err := library.Encode(value); !bytes.Equal(again, payload) || fmt.Sprint(value["x"], value["z"]) != "-3/2 [32/25 -32/25 0/1]" {
		t.Errorf("the library reads %v from\n%q and writes\n%q, %v", value, payload, again, err)
	}
	for n := range payload {
		if c.Validate(payload[:n]) == nil {
			t.Errorf("the first %d bytes are valid", n)
		}
	}
}

func TestAvroEncode(t *testing.T) {
	c := mustCompile(t, Avro, avroRecordOf(`{"name":"a","type":["null","int","long"]},
		{"name":"b","type":{"type":"bytes","logicalType":"decimal","precision":3,"scale":1},"default":"x"}`))
	for text, want := range map[string]string{
		`{"a":1}`:            "\x02\x02\x02x",
		`{"a":{"long":1}}`:   "\x04\x02\x02x",
		`{"a":4294967296}`:   "\x04\x80\x80\x80\x80\x20\x02x",
		`{}`:                 "at /a: the field is missing and has no default",
		`{"a":1,"c":1}`:      "at /c: the schema has no such field",
		`{"a":"1"}`:          `at /a: "1" is not a value of type [null int long]`,
		`{"a":1,"b":0.25}`:   "at /b: 0.25 is not a value of type decimal(precision 3, scale 1)",
		`{"a":1,"b":1000.0}`: "at /b: 1000.0 is not a value of type decimal(precision 3, scale 1)",
	} {
		got, err := c.Encode([]byte(text))
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestAvroValueBounds(t *testing.T) {
	// Each record has two of the previous one, so an empty payload stands for 2^60 values.
	doubling := `[{"type":"record","name":"R0","fields":[]},` +
		repeat(60, `{"type":"record","name":"R@","fields":[{"name":"a","type":"R#"},{"name":"b","type":"R#"}]}`, ",") + `]`
	if err := mustCompile(t, Avro, doubling).Validate([]byte{120}); !errors.Is(err, errTooComplex) {
		t.Error(err)
	}
	longSymbols := mustCompile(t, Avro, `{"type":"array","items":{"type":"enum","name":"E","symbols":["`+strings.Repeat("A", 1000)+`"]}}`)
	if _, err := longSymbols.Decode(append([]byte("\x80\x80\x04"), make([]byte, 1<<15+1)...)); !errors.Is(err, errTooLong) {
		t.Error(err)
	}
}

// TestAvroKeepsNumbersAndBranches encodes and decodes a value. An empty result is a refusal.
func TestAvroKeepsNumbersAndBranches(t *testing.T) {
	const decimal, floats = `{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`, `["null","float","double"]`
	const records = `[{"type":"record","name":"A","fields":[]},{"type":"record","name":"n.B","fields":[]}]`
	for _, c := range []struct{ schema, value, want string }{
		{decimal, `"12.34"`, `12.34`},
		{decimal, `"12.345"`, ``},
		{decimal, `"1/2"`, ``},
		{decimal, `"1e999999999"`, ``},
		{decimal, `"ab"`, ``},
		{`"float"`, `1e300`, ``},
		{`"float"`, `1e-300`, ``},
		{`["null","float"]`, `0.1`, `0.1`},
		{`["null","float"]`, `1e300`, ``},
		{floats, `1234567.891`, `1234567.891`},
		{floats, `1e300`, `1e+300`},
		{floats, `0.5`, `0.5`},
		{floats, `{"double":0.5}`, `{"double":0.5}`},
		{floats, `{"float":0.1}`, `{"float":0.1}`},
		{`["double","long"]`, `9007199254740993`, `9007199254740993`},
		{`["int","long"]`, `{"long":1}`, `{"long":1}`},
		{`["string","bytes"]`, `{"bytes":"a"}`, `{"bytes":"a"}`},
		{records, `{"n.B":{}}`, `{"n.B":{}}`},
	} {
		s := mustCompile(t, Avro, c.schema)
		var got []byte
		payload, err := s.Encode([]byte(c.value))
		if err == nil {
			got, err = s.Decode(payload)
		}
		if string(got) != c.want {
			t.Errorf("%s as %s: got %s, %v; want %s", c.value, c.schema, got, err, c.want)
		}
	}
}
