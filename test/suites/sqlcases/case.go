package sqlcases

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
)

// testCase is one case with its format and configuration filled in.
type testCase struct {
	id                string
	Name              string
	Statements        []string
	Properties        map[string]any
	Topics            []caseTopic
	Inputs, Outputs   []caseRecord
	ExpectedException *struct{ Type, Message string }
	Post              struct{ Sources []caseSource }
}

type caseTopic struct {
	Name                                       string
	Partitions                                 int
	KeyFormat, ValueFormat                     string
	KeySchema, ValueSchema                     json.RawMessage
	KeySchemaID, ValueSchemaID                 int32
	KeySchemaReferences, ValueSchemaReferences []caseReference
}

type caseReference struct {
	Name, Format string
	Schema       json.RawMessage
}

type caseRecord struct {
	Topic      string
	Key, Value json.RawMessage
	Timestamp  *int64
	Headers    *[]Header
	Window     *struct {
		Start, End int64
		Type       string
	}
}

type caseSource struct {
	Name, Type, Schema string
	KeyFormat          *struct {
		Format, WindowType string
		WindowSize         int64
	}
	ValueFormat any
}

// load returns the enabled cases of a file.
func load(path string) (cases []testCase, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var file struct{ Tests []json.RawMessage }
	if err := json.Unmarshal(strictJSON(text), &file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, definition := range file.Tests {
		id := fmt.Sprintf("%s#%d", strings.TrimSuffix(filepath.Base(path), ".json"), i+1)
		variants, err := expand(id, definition)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", id, err)
		}
		cases = append(cases, variants...)
	}
	return cases, nil
}

var stringOrComment = regexp.MustCompile(`(?s)"(?:\\.|[^"\\])*"|//[^\n]*|/\*.*?\*/`)

// strictJSON removes comments, and escapes the line ends and tabs inside strings.
func strictJSON(text []byte) []byte {
	escape := strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`)
	return stringOrComment.ReplaceAllFunc(text, func(token []byte) []byte {
		if token[0] != '"' {
			return nil
		}
		return []byte(escape.Replace(string(token)))
	})
}

// expand returns a case for each format and configuration of a definition.
func expand(id string, definition []byte) (cases []testCase, err error) {
	head := struct {
		Format, Config []string
		Enabled        bool
	}{Enabled: true}
	if err := json.Unmarshal(definition, &head); err != nil || !head.Enabled {
		return nil, err
	}
	orEmpty := func(values []string) []string {
		if len(values) == 0 {
			return []string{""}
		}
		return values
	}
	for _, name := range orEmpty(head.Format) {
		for _, config := range orEmpty(head.Config) {
			c, text := testCase{id: id}, definition
			for _, v := range [][2]string{{"{FORMAT}", name}, {"{CONFIG}", config}} {
				if v[1] != "" {
					c.id, text = c.id+"/"+v[1], bytes.ReplaceAll(text, []byte(v[0]), []byte(v[1]))
				}
			}
			if err := parse(text, &c); err != nil {
				return nil, err
			}
			c.completeTopics()
			cases = append(cases, c)
		}
	}
	return cases, nil
}

var (
	property    = regexp.MustCompile(`(\w+)\s*=\s*'?([^',)\s]*)`)
	hasQuery    = regexp.MustCompile(`(?i)\bAS\s+SELECT\b`)
	createdName = regexp.MustCompile(`(?i)^\s*CREATE\s+(?:\w+\s+)*?(?:STREAM|TABLE)\s+(\w+)`)
)

// completeTopics takes the formats, partitions and schema ids that a topic leaves out from the
// statements that name the topic. It drops the schemas of a sink that names none by id: they only
// describe the outputs, and the sink registers its own.
func (c *testCase) completeTopics() {
	for _, statement := range c.Statements {
		with := map[string]string{}
		if m := createdName.FindStringSubmatch(statement); m != nil {
			with["KAFKA_TOPIC"] = strings.ToUpper(m[1])
		}
		for _, m := range property.FindAllStringSubmatch(statement, -1) {
			with[strings.ToUpper(m[1])] = m[2]
		}
		id := func(name string) int32 {
			n, _ := strconv.ParseInt(with[name], 10, 32) // 0 if there is none
			return int32(n)
		}
		for i := range c.Topics {
			if t := &c.Topics[i]; t.Name == with["KAFKA_TOPIC"] {
				t.KeyFormat = cmp.Or(t.KeyFormat, with["KEY_FORMAT"], with["FORMAT"])
				t.ValueFormat = cmp.Or(t.ValueFormat, with["VALUE_FORMAT"], with["FORMAT"])
				t.KeySchemaID, t.ValueSchemaID = cmp.Or(t.KeySchemaID, id("KEY_SCHEMA_ID")), cmp.Or(t.ValueSchemaID, id("VALUE_SCHEMA_ID"))
				t.Partitions = cmp.Or(t.Partitions, int(id("PARTITIONS")))
				if hasQuery.MatchString(statement) && t.KeySchemaID == 0 && t.ValueSchemaID == 0 {
					t.KeySchema, t.ValueSchema = nil, nil
				}
			}
		}
	}
}

// parse is json.Unmarshal with exact numbers.
func parse(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(into)
}

// valueOf returns a key or value of a case, which is nil if it is missing.
func valueOf(text json.RawMessage) (v any) {
	_ = parse(text, &v) // the text is valid or empty
	return v
}

// schemaSource returns a schema of a case, and whether there is one that a registry can hold.
func schemaSource(formatName string, text json.RawMessage, references []caseReference) (schema.Source, bool) {
	name := format.Name(strings.ToUpper(formatName))
	if name == format.JSON {
		name = format.JSONSR
	}
	src := schema.Source{Format: name.Language(), Text: string(text)}
	if proto, ok := valueOf(text).(string); ok && name == format.Protobuf {
		src.Text = proto
	}
	for _, r := range references {
		referenced, _ := schemaSource(r.Format, r.Schema, nil)
		src.References = append(src.References, schema.Reference{Name: r.Name, Source: referenced})
	}
	return src, name.UsesRegistry() && valueOf(text) != nil
}
