package aws

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

type embedded struct {
	URL string `aws:"QueueUrl"`
}

type pair struct {
	Name  string `aws:"Name"`
	Value string `aws:"Value"`
}

type typed struct {
	Name  string `aws:"Name"`
	Value value  `aws:"Value"`
}

type value struct {
	Text Text   `aws:"StringValue"`
	Blob []byte `aws:"BinaryValue"`
}

type entry struct {
	ID    string  `aws:"Id"`
	Delay *int64  `aws:"DelaySeconds"`
	Attrs []typed `aws:"MessageAttributes,MessageAttribute,map"`
}

type everything struct {
	embedded
	Text    Text     `aws:"Body"`
	Number  int64    `aws:"Number"`
	Maybe   *int64   `aws:"Maybe"`
	Flag    bool     `aws:"Flag"`
	Unset   *bool    `aws:"Unset"`
	Names   []string `aws:"AttributeNames,AttributeName"`
	Map     []pair   `aws:"Attributes,Attribute,map"`
	Entries []entry  `aws:"Entries,BatchEntry,always"`
}

// decodedEverything is the decoded form of the test request in both encodings.
var decodedEverything = everything{
	embedded: embedded{"http://x/1/q"}, Text: Text("a\"b\\ü😀\n+&="), Number: -7, Maybe: new(int64), Flag: true,
	Names: []string{"All", "x y"}, Map: []pair{{"A", "1"}, {"B", ""}},
	Entries: []entry{
		{ID: "one", Delay: new(int64(3)), Attrs: []typed{{"n", value{Text: Text("v")}}, {"b", value{Blob: []byte{0, 255}}}}},
		{ID: "two"},
	},
}

func TestReadJSON(t *testing.T) {
	in := ` {"QueueUrl":"http:\/\/x\/1\/q", "Body":"a\"b\\\u00fc\ud83d\ude00\n+&=","Number":-7.0,"Maybe":0,"Flag":true,"Unset":null,
		"AttributeNames":["All","x y"],"Attributes":{"A":"0","B":"","A":"1"},"unknown":[{"a":[1,true,null,"]"]}],
		"Entries":[{"Id":"one","DelaySeconds":3,"MessageAttributes":{"n":{"StringValue":"v"},"b":{"BinaryValue":"AP8="}}},{"Id":"two"}]} `
	var got everything
	if err := ShapeOf[everything]().readJSON([]byte(in), reflect.ValueOf(&got).Elem()); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, decodedEverything) {
		t.Errorf("got  %+v\nwant %+v", got, decodedEverything)
	}
}

func TestReadQuery(t *testing.T) {
	in := "Action=X&QueueUrl=http%3A%2F%2Fx%2F1%2Fq&Body=a%22b%5C%C3%BC%F0%9F%98%80%0A%2B%26%3D&Number=-7&Maybe=0&Flag=true&AttributeName.2=x+y" +
		"&AttributeName.1=All&Attribute.1.Name=A&Attribute.1.Value=1&Attribute.2.Name=B&Attribute.2.Value=&Unknown.1.X=3&" +
		"&BatchEntry.1.Id=one&BatchEntry.1.DelaySeconds=3&BatchEntry.1.MessageAttribute.1.Name=n&BatchEntry.1.MessageAttribute.1.Value.StringValue=v" +
		"&BatchEntry.1.MessageAttribute.2.Name=b&BatchEntry.1.MessageAttribute.2.Value.BinaryValue=AP8%3D&BatchEntry.2.Id=two"
	all, err := parseForm(nil, []byte(in))
	if err != nil {
		t.Fatal(err)
	}
	var got everything
	if err := ShapeOf[everything]().readQuery(all, reflect.ValueOf(&got).Elem()); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, decodedEverything) {
		t.Errorf("got  %+v\nwant %+v", got, decodedEverything)
	}
	if valueIn(all, "Action") != "X" || valueIn(all, "nothing") != "" {
		t.Error("the parameters are not found")
	}
}

func TestWrite(t *testing.T) {
	shape, v := ShapeOf[everything](), reflect.ValueOf(&decodedEverything).Elem()
	wantJSON := `{"QueueUrl":"http://x/1/q","Body":"a\"b\\ü😀\n+&=","Number":-7,"Maybe":0,"Flag":true,"AttributeNames":["All","x y"],` +
		`"Attributes":{"A":"1","B":""},"Entries":[{"Id":"one","DelaySeconds":3,"MessageAttributes":{"n":{"StringValue":"v"},"b":{"BinaryValue":"AP8="}}},{"Id":"two"}]}`
	if got := string(shape.appendJSON(nil, v)); got != wantJSON {
		t.Errorf("got  %s\nwant %s", got, wantJSON)
	}
	wantXML := "<QueueUrl>http://x/1/q</QueueUrl><Body>a&quot;b\\ü😀\n+&amp;=</Body><Number>-7</Number><Maybe>0</Maybe><Flag>true</Flag>" +
		"<AttributeName>All</AttributeName><AttributeName>x y</AttributeName><Attribute><Name>A</Name><Value>1</Value></Attribute><Attribute><Name>B</Name><Value></Value></Attribute>" +
		"<BatchEntry><Id>one</Id><DelaySeconds>3</DelaySeconds><MessageAttribute><Name>n</Name><Value><StringValue>v</StringValue></Value></MessageAttribute>" +
		"<MessageAttribute><Name>b</Name><Value><BinaryValue>AP8=</BinaryValue></Value></MessageAttribute></BatchEntry><BatchEntry><Id>two</Id></BatchEntry>"
	if got := string(shape.appendXML(nil, v)); got != wantXML {
		t.Errorf("got  %s\nwant %s", got, wantXML)
	}
	empty := string(shape.appendJSON(nil, reflect.ValueOf(everything{Text: Text{}})))
	if want := `{"Body":"","Number":0,"Flag":false,"Entries":[]}`; empty != want {
		t.Errorf("got %s, want %s", empty, want)
	}
	odd := string(appendQuoted(nil, "\x01\xff\r\t\u2028"))
	if want := `"\u0001` + "\ufffd" + `\r\t` + "\u2028" + `"`; odd != want {
		t.Errorf("got %s, want %s", odd, want)
	}
}

