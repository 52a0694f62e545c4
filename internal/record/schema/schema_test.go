package schema

import (
	"encoding/json"
	"strings"
	"testing"
)

var (
	order = Definition{Type: "avro", Text: `{"type":"record","name":"Order","fields":[
		{"name":"id","type":"long"},{"name":"note","type":["null","string"]}]}`}
	nulls = Definition{Type: "avro", Text: `{"type":"array","items":"null"}`}
	list  = Definition{Type: "avro", Text: `{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}`}
	shop  = Definition{Type: "protobuf", Text: "\uFEFF" + `syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto";
		message Order { int32 order_id = 1; google.protobuf.Timestamp at = 2; }
		message Refund { message Line { string sku = 1; } }`}
	line = Definition{Type: "protobuf", Text: shop.Text, Message: "Refund.Line"}
)

func compile(d Definition) (*Schema, error) {
	value, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	return Parse(value, 1<<16)
}

const header = "\x00\x00\x00\x00\x07"

var values = []struct {
	schema      Definition
	value, want string // "" for an error
}{
	{order, "\x54\x02\x04hi", `{"id":42,"note":"hi"}`},
	{order, header + "\x54\x00", `{"id":42,"note":null}`},
	{order, "\xc3\x0112345678\x54\x00", `{"id":42,"note":null}`},
	{order, "\x00\x02\x0ahello", `{"id":0,"note":"hello"}`}, // begins like a header
	{order, "\x82\x80\x80\x80\x80\x80\x80\x20\x00", `{"id":9007199254740993,"note":null}`},
	{order, "\x54\x00more", ""},
	{order, "\x54\x02\xfe\xff\xff\xff\x0f", ""},
	{nulls, "\xfe\xff\xff\x0f\x00", ""},
	{shop, "\x08\x2a\x12\x02\x08\x3c", `{"order_id":42,"at":"1970-01-01T00:01:00Z"}`},
	{shop, "", `{"order_id":0}`},
	{shop, header + "\x00\x08\x2a", `{"order_id":42}`},
	{shop, header + "\x04\x02\x00\x0a\x01x", `{"sku":"x"}`},
	{line, "\x0a\x01x", `{"sku":"x"}`},
	{shop, header + "\x02\x08", ""},
	{shop, header, ""},
	{shop, "hi", ""}, // a valid field, but none of the schema's
}

func TestValues(t *testing.T) {
	for _, c := range values {
		s, err := compile(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.JSON([]byte(c.value)); string(got) != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s %q: %.100s, %v; want %s", s.Format, c.value, got, err, c.want)
		}
	}
}

func TestDeepValueIsRefused(t *testing.T) {
	s, err := compile(list)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.JSON([]byte(strings.Repeat("\x02", MaxValue-1) + "\x00")); err == nil {
		t.Error("it was decoded")
	}
}

func TestBadSchemas(t *testing.T) {
	for want, d := range map[string]Definition{
		"avro or protobuf":        {Type: "thrift"},
		"lnog":                    {Type: "avro", Text: `"lnog"`},
		"line 2, column":          {Type: "protobuf", Text: "message A {\n oops }"},
		"defines no message":      {Type: "protobuf"},
		"defines no message rder": {Type: "protobuf", Text: shop.Text, Message: "rder"},
		"paste the messages":      {Type: "protobuf", Text: `import "schema.go";`},
	} {
		if _, err := compile(d); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzJSON checks that decoded values are valid JSON, which the console relies on to print
// them.
func FuzzJSON(f *testing.F) {
	var all []*Schema
	for _, d := range []Definition{order, list, shop} {
		s, err := compile(d)
		if err != nil {
			f.Fatal(err)
		}
		all = append(all, s)
	}
	for _, c := range values {
		f.Add([]byte(c.value))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, s := range all {
			if text, err := s.JSON(value); err == nil && !json.Valid(text) {
				t.Errorf("%s: %s", s.Format, text)
			}
		}
	})
}
