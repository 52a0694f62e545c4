package textfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

type entry struct {
	Name  string  `json:"name"`
	Count *int32  `json:"count"`
	Tags  []*part `json:"tags"`
	Raw   []byte  `json:"raw_base64"`
	On    bool    `json:"on"`
}

type part struct {
	Text string `json:"text"`
}

// wrongJSON lists texts with one mistake each, and the expected message. Each is read as a
// document and as the second value of a stream.
var wrongJSON = []struct{ in, want string }{
	{`{"name": 5}`, `line 1: "name" is a number and should be a text in quotes`},
	{"{\n\n\"count\": \"5\"}", `line 3: "count" is a text and should be a whole number of at most 32 bits`},
	{`{"count": 3000000000}`, `line 1: "count" is 3000000000 and should be a whole number of at most 32 bits`},
	{`{"on": "yes"}`, `line 1: "on" is a text and should be true or false`},
	{`{"tags": {}}`, `line 1: "tags" is an object and should be a list, [...]`},
	{`[{"name": "a"}]`, `line 1: a list stands where an object, {...} should be`},
	{`{"name": "a",}`, `line 1: a comma stands before }, where nothing follows`},
	{"{\"name\": \"a\"\n\"on\": true}", `line 2: '"' is not expected here`},
	{`{'name': "a"}`, `line 1: ' is not a quote in JSON; put names and strings in "..."`},
	{`{“name”: "a"}`, `line 1: “ is not a quote in JSON`},
	{`{"name": a}`, `line 1: 'a' is not expected here; is something missing before it, or not in quotes?`},
	{`{"name": "C:\data"}`, `line 1: \d means nothing in JSON; a backslash itself is written \\`},
	{"{\"name\": \"a\nb\"}", `line 1: a text in quotes has a line end or a tab in it`},
	{"// mine\n{}", `line 1: there are no comments in JSON`},
	{"{\"name\": \"a\"\n", `line 1: it ends too early: something is not closed`},
	{"{\"name\": \"Gr\xfc\xdfe\"}", `line 1 is not UTF-8 but an older encoding, such as Windows-1252`},
}

func TestDocuments(t *testing.T) {
	for _, c := range wrongJSON {
		text, err := Read(strings.NewReader(c.in))
		if err == nil {
			err = UnmarshalJSON(text, new(entry))
		}
		if err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s\nerror %v\nwant  %s", c.in, err, c.want)
		}
	}
	var e entry
	if err := UnmarshalJSON([]byte(`{"name": "a", "other": 1}`), &e); err != nil || e.Name != "a" {
		t.Errorf("a field that nobody knows: %v", err)
	}
	if err := UnmarshalJSON(nil, &e); err == nil || err.Error() != "line 1: there is nothing in it" {
		t.Errorf("nothing: %v", err)
	}
	var syntax *json.SyntaxError
	if err := UnmarshalJSON([]byte("{"), &e); !errors.As(err, &syntax) {
		t.Errorf("no cause in %v", err)
	}
}

func TestStreams(t *testing.T) {
	for _, c := range append(wrongJSON,
		struct{ in, want string }{`{"nam": "a"}`, `line 1: there is no field "nam"; did you mean "name"?`},
		struct{ in, want string }{`{"price": 1}`, `line 1: there is no field "price", only name, count, tags, text, raw_base64, on`},
	) {
		for _, above := range []string{"", "{}\n", "{}\n{}\n\n"} {
			s := NewJSONStream(iotest.HalfReader(strings.NewReader(above + c.in)))
			var err error
			for err == nil {
				err = s.Next(new(entry))
			}
			line := int(c.want[len("line ")] - '0')
			want := fmt.Sprintf("line %d%s", line+strings.Count(above, "\n"), c.want[len("line 1"):])
			if !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%s%s\nerror %v\nwant  %s", above, c.in, err, want)
			}
		}
	}
}

func TestStreamOfEachEncoding(t *testing.T) {
	const text = "{\"name\":\"Grüße\"} {\"name\":\"水\"}\r\n\r\n{\"name\":\"👋\"}\r\n"
	for _, in := range []string{text, "\xef\xbb\xbf" + text, wideText(binary.BigEndian, text), strings.ReplaceAll(text, "\r\n", "\r")} {
		for _, r := range []io.Reader{
			strings.NewReader(in),
			iotest.OneByteReader(strings.NewReader(in)),
			iotest.DataErrReader(strings.NewReader(in)),
		} {
			var names []string
			s := NewJSONStream(r)
			var err error
			for {
				var e entry
				if err = s.Next(&e); err != nil {
					break
				}
				names = append(names, e.Name)
			}
			if got := strings.Join(names, "|"); got != "Grüße|水|👋" || !errors.Is(err, io.EOF) {
				t.Errorf("%q is read as %s, %v", in, got, err)
			}
		}
	}
}
