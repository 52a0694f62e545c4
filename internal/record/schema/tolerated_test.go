package schema

import (
	"strings"
	"testing"
)

// An invalid default is accepted with a warning, and then counts as none.
func TestInvalidAvroDefaults(t *testing.T) {
	const id = `{"name":"id","type":"int"}`
	without := mustCompile(t, Avro, avroRecordOf(id))
	for _, field := range []string{
		`"string","default":null`,
		`"int","default":"1"`,
		`"int","default":2147483648`,
		`"long","default":1.5`,
		`"boolean","default":"true"`,
		`"double","default":"x"`,
		`"bytes","default":"€"`,
		`"null","default":0`,
		`["null","int"],"default":"null"`,
		`"R","default":{"id":1}`,
		`{"type":"array","items":"int"},"default":null`,
		`{"type":"array","items":"int"},"default":[1,""]`,
		`{"type":"map","values":"int"},"default":[]`,
		`{"type":"enum","name":"E","symbols":["A"],"default":0},"default":"B"`,
		`{"type":"fixed","name":"F","size":2},"default":"x"`,
		`{"type":"record","name":"I","fields":[{"name":"i","type":"int"}]},"default":{}`,
	} {
		text := avroRecordOf(id + `,{"name":"a","type":` + field + `}`)
		c := mustCompile(t, Avro, text)
		if w := c.Warnings(); c.Text() != text || len(w) != 1 || !strings.Contains(w[0], `the default of field "a" is invalid`) {
			t.Errorf("%s prints as %s, with the warnings %q", text, c.Text(), w)
		}
		if payload, err := c.Encode([]byte(`{"id":1}`)); err == nil {
			t.Errorf("%s: the default is encoded as %q", field, payload)
		}
		if f := c.Shape().Fields[1]; f.HasDefault || f.Default != nil {
			t.Errorf("%s: the shape has the default %q", field, f.Default)
		}
		differences, err := Compare(c, without, Strict)
		if err != nil || len(differences) != 1 || !strings.Contains(differences[0].String(), "default is invalid") {
			t.Errorf("%s: a reader could use the default: %v, %v", field, differences, err)
		}
		next := mustCompile(t, Avro, strings.TrimSuffix(text, "]}")+`,{"name":"b","type":"int","default":0}]}`)
		if differences, err := Compare(next, c, Strict); err != nil || differences != nil {
			t.Errorf("%s: the schema cannot evolve: %v, %v", field, differences, err)
		}
	}
	c := mustCompile(t, Avro, avroRecordOf(`{"name":"a","type":"string","default":null}`))
	if _, err := c.Encode([]byte(`{}`)); err == nil || err.Error() != "at /a: "+errDefaultInvalid.Error() {
		t.Error(err)
	}
}

const undeclaredEverywhere = `syntax = "proto2";
package io.confluent.shop;

import "confluent/meta.proto";

option java_package = "shop";
option (file.a) = "x\"";
option php_generic_services = true;

message M {
  option (.m).b = { c : [ 1 , 2 ] d { e : "f" } };
  optional int32 a = 1 [default = 5, (.confluent.field_meta) = { doc: "kept" }, (r) = 2, (r) = -1, (validate.rules).int32.gt = 1.0];
  map<string, int32> b = 2 [(z) = -inf];
  oneof o {
    option (one) = true;
    .io.confluent.shop.E e = 3;
  }
  extensions 100 [(range) = 1];
}

enum E {
  option (en) = X;
  A = 0 [deprecated = true, (value) = 1e+30];
}

service S {
  option (service) = 1;
  rpc Get(.io.confluent.shop.M) returns (.io.confluent.shop.M) {
    option (google.api.http) = { get : "/m" };
  }
}
`

func TestUndeclaredProtobufOptions(t *testing.T) {
	c := mustCompile(t, Protobuf,
		strings.NewReplacer("(.confluent.", "(confluent.", " : ", ":", ";\n", "; // comment\n").Replace(undeclaredEverywhere))
	if c.Text() != undeclaredEverywhere || c.Normalized() != c.Text() || len(c.Warnings()) != maxWarnings {
		t.Errorf("it prints as\n%s\nwith the warnings %q", c.Text(), c.Warnings())
	}
	// The descriptor has only the declared options, so that every runtime loads it.
	declared := mustCompile(t, Protobuf, c.Serialized())
	if text := declared.Text(); len(declared.Warnings()) > 0 || strings.Contains(text, "validate") || !strings.Contains(text, `doc: "kept"`) {
		t.Errorf("the descriptor prints as\n%s", text)
	}
	if differences, err := Compare(declared, c, Strict); differences != nil || err != nil {
		t.Errorf("the options are a difference: %v, %v", differences, err)
	}
	if text, err := c.Decode([]byte("\x00\x08\x07")); !strings.Contains(string(text), `"a":7`) {
		t.Errorf("%s, %v", text, err)
	}
	// Java's form of a map is linked without the text's positions.
	importer := mustCompile(t, Protobuf, proto3(`import "shop.proto"; message N { repeated N.MEntry m = 1 [(x) = 1];
		message MEntry { option map_entry = true; string key = 1; io.confluent.shop.M value = 2; } }`), reference(Protobuf, "shop.proto", c.Text()))
	if !strings.Contains(importer.Text(), "map<string, .io.confluent.shop.M> m = 1 [(x) = 1];") {
		t.Error(importer.Text())
	}
	for text, want := range map[string]string{
		"message M {\n N n = 1 [(x) = 1]; }":                                                      "line 2, column 2: field M.n: unknown type N",
		"message M {\n int32 a = 1 [(x) = 1, deprecated = 3]; }":                                  "line 2",
		"message M {\n required int32 a = 1 [(x) = 1]; }":                                         "line 2",
		"import \"confluent/meta.proto\"; option (x) = 1;\noption (confluent.file_meta).doc = 1;": "line 2",
	} {
		if _, err := Compile(Source{Format: Protobuf, Text: proto3(text)}, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestLineEndsOfSchemas(t *testing.T) {
	const text = "// an order\nsyntax = \"proto3\";\nmessage M { // its fields\n  int32 a = 1;\n}\n"
	want := mustCompile(t, Protobuf, text).Text()
	for _, end := range []string{"\r", "\r\n"} {
		saved := strings.ReplaceAll(text, "\n", end)
		for _, variant := range []string{saved, "\uFEFF" + saved + "\n"} {
			for _, opts := range []Options{{}, {Lenient: true}} {
				if c, err := Compile(Source{Format: Protobuf, Text: variant}, opts); err != nil || c.Text() != want {
					t.Errorf("%q is another schema: %v", variant, err)
				}
			}
		}
		for format, broken := range map[Format]string{
			Protobuf: strings.Replace(saved, "= 1", "= x", 1) + "\n",
			Avro:     strings.Repeat(end, 3) + `"lnog"`,
		} {
			if _, err := Compile(Source{Format: format, Text: broken}, Options{}); err == nil || !strings.HasPrefix(err.Error(), "line 4, ") {
				t.Errorf("%q: %v", broken, err)
			}
		}
	}
	// An import may have stored this text, which must still compile.
	c, err := Compile(Source{Format: Protobuf, Text: strings.Replace(text, "an order", "an\rorder", 1)}, Options{Lenient: true})
	if err != nil || c.Text() != want {
		t.Errorf("a stray carriage return: %v", err)
	}
}