func TestWhatCannotBeRead(t *testing.T) {
	deep := strings.Repeat("[", maxDepth+2) + strings.Repeat("]", maxDepth+2)
	for name, in := range map[string]string{
		"no object":             `[]`,
		"no end":                `{"Number":1`,
		"no value":              `{"Number":}`,
		"two objects":           `{}{}`,
		"a comma too many":      `{"Number":1,}`,
		"a string for a number": `{"Number":"1"}`,
		"a number for a string": `{"Body":1}`,
		"no whole number":       `{"Number":1.5}`,
		"a large number":        `{"Number":1e30}`,
		"no boolean":            `{"Flag":truth}`,
		"an unknown escape":     `{"Body":"\x"}`,
		"half an escape":        `{"Body":"\u12"}`,
		"a control character":   "{\"Body\":\"\n\"}",
		"no UTF-8":              "{\"Body\":\"\xff\"}",
		"no base64":             `{"Entries":[{"MessageAttributes":{"b":{"BinaryValue":"!"}}}]}`,
		"many items":            `{"AttributeNames":["a"` + strings.Repeat(`,"a"`, maxItems) + `]}`,
		"many entries":          `{"Attributes":{"a":""` + strings.Repeat(`,"a":""`, maxEntries) + `}}`,
		"much nesting":          `{"unknown":` + deep + `}`,
	} {
		err := ShapeOf[everything]().readJSON([]byte(in), reflect.ValueOf(new(everything)).Elem())
		if !errors.Is(err, ErrSerialization) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, in := range map[string]string{
		"a string for a number": "Number=x",
		"no base64":             "BatchEntry.1.MessageAttribute.1.Value.BinaryValue=!",
		"item 0":                "AttributeName.0=a",
		"a far item":            "AttributeName.66=a",
		"half an escape":        "Body=%2",
		"no UTF-8":              "Body=%ff",
		"many parameters":       strings.Repeat("a&", maxParameters+1),
	} {
		all, err := parseForm(nil, []byte(in))
		if err == nil {
			err = ShapeOf[everything]().readQuery(all, reflect.ValueOf(new(everything)).Elem())
		}
		if !errors.Is(err, ErrSerialization) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzJSON checks that the decoder agrees with encoding/json, and that it can decode the
// encoder's output.
func FuzzJSON(f *testing.F) {
	f.Add([]byte(`{"QueueUrl":"\ud83d\ude00\u0000","Body":"\\\"x","Number":1e2,"Attributes":{"a":"b"}}`))
	f.Add([]byte(`{"Entries":[{"Id":"a","MessageAttributes":{"n":{"BinaryValue":"AA=="}}}],"x":[[{}]]}`))
	f.Add([]byte(`{"Body":"\ud800\u0041"}`))
	shape := ShapeOf[everything]()
	f.Fuzz(func(t *testing.T, b []byte) {
		var theirs struct {
			Body     string
			QueueURL string `json:"QueueUrl"`
		}
		known := json.Valid(b) && json.Unmarshal(b, &theirs) == nil
		var got everything
		if shape.readJSON(append([]byte(nil), b...), reflect.ValueOf(&got).Elem()) != nil {
			return
		}
		if !utf8.Valid(got.Text) {
			t.Errorf("the body %q is not in UTF-8", got.Text)
		}
		out := shape.appendJSON(nil, reflect.ValueOf(&got).Elem())
		var again everything
		err := shape.readJSON(out, reflect.ValueOf(&again).Elem())
		if err != nil || string(again.Text) != string(got.Text) || again.URL != got.URL {
			t.Errorf("%q becomes %q, %v", got.Text, again.Text, err)
		}
		// encoding/json matches names case-insensitively, and the last one wins.
		if known && strings.Count(strings.ToLower(string(b)), `body"`) == 1 &&
			!strings.Contains(string(b), `\u`) && got.Text != nil && string(got.Text) != theirs.Body {
			t.Errorf("the body is %q, and %q for encoding/json", got.Text, theirs.Body)
		}
	})
}

// Any form is either parsed or refused.
func FuzzQuery(f *testing.F) {
	f.Add([]byte("Action=X&Body=a%20b+c&Attribute.1.Name=A&BatchEntry.3.MessageAttribute.2.Value.BinaryValue=AP8%3D"))
	f.Add([]byte("AttributeName.999=1&AttributeName=2&..=3&BatchEntry..=1"))
	shape := ShapeOf[everything]()
	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := parseForm(nil, b)
		if err != nil {
			return
		}
		var got everything
		if shape.readQuery(all, reflect.ValueOf(&got).Elem()) == nil && len(got.Entries) > maxItems {
			t.Error("there are more items than may be")
		}
	})
}
