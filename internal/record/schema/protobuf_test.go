package schema

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
)

var protoFiles = []string{
	`syntax = "proto3"; package shop; // a comment with {{{
	import "google/type/money.proto"; import public "google/protobuf/any.proto"; import "confluent/meta.proto";
	option java_package = "com.shop"; option optimize_for = SPEED;
	message Order {
		option (confluent.message_meta) = { doc: "100% \"é\"\n", tags: ["a", "b"], params: [{key: "z", value: "1"}, {key: "a", value: "2"}] };
		message Line { string sku = 1 [json_name = "SKU", (confluent.field_meta).tags = "PII"]; }
		map<string, Line> lines = 1;
		message Later {}
		optional int32 order_id = 2;
		oneof payment { google.type.Money cash = 3; string card = 4 [deprecated = true]; }
		repeated Status history = 5 [packed = false];
		google.protobuf.Any extra = 6;
		repeated Order parts = 7;
		enum Status { option allow_alias = true; NEW = 0; FRESH = 0; OLD = -1 [deprecated = true]; reserved 5 to max; reserved "GONE"; }
		reserved 10, 12 to 15, 100 to max; reserved "was";
	}
	service Shop { rpc Buy(stream Order) returns (Order); rpc Watch(Order) returns (stream Order) { option deprecated = true; } }`,

	`package io.confluent.old; import "google/protobuf/descriptor.proto"; import "confluent/meta.proto";
	extend google.protobuf.FieldOptions { repeated double weights = 5000; optional M sample = 5001; }
	message M {
		message First {}
		required string s = 1 [default = "a\"\001", (.confluent.field_meta).doc = "x"];
		optional bytes b = 2 [default = "\377\\"];
		optional double d = 3 [default = -inf, (weights) = 1e30, (weights) = inf, (sample) = { s: "", e: B, G { i: 1 }, [io.confluent.old.x]: 2 }];
		optional E e = 4 [default = B];
		repeated group G = 5 { optional int32 i = 1; }
		oneof o { group H = 6 { } int32 j = 7; }
		message Last {}
		extensions 100 to 199, 300 to max;
		extend M { optional group Inner = 101 { } }
	}
	enum E { A = 1; B = 2; }
	extend M { optional int32 x = 100; }`,

	`syntax = "proto3"; import "confluent/type/decimal.proto";
	message Price { confluent.type.Decimal net = 1 [(confluent.field_meta).params = {key: "scale", value: "3"}]; }`,

	`edition = "2023"; option features.field_presence = IMPLICIT;
	message M {
		int32 a = 1 [features.field_presence = LEGACY_REQUIRED];
		M b = 2 [features.message_encoding = DELIMITED];
		repeated int32 c = 3 [features.repeated_field_encoding = EXPANDED];
		map<int32, string> d = 4;
		reserved was;
	}`,
}

func descriptorOf(t *testing.T, serialized string) *descriptorpb.FileDescriptorProto {
	t.Helper()
	file := new(descriptorpb.FileDescriptorProto)
	raw, err := base64.StdEncoding.DecodeString(serialized)
	if err = errors.Join(err, proto.Unmarshal(raw, file)); err != nil {
		t.Fatal(err)
	}
	return file
}

func serialize(t *testing.T, file *descriptorpb.FileDescriptorProto) string {
	t.Helper()
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(raw)
}

// TestProtobufRoundTrip checks that printing loses nothing, including the order of messages, and
// that text and descriptor are the same schema.
func TestProtobufRoundTrip(t *testing.T) {
	texts := protoFiles
	for name := range builtInDeclarations {
		text, _ := builtInImport(name)
		texts = append(texts, text)
	}
	for _, text := range texts {
		_, unprinted, err := linkProto(document{text: text}, nil, Options{})
		if err != nil {
			t.Fatal(err)
		}
		c := mustCompile(t, Protobuf, text)
		if want := serialize(t, unprinted); c.Serialized() != want {
			t.Errorf("%s\ncompiles to %v\nand not to %v", c.Text(), descriptorOf(t, c.Serialized()), descriptorOf(t, want))
		}
		if again := mustCompile(t, Protobuf, c.Serialized()); again.Text() != c.Text() {
			t.Errorf("%s\nas a descriptor prints as\n%s", c.Text(), again.Text())
		}
	}
}

