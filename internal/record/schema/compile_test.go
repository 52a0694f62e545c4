package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func mustCompile(t testing.TB, format Format, text string, references ...Reference) *Compiled {
	t.Helper()
	c, err := Compile(Source{format, text, references}, Options{})
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return c
}

func reference(format Format, name, text string, references ...Reference) Reference {
	return Reference{name, Source{format, text, references}}
}

// repeat joins n copies of a text, in which # stands for the index, @ for the next index, and %
// for #.
func repeat(n int, text, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.NewReplacer("#", fmt.Sprint(i), "@", fmt.Sprint(i+1), "%", "#").Replace(text)
	}
	return strings.Join(parts, separator)
}

// evolution is a change of a schema, and the paths of the differences, separated by spaces.
type evolution struct{ writer, reader, paths string }

func checkEvolutions(t *testing.T, format Format, policy Policy, wrap func(string) string, cases []evolution) {
	t.Helper()
	for _, c := range cases {
		reader, writer := mustCompile(t, format, wrap(c.reader)), mustCompile(t, format, wrap(c.writer))
		differences, err := Compare(reader, writer, policy)
		var paths []string
		for _, d := range differences {
			paths = append(paths, d.Path)
		}
		if err != nil || strings.Join(paths, " ") != c.paths {
			t.Errorf("%s\n  to %s\n  got %v, %v; want %q", c.writer, c.reader, differences, err, c.paths)
		}
		for _, s := range []string{c.reader, c.writer} {
			differences, err := Compare(mustCompile(t, format, wrap(s)), mustCompile(t, format, wrap(s)), policy)
			if err != nil || differences != nil {
				t.Errorf("%s differs from itself: %v, %v", s, differences, err)
			}
		}
	}
}

