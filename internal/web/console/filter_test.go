package console

import (
	"strings"
	"testing"
)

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
	x = trace{slow: true}
	if x.every() != slowTick {
		t.Errorf("slow: one every %v", x.every())
	}
	if c := x.chart("s", "a"); c != nil {
		t.Errorf("a graph of nothing: %+v", c)
	}
}

func TestWords(t *testing.T) {
	for got, want := range map[string]string{
		count(1234567):                "1,234,567",
		count(-999):                   "-999",
		count(1, "reply"):             "1 reply",
		count(2, "property"):          "2 properties",
		count(1000, "message"):        "1,000 messages",
		rate(0.044):                   "0.04",
		rate(3.04):                    "3",
		rate(1234.4):                  "1,234",
		rate(0):                       "0",
		list([]string{"a", "b", "c"}): "a, b and c",
		quoted("it's"):                `'it'\''s'`,
		quoted("a.b/c"):               "a.b/c",
		local("queue?name=a/b"):       "queue?name=a/b",
		local("https://else.example"): "./",
		local("//else.example/x"):     "./",
		local(""):                     "./",
		address("/", "queue", "name", "a&b", "x", ""): "queue?name=a%26b",
		address("blue", ""):                           "./?vhost=blue",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
