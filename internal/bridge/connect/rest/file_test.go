package rest

import (
	"encoding/binary"
	"maps"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/properties"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var content []byte
	for _, unit := range utf16.Encode([]rune("\uFEFF" + text)) {
		content = order.AppendUint16(content, unit)
	}
	return string(content)
}

var readable = map[string]Config{
	"":                                                     {},
	"a=1\nb : 2\n\t c 3\nd\n\fe\f=\f5":                     {"a": "1", "b": "2", "c": "3", "d": "", "e": "5"},
	"# a=1 \\\nb=2\n  ! c=3\nb=x # y":                      {"b": "x # y"},
	"\uFEFFa=1\r\nb=2\rc=3\r\n":                            {"a": "1", "b": "2", "c": "3"},
	"a=x,\\\r\n   y,\\\n #z\\":                             {"a": "x,y,#z"},
	`a\ b\=c==\\d\.\t\u00e9\ud83d\ude00 `:                  {"a b=c": "=\\d.\té😀 "},
	inUTF16(binary.LittleEndian, "a=é\r\nb=2"):             {"a": "é", "b": "2"},
	inUTF16(binary.BigEndian, `{"a":"é"}`):                 {"a": "é"},
	"\r\n {\"a\":10000000000000001,\"b\":true,\"c\":null}": {"a": "10000000000000001", "b": "true"},
	`{"name":"n","config":{"a":"1"},"tasks":[],"type":""}`: {"a": "1"},
	`{"config":null}`:                                      {},
}

var unreadable = map[string]string{
	"a=1\nb=hunter\xe9":                    "line 2: the text is not UTF-8",
	"a\x00=\x001\x00":                      "line 1: the text is not UTF-8",
	"a=1\r\nb=C:\\users\\hunter":           `line 2: \u must`,
	`a=hunter\ud83d`:                       `line 1: \u must`,
	"{\n\"a\":\"hunter\",\n}":              "line 3: the JSON is invalid",
	"// orders\n{\"a\":\"hunter\"}":        "line 1: the JSON is invalid",
	"# orders\n{\"a\":\"hunter\"}":         "line 1: the JSON is invalid",
	"{\"a\":\"1\"}\n{\"b\":\"hunter\"}":    "line 2: the JSON is invalid",
	"```json\n{}\n```":                     "Markdown",
	`connector.class="hunter"`:             "in quotes",
	`[{"a":"hunter"}]`:                     "one object",
	`{"a":["hunter"]}`:                     `"a" must be a string`,
	`{"name":1,"config":{}}`:               `"name" must be a string`,
	`{"config":"hunter"}`:                  "must be a JSON object",
	`{"topics":"hunter","config":{"a":1}}`: `"topics" is outside of "config"`,
}

func TestParseFile(t *testing.T) {
	for text, want := range readable {
		if got, err := ParseFile([]byte(text)); err != nil || got.Config == nil || !maps.Equal(got.Config, want) {
			t.Errorf("%q: got %q, %v; want %q", text, got.Config, err, want)
		}
	}
	for text, want := range unreadable {
		if _, err := ParseFile([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%q: got %v, want %s and no value", text, err, want)
		}
	}
	for text, state := range map[string]string{
		"name=n ":      "",
		`{"name":"n"}`: "",
		`{"name":"n","initial_state":"STOPPED","config":{}}`: Stopped,
	} {
		if got, err := ParseFile([]byte(text)); err != nil || got.Name != "n" || got.InitialState != state {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
}

// FuzzProperties: settings survive being written and read again, whether they were read from the input, or
// have the input as a name and a value.
func FuzzProperties(f *testing.F) {
	for text := range readable {
		f.Add(text)
	}
	for text := range unreadable {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, _ := parseProperties([]byte(text))
		file, err := ParseFile([]byte(text))
		if (err == nil) != (file.Config != nil) {
			t.Fatalf("got %q with the error %v", file.Config, err)
		}
		configs := []Config{parsed, file.Config}
		if utf8.ValidString(text) {
			configs = append(configs, Config{text: text})
		}
		for _, want := range configs {
			written := FormatProperties(want)
			if got, err := parseProperties([]byte(written)); err != nil || !maps.Equal(got, want) || startOfJSON.MatchString(written) {
				t.Fatalf("%q was written as %q, and read as %q, %v", want, written, got, err)
			}
		}
	})
}

func parseProperties(content []byte) (Config, error) {
	text, err := properties.Decode(content)
	if err != nil {
		return nil, err
	}
	return properties.Parse(text)
}
