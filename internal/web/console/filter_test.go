package console

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestFilter(t *testing.T) {
	r := &record.Record{Key: []byte("A-58213"), Value: []byte(`{"total":5200,"card":{"brand":"visa"},"items":[{"sku":"LAMP 7"}],"id":9007199254740993,"gone":null}`)}
	r.Headers.Add("x-app", []byte("checkout-web"))
	for text, want := range map[string]bool{
		"":                            true,
		"VISA":                        true,
		"visa mastercard":             false,
		`"LAMP 7"`:                    true,
		`"lamp  7"`:                   false,
		"x-app":                       true,
		"key:58213":                   true,
		"key:visa":                    false,
		"header.x-app:web":            true,
		"header.X-App:":               true,
		"header.x-app:mobile":         false,
		"$.total>5000":                true,
		"$.total>=5200 $.total<=5200": true,
		"$.total<900":                 false,
		"$.card.brand=visa":           true,
		"$.card.brand!=visa":          false,
		"$.card~VISA":                 true,
		"$.items[0].sku~lamp":         true,
		"$.items[1].sku":              false,
		"$.items.0":                   true,
		"$.id=9007199254740993":       true,
		"$.id=9007199254740992":       false,
		"$.gone=null":                 true,
		"$.total.more":                false,
		`"open`:                       false,
	} {
		f, err := parseFilter(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if got := f(r); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
	if _, err := parseFilter("$.a!5"); err == nil {
		t.Error("a comparison that there is not")
	}
}

func TestPretty(t *testing.T) {
	var out strings.Builder
	for _, token := range pretty([]byte(`{"a": [1, {"b\"]":null}], "empty":{}, "none" :[] ,"n":9007199254740993}`)) {
		out.WriteString(token.Text)
	}
	if want := "{\n  \"a\": [\n    1,\n    {\n      \"b\\\"]\": null\n    }\n  ],\n  \"empty\": {},\n  \"none\": [],\n  \"n\": 9007199254740993\n}"; out.String() != want {
		t.Errorf("%s", out.String())
	}
	if got := pretty([]byte("[]")); len(got) != 1 || got[0].Text != "[]" {
		t.Errorf("%v", got)
	}
}

func TestChanges(t *testing.T) {
	doc := []byte(`{ "id":9007199254740993, "a":[ 0, {"b":"x"} ], "\u0063":true, "a b":1.50 }`)
	for _, c := range []struct{ changes, want string }{
		{`[{"path":["a","1","b"],"to":"\"y\""}]`, `{ "id":9007199254740993, "a":[ 0, {"b":"y"} ], "\u0063":true, "a b":1.50 }`},
		{`[{"path":["c"],"to":"false"},{"path":["a","0"],"to":"7"}]`, `{ "id":9007199254740993, "a":[ 7, {"b":"x"} ], "\u0063":false, "a b":1.50 }`},
		{`[{"path":["nope"],"to":"1"}]`, ""},
		{`[{"path":["a"],"to":"1"}]`, ""},
		{`[{"path":["c"],"to":"tru"}]`, ""},
	} {
		changes, err := parseChanges(c.changes)
		var got []byte
		if err == nil {
			got, err = apply(doc, changes)
		}
		if string(got) != c.want && c.want != "" || (err == nil) != (c.want != "") {
			t.Errorf("%s: %s, %v", c.changes, got, err)
		}
	}
	if _, err := apply([]byte("no JSON"), []change{{Path: []string{"a"}, To: "1"}}); err == nil {
		t.Error("text was changed")
	}
}

// TestTrace: a trace stays bounded in length and preserves the mean of its samples.
func TestTrace(t *testing.T) {
	var x trace
	for i := range 5000 {
		x.add(float32(i), 7)
	}
	if len(x.points) > tracePoints || len(x.points) < tracePoints/3 || x.every().Minutes() != 3 {
		t.Fatalf("%d points, one every %v", len(x.points), x.every())
	}
	values := x.values(0)
	for i, v := range values {
		if i > 0 && v <= values[i-1] {
			t.Errorf("%v does not grow", values)
			break
		}
	}
	if x.last(1) != 7 || x.last(0) < 4950 {
		t.Errorf("the last point is %v, %v", x.last(0), x.last(1))
	}
	if x = (trace{slow: true}); x.every() != slowTick {
		t.Errorf("slow: one every %v", x.every())
	}
	if c := x.chart("s", "a"); c != nil {
		t.Errorf("a graph of nothing: %+v", c)
	}
}

func TestWords(t *testing.T) {
	for got, want := range map[string]string{
		count(1234567): "1,234,567", count(-999): "-999", count(1, "reply"): "1 reply", count(2, "property"): "2 properties", count(1000, "message"): "1,000 messages",
		size(1): "1 byte", size(999): "999 bytes", size(1500): "1.5 KB", size(int64(41e9)): "41 GB",
		rate(0.044): "0.04", rate(3.04): "3", rate(1234.4): "1,234", rate(0): "0",
		list([]string{"a", "b", "c"}): "a, b and c", quoted("it's"): `'it'\''s'`, quoted("a.b/c"): "a.b/c",
		local("queue?name=a/b"): "queue?name=a/b", local("https://else.example"): "./", local("//else.example/x"): "./", local(""): "./",
		address("/", "queue", "name", "a&b", "x", ""): "queue?name=a%26b", address("blue", ""): "./?vhost=blue",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