var invalidSchemas = []struct {
	format     Format
	text, want string
}{
	{"XML", "<a/>", "AVRO, PROTOBUF or JSON"},
	{Avro, "", "line 1, column 1: invalid JSON"},
	{Avro, "{\n \"type\": \"int\",\n}", "line 3, column 1: invalid JSON"},
	{Avro, "[\"null\",\n  \"lnog\"]", `line 2, column 3: unknown type "lnog"`},
	{Avro, `["int","int"]`, "column 8: the union contains int twice"},
	{Avro, `["int",["long"]]`, "cannot contain a union"},
	{Avro, `{"type":"array"}`, `needs "items"`},
	{Avro, `{"type":"fixed","name":"F","size":-1}`, `needs a "size"`},
	{Avro, `{"type":"enum","name":"E","symbols":["A","A"]}`, "distinct"},
	{Avro, `{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, "one of its symbols"},
	{Avro, `{"type":"record","name":"a-b.R","fields":[]}`, `column 25: invalid name "a-b"`},
	{Avro, avroRecordOf(`{"name":"a","type":"int"},{"name":"a","type":"int"}`), "two fields"},
	{Avro, avroRecordOf(`{"name":"a","type":{"type":"fixed","name":"R","size":1}}`), "already defined"},
	{Avro, strings.Repeat("[", 300) + strings.Repeat("]", 300), "column 201: the text is nested"},
	{Protobuf, " ", "is empty"},
	{Protobuf, "abcd", "neither .proto text nor"},
	{Protobuf, "syntax = \"proto3\";\nmessage A {\n  B b = 1;\n}", "line 3, column 3"},
	{Protobuf, "syntax = \"proto3\";\nimport \"go.mod\";", `line 2, column 8: `},
	{Protobuf, "option a = " + strings.Repeat("{a:", 300), "levels deep"},
	{Protobuf, "message " + strings.Repeat("A", 2000) + " {}", "a full name may have"},
	{JSON, `7`, "must be an object"},
	{JSON, "{\n\"type\": \"text\"}", `line 2, column 9: "type" must be`},
	{JSON, `{"minLength":-1}`, "column 14"},
	{JSON, `{"required":true}`, "must be an array"},
	{JSON, `{"multipleOf":0}`, "greater than 0"},
	{JSON, `{"maximum":1e999999999}`, "exponent"},
	{JSON, `{"pattern":"(a"}`, "invalid pattern"},
	{JSON, `{"allOf":[` + repeat(200, `{"pattern":"#a{1000}"}`, ",") + `]}`, "patterns are too large"},
	{JSON, `{"$ref":"#/definitions/a"}`, "column 9: \"#/definitions/a\" points to nothing"},
	{JSON, `{"$ref":"other.json"}`, "add a reference"},
}

func TestInvalidSchemas(t *testing.T) {
	for _, c := range invalidSchemas {
		_, err := Compile(Source{Format: c.format, Text: c.text}, Options{})
		if own := (*Error)(nil); !errors.As(err, &own) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80s: got %v, want %q", c.text, err, c.want)
		}
	}
}

func TestSourceLimits(t *testing.T) {
	large := `"int"` + strings.Repeat(" ", MaxText-5)
	var many, heavy []Reference
	for i := range MaxReferences + 1 {
		many = append(many, reference(Avro, fmt.Sprint(i), `"int"`))
		heavy = append(heavy, reference(Avro, fmt.Sprint(i), large))
	}
	for want, src := range map[string]Source{
		"a schema may have 1048576 bytes": {Avro, large + " ", nil},
		"indirect references":             {Avro, `"int"`, many},
		"bytes together":                  {Avro, `"int"`, heavy[:5]},
		"cannot reference":                {Avro, `"int"`, []Reference{reference(JSON, "a", "{}")}},
		`reference "a": line 1`:           {Avro, `"int"`, []Reference{reference(Avro, "a", "{")}},
		"line is too long":                {Protobuf, `message M {` + repeat(20_000, `reserved "r#";`, "") + `}`, nil},
		"2000 oneofs":                     {Protobuf, `message M {` + repeat(maxRanges+1, `reserved @;`, "\n") + `}`, nil},
		"declarations":                    {Protobuf, `enum E {` + repeat(maxDeclarations, `v#=#;`, "\n") + `}`, nil},
		"subschemas":                      {JSON, `{"allOf":[` + repeat(maxSubschemas, "{}", ",") + `]}`, nil},
	} {
		if _, err := Compile(src, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	// Each level uses the one below twice: 2^100 paths, but only 200 references.
	diamond := reference(JSON, "0", "{}")
	for i := range 100 {
		diamond = reference(JSON, fmt.Sprint(i+1), "{}", diamond, diamond)
	}
	mustCompile(t, JSON, "{}", diamond)
}

func TestSchemasNeverReadFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "other")
	for _, c := range []struct {
		format        Format
		content, text string
	}{
		{JSON, "{}", fmt.Sprintf(`{"$ref":"file://%s"}`, path)},
		{JSON, "{}", fmt.Sprintf(`{"$ref":%q}`, path)},
		{Protobuf, "message A {}", fmt.Sprintf("import %q;", path)},
	} {
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Compile(Source{Format: c.format, Text: c.text}, Options{}); err == nil || !strings.Contains(err.Error(), "add a reference") {
			t.Errorf("%s: %v", c.text, err)
		}
	}
}

func TestCompareBounds(t *testing.T) {
	if differences, _ := Compare(mustCompile(t, Avro, `"int"`), mustCompile(t, JSON, "{}"), Strict); len(differences) != 1 {
		t.Errorf("another format: %v", differences)
	}
	wide := mustCompile(t, Avro, avroRecordOf(repeat(500, `{"name":"f#","type":"int"}`, ",")))
	if differences, _ := Compare(wide, mustCompile(t, Avro, avroRecordOf("")), Strict); len(differences) != maxDifferences {
		t.Errorf("%d differences", len(differences))
	}
	branches := func(text string) *Compiled { return mustCompile(t, JSON, `{"anyOf":[`+repeat(3000, text, ",")+`]}`) }
	if _, err := Compare(branches(`{"required":["a#"]}`), branches(`{"required":["b#"]}`), Strict); !errors.Is(err, errTooComplex) {
		t.Errorf("3000 by 3000 branches: %v", err)
	}
	same := `{"type":"object","required":["a#"]}`
	if differences, err := Compare(branches(same), branches(same), Strict); err != nil || differences != nil {
		t.Errorf("3000 equal branches: %v, %v", differences, err)
	}
}

func TestWireFormat(t *testing.T) {
	if id, payload, found := CutID(append(AppendID(nil, 258), 'x')); id != 258 || string(payload) != "x" || !found {
		t.Error(id, payload, found)
	}
	guid, indexes, found := CutGUID([]byte("\x010123456789abcdef\x00"))
	if string(guid[:]) != "0123456789abcdef" || len(indexes) != 1 || !found {
		t.Error(guid, indexes, found)
	}
	for _, other := range []string{"", "\x00abc", "\x010123456789abcde", "\x020123456789abcdef"} {
		_, _, isID := CutID([]byte(other))
		if _, _, isGUID := CutGUID([]byte(other)); isID || isGUID {
			t.Errorf("%q has an id", other)
		}
	}
}

var formats = []Format{Avro, Protobuf, JSON}

// FuzzCompile checks that the printed forms of a schema compile to the same schema, and that no
// pair of schemas or value causes a panic.
func FuzzCompile(f *testing.F) {
	seeds := map[Format][]string{Avro: {avroAllTypes}, Protobuf: protoFiles}
	for _, c := range invalidSchemas {
		seeds[c.format] = append(seeds[c.format], c.text)
	}
	for _, c := range avroEvolutions {
		seeds[Avro] = append(seeds[Avro], c.reader)
	}
	for _, c := range jsonEvolutions {
		seeds[JSON] = append(seeds[JSON], doubleQuoted(c.reader))
	}
	seeds[Protobuf] = append(seeds[Protobuf], mustCompile(f, Protobuf, protoFiles[0]).Serialized(), undeclaredEverywhere)
	for i, format := range formats {
		for j, text := range seeds[format] {
			f.Add(uint8(i), text, seeds[format][max(j-1, 0)], []byte(`{"a":[1]}`))
		}
	}
	f.Fuzz(func(t *testing.T, which uint8, text, otherText string, value []byte) {
		format := formats[int(which)%len(formats)]
		c, err := Compile(Source{Format: format, Text: text}, Options{})
		if err != nil {
			return
		}
		checkSerialized(t, format, c)
		if again := mustCompile(t, format, c.Normalized()); again.Normalized() != c.Normalized() {
			t.Errorf("normalized as %s\nand then as %s", c.Normalized(), again.Normalized())
		}
		if other, err := Compile(Source{Format: format, Text: otherText}, Options{Lenient: true}); err == nil {
			_, _ = Compare(c, other, Strict)
			checkValue(t, other, value)
		}
		checkValue(t, c, value)
	})
}

// checkSerialized checks that the serialized form of c compiles to the same text. A Protobuf
// descriptor omits undeclared options, so a schema with such options must only stay compatible.
func checkSerialized(t *testing.T, format Format, c *Compiled) {
	t.Helper()
	again := mustCompile(t, format, c.Serialized())
	if format == Protobuf && len(c.Warnings()) > 0 {
		if differences, err := Compare(again, c, Strict); differences != nil || err != nil || len(again.Warnings()) > 0 {
			t.Fatalf("printed as %s\nand then as %s: %v, %v", c.Text(), again.Text(), differences, err)
		}
		c, again = again, mustCompile(t, format, again.Serialized())
	}
	if again.Text() != c.Text() {
		t.Errorf("printed as %s\nand then as %s", c.Text(), again.Text())
	}
}

// FuzzValue checks that arbitrary bytes decode to valid JSON or not at all, and that what
// encodes also validates.
func FuzzValue(f *testing.F) {
	schemas := []*Compiled{
		mustCompile(f, Avro, avroAllTypes),
		mustCompile(f, Protobuf, protoFiles[0]),
		mustCompile(f, JSON, doubleQuoted(jsonTree)),
	}
	for i, text := range []string{avroAllValues, protoOrder, `{"kids":[{"kids":[]}]}`} {
		payload, err := schemas[i].Encode([]byte(text))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(payload)
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, c := range schemas {
			checkValue(t, c, value)
		}
	})
}

func checkValue(t *testing.T, c *Compiled, value []byte) {
	t.Helper()
	_ = c.Validate(value)
	if text, err := c.Decode(value); err == nil && !json.Valid(text) {
		t.Errorf("%s: %q decodes to %s", c.Format(), value, text)
	}
	if payload, err := c.Encode(value); err == nil {
		if err := c.Validate(payload); err != nil && !errors.Is(err, errTooComplex) && !errors.Is(err, errTooDeep) {
			t.Errorf("%s: %s encodes to %q: %v", c.Format(), value, payload, err)
		}
	}
}