func TestProtobufDescriptorFromProtoc(t *testing.T) {
	for _, name := range []string{"google/protobuf/descriptor.proto", "google/protobuf/struct.proto", "google/protobuf/api.proto"} {
		want := protodesc.ToFileDescriptorProto(standardImport(name))
		got := descriptorOf(t, mustCompile(t, Protobuf, serialize(t, want)).Serialized())
		got.Name = want.Name
		if !proto.Equal(got, want) {
			t.Errorf("%s changes when it is printed", name)
		}
	}
}

func TestProtobufInvalidDescriptors(t *testing.T) {
	for name, damage := range map[string]func(*messageProto){
		"oneof index":    func(m *messageProto) { m.Field[2].OneofIndex = new(int32(9)) },
		"empty map":      func(m *messageProto) { m.NestedType[1].Field = nil },
		"unknown type":   func(m *messageProto) { m.Field[2].TypeName = new(".nowhere") },
		"name as syntax": func(m *messageProto) { m.Field[1].Name = new("a = 99; int32 b") },
		"same number":    func(m *messageProto) { m.Field[1].Number = new(int32(1)) },
	} {
		file := descriptorOf(t, mustCompile(t, Protobuf, protoFiles[0]).Serialized())
		damage(file.GetMessageType()[0])
		if _, err := Compile(Source{Format: Protobuf, Text: serialize(t, file)}, Options{}); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func proto3(text string) string {
	if strings.HasPrefix(text, "syntax") {
		return text
	}
	return `syntax = "proto3"; ` + text
}

func TestProtobufIdentity(t *testing.T) {
	const date, money = `import "google/type/date.proto";`, `import public "google/type/money.proto";`
	a, b := mustCompile(t, Protobuf, proto3(date+money)), mustCompile(t, Protobuf, proto3(money+date))
	if a.Text() == b.Text() || a.Normalized() != b.Normalized() {
		t.Errorf("%s\n%s", a.Normalized(), b.Normalized())
	}
	explicit := mustCompile(t, Protobuf, proto3(`message M { repeated .M.TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; string key = 1; M value = 2; } }`))
	if want := "syntax = \"proto3\";\n\nmessage M {\n  map<string, .M> tags = 1;\n}\n"; explicit.Text() != want {
		t.Error(explicit.Text())
	}
}

func TestProtobufCompatibility(t *testing.T) {
	const proto2 = `syntax = "proto2"; `
	checkEvolutions(t, Protobuf, Strict, proto3, []evolution{
		{`message M { int32 a = 1; int32 b = 2; }`, `message N {} message M { int32 c = 1; string d = 3; }`, ""},
		{`package a; message M {}`, `package b; message M {}`, "/"},
		{`message M { message I {} } message N {}`, `message M {}`, "/M/I /N"},
		{`enum E { A = 0; B = 1; } message M { E a = 1; bool b = 2; }`, `message M { uint64 a = 1; int32 b = 2; }`, ""},
		{`message M { sint32 a = 1; string b = 2; fixed32 c = 3; sfixed64 d = 4; }`, `message M { sint64 a = 1; bytes b = 2; sfixed32 c = 3; fixed64 d = 4; }`, ""},
		{`message M { int32 a = 1; float b = 2; fixed32 c = 3; M d = 4; }`, `message M { sint32 a = 1; double b = 2; float c = 3; bytes d = 4; }`, "/M/a /M/b /M/c /M/d"},
		{`message M { M a = 1; } message N {}`, `message M { N a = 1; } message N {}`, "/M/a"},
		{`message M { int32 a = 1; string b = 2; M c = 3; }`, `message M { repeated int32 a = 1; repeated string b = 2; repeated M c = 3; }`, "/M/a"},
		{`message M { map<int32, int32> a = 1; }`, `message M { map<int64, string> b = 1; }`, "/M/b/value"},
		{`message M { map<int32, int32> a = 1; optional int32 b = 2; }`, `message M {}`, ""},
		{proto2 + `message M { required int32 a = 1; optional int32 b = 2; }`, proto2 + `message M { required int32 b = 2; required int32 c = 3; }`, "/M/b /M/c /M/a"},
		{`message M { int32 a = 1; }`, `message M { oneof o { int32 a = 1; int32 b = 2; } }`, ""},
		{`message M { int32 a = 1; int32 b = 2; }`, `message M { oneof o { int32 a = 1; int32 b = 2; } }`, "/M/o"},
		{`message M { oneof o { int32 a = 1; } int32 b = 2; }`, `message M { oneof o { int32 a = 1; int32 b = 2; } }`, "/M/o"},
		{`message M { oneof o { int32 a = 1; int32 b = 2; } }`, `message M { oneof o { int32 a = 1; } }`, "/M/b"},
		{`message M { oneof o { int32 a = 1; int32 b = 2; } }`, `message M { oneof p { int32 a = 1; } int32 b = 2; }`, ""},
	})
	importing := func(imported string) *Compiled {
		descriptor := mustCompile(t, Protobuf, proto3(imported)).Serialized()
		return mustCompile(t, Protobuf, proto3(`import "id.proto"; message M { Id id = 1; }`), reference(Protobuf, "id.proto", descriptor))
	}
	differences, _ := Compare(importing(`message Id { string v = 1; }`), importing(`message Id { int32 v = 1; }`), Strict)
	if len(differences) != 1 || differences[0].Path != "/M/id/v" {
		t.Errorf("a changed import: %v", differences)
	}
}

const protoOrder = `{"lines":{"a":{"sku":"x"}},"order_id":0,"cash":{"currency_code":"EUR","units":"3","nanos":0},"history":["OLD"],"extra":{"@type":"t/shop.Order.Later"},"parts":[]}`

func TestProtobufValues(t *testing.T) {
	c := mustCompile(t, Protobuf, protoFiles[0])
	for _, v := range []struct{ message, indexes, text string }{
		{"shop.Order", "\x00", protoOrder},
		{"shop.Order.Later", "\x04\x00\x04", `{}`}, // after Line and the map's entry
	} {
		payload, err := c.EncodeMessage(v.message, []byte(v.text))
		name, _ := c.RecordName(payload)
		text, _ := c.Decode(payload)
		err = errors.Join(err, c.Validate(payload))
		if err != nil || !strings.HasPrefix(string(payload), v.indexes) || name != v.message || string(text) != v.text {
			t.Errorf("%q is %s %s: %v", payload, name, text, err)
		}
	}
	for payload, want := range map[string]string{
		"":                 "message indexes",
		"\x02\x02":         "message indexes",
		"\x00\x22\x7f":     "invalid shop.Order",
		"\x00\x22\x01\xff": "at /card: the string is not valid UTF-8",
		"\x00\x20\x01":     "at /card: wire type 0",
		"\x00\x2a\x01\x80": "at /history",
	} {
		if err := c.Validate([]byte(payload)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", payload, err, want)
		}
	}
	if err := mustCompile(t, Protobuf, protoFiles[1]).Validate([]byte{0}); err == nil || !strings.Contains(err.Error(), "required field") {
		t.Error(err)
	}
}

func TestProtobufValueBounds(t *testing.T) {
	c := mustCompile(t, Protobuf, protoFiles[0])
	wrap := func(tag string, content []byte) []byte { return protowire.AppendBytes([]byte(tag), content) }
	var nested, packed []byte
	for range maxDepth {
		nested, packed = wrap("\x3a", nested), wrap("\x32", wrap("\x0a\x0ct/shop.Order\x12", packed))
	}
	for body, want := range map[string]error{
		string(nested):                      errTooDeep,
		string(packed):                      errTooDeep,
		strings.Repeat("\x3a\x00", 400_000): errTooComplex,
	} {
		if _, err := c.Decode([]byte("\x00" + body)); !errors.Is(err, want) {
			t.Errorf("got %.200v, want %v", err, want)
		}
	}
}
