package filterpolicy

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// bodyCases has the bodies that each policy accepts and rejects.
var bodyCases = []struct {
	policy  string
	yes, no []string
}{
	{`{}`, []string{`{}`, `text`}, nil},
	{
		`{"a":["x","y"],"b":[1]}`,
		[]string{`{"a":"x","b":1}`, ` { "b" : 1.0e0 , "\u0061" : [ "z" , [ "\u0079" ] ] } `},
		[]string{`{"a":"x"}`, `{"a":"X","b":1}`, `{"a":"x","b":"1"}`, `{"a":"x","b":1} {}`, `[{"a":"x","b":1}]`, `x`, ``},
	},
	{`{"a":[true,null,""]}`, []string{`{"a":true}`, `{"a":null}`, `{"a":""}`}, []string{`{"a":"true"}`, `{"a":false}`, `{"a":"null"}`, `{}`, `{"a":{}}`}},
	{`{"a":[100.123456789,0]}`, []string{`{"a":100.1234567}`, `{"a":-0}`}, []string{`{"a":100.1234}`, `{"a":1e999}`}},
	{`{"a":[{"prefix":"1"},{"suffix":".png"}]}`, []string{`{"a":"12"}`, `{"a":"x.png"}`}, []string{`{"a":12}`, `{"a":"x.png1"}`}},
	{`{"a":[{"equals-ignore-case":"Über"}]}`, []string{`{"a":"üBER"}`}, []string{`{"a":"uber"}`}},
	{`{"a":[{"anything-but":"x"}]}`, []string{`{"a":"y"}`, `{"a":1}`, `{"a":["x","y"]}`}, []string{`{"a":"x"}`, `{"a":["x"]}`, `{"a":[]}`, `{}`}},
	{`{"a":[{"anything-but":[1,2]},{"exists":false}]}`, []string{`{"a":3}`, `{"a":"1"}`, `{}`}, []string{`{"a":2.0}`}},
	{`{"a":[{"anything-but":{"prefix":["x","y"]}}]}`, []string{`{"a":"zx"}`}, []string{`{"a":"xz"}`, `{"a":"y"}`}},
	{`{"a":[{"anything-but":{"suffix":"x"}}]}`, []string{`{"a":"xz"}`}, []string{`{"a":"zx"}`}},
	{`{"a":[{"anything-but":{"wildcard":"*x*"}}]}`, []string{`{"a":"abc"}`}, []string{`{"a":"axc"}`}},
	{`{"a":[{"numeric":[">",0,"<=",5]}]}`, []string{`{"a":0.00001}`, `{"a":5}`}, []string{`{"a":0}`, `{"a":5.00001}`, `{"a":"3"}`}},
	{
		`{"a":[{"numeric":["<",-1]},{"numeric":["=",3.015e2]},{"numeric":[">=",1e9]}]}`,
		[]string{`{"a":-1.1}`, `{"a":301.5}`, `{"a":1e9}`, `{"a":1e999}`},
		[]string{`{"a":-1}`, `{"a":301}`, `{"a":null}`},
	},
	{`{"a":[{"exists":true}]}`, []string{`{"a":""}`, `{"a":[false]}`}, []string{`{"a":null}`, `{"a":[]}`, `{"a":{"b":1}}`, `{}`}},
	{`{"a":[{"exists":false}]}`, []string{`{"a":null}`, `{"a":[]}`, `{"a":{"b":1}}`, `{}`}, []string{`{"a":""}`, `{"a":[null,false]}`}},
	{`{"a":{"b":[{"exists":false}]}}`, []string{`{}`, `{"a":1}`, `{"a":[]}`, `{"a":{"c":1}}`}, []string{`{"a":{"b":1}}`, `{"a":[{"b":1}]}`, `text`}},
	{
		`{"a":[{"cidr":"10.0.0.0/24"},{"cidr":"2001:db8::/64"}]}`,
		[]string{`{"a":"10.0.0.255"}`, `{"a":"2001:0db8::1"}`},
		[]string{`{"a":"10.0.1.0"}`, `{"a":"10.0.0.256"}`, `{"a":10}`},
	},
	{
		`{"a":[{"wildcard":"ab*b*ba"},{"wildcard":"\\*\\\\"}]}`,
		[]string{`{"a":"abbba"}`, `{"a":"ab-b-ba"}`, `{"a":"*\\"}`},
		[]string{`{"a":"abba"}`, `{"a":"abbbax"}`, `{"a":"x\\"}`, `{"a":"*\\x"}`},
	},
	{
		`{"a":{"b":[1]},"a.c":[2]}`,
		[]string{`{"a":{"b":1,"c":2}}`, `{"a.b":1,"a.c":2}`, `{"a":{"c":2},"a.b":1}`, `{"a":[[{"b":0},{"b":1,"c":2}]]}`},
		[]string{`{"a":[{"b":1},{"c":2}]}`, `{"b":1,"c":2}`, `{"ax":{"b":1,"c":2}}`},
	},
	{
		`{"$or":[{"a":[1]},{"b":[1]}],"d":{"s":[1],"$or":[{"x":[1]},{"y":[1]}]}}`,
		[]string{`{"a":1,"d":{"s":1,"y":1}}`, `{"b":1,"d":{"s":1,"x":1}}`},
		[]string{`{"d":{"s":1,"x":1}}`, `{"a":1,"d":{"s":1}}`, `{"a":1,"x":1,"d":{"s":1}}`},
	},
	{`{"a":[1,2],"$or":[{"a":[2,3]},{"b":[1]}]}`, []string{`{"a":2}`, `{"a":1,"b":1}`}, []string{`{"a":1}`, `{"a":3}`}},
	{`{"$or":[{"prefix":"a"},{"prefix":"b"}]}`, []string{`{"$or":"ax"}`}, []string{`{"prefix":"a"}`}},
}

func mustCompile(tb testing.TB, policy string, scope Scope) *Policy {
	tb.Helper()
	p, err := Compile([]byte(policy), scope)
	if err != nil {
		tb.Fatalf("%s: %v", policy, err)
	}
	return p
}

func matches(t *testing.T, p *Policy, m *Message) bool {
	matched, err := p.Matches(m)
	if err != nil {
		t.Fatal(err)
	}
	return matched
}

func TestBodies(t *testing.T) {
	for _, c := range bodyCases {
		p := mustCompile(t, c.policy, Body)
		for i, body := range slices.Concat(c.yes, c.no) {
			if got := matches(t, p, &Message{Body: []byte(body)}); got != (i < len(c.yes)) {
				t.Errorf("%s on %s: %v", c.policy, body, got)
			}
		}
	}
}

func TestAttributes(t *testing.T) {
	m := &Message{Body: []byte(`{"body":1}`), Attributes: []Attribute{
		{"s", "String", "100"},
		{"n", "Number.price", "+1e2"},
		{"list", "String.Array", `["x", 5, true, null]`},
		{"one", "String.Array", "7"},
		{"broken", "String.Array", "x"},
		{"bin", "Binary", "x"},
		{"a.b", "String.custom", "x"},
		{"nan", "Number", "NaN"},
	}}
	for policy, want := range map[string]bool{
		`{"s":["100"]}`: true, `{"s":[100]}`: false, `{"n":[100]}`: true, `{"n":["100"]}`: false,
		`{"list":["x"]}`: true, `{"list":[{"numeric":[">",4]}]}`: true, `{"list":[null]}`: true, `{"list":[false]}`: false,
		`{"one":[7]}`: true, `{"broken":["x"]}`: false, `{"bin":["x"]}`: false, `{"bin":[{"exists":true}]}`: false,
		`{"a.b":["x"]}`: true, `{"body":[1]}`: false, `{"body":[{"exists":false}]}`: true, `{"nan":[{"anything-but":1}]}`: false,
	} {
		if got := matches(t, mustCompile(t, policy, Attributes), m); got != want {
			t.Errorf("%s: %v", policy, got)
		}
	}
	if !matches(t, mustCompile(t, `{"body":[1]}`, Body), m) {
		t.Error("the parsed attributes were taken for the body")
	}
	if matches(t, mustCompile(t, `{"a":[{"exists":false}]}`, Attributes), &Message{}) {
		t.Error("a message without attributes matches")
	}
}

func TestMessageIsParsedOnce(t *testing.T) {
	p, m := mustCompile(t, `{"a":{"b":[{"prefix":"x"}]}}`, Body), &Message{Body: []byte(`{"a":{"b":["y","xy"]}}`)}
	if n := testing.AllocsPerRun(10, func() { matches(t, p, m) }); n != 0 {
		t.Errorf("%v allocations for a further policy", n)
	}
}

// numbers returns a JSON array of n numbers.
func numbers(n int) string { return "[" + strings.Repeat("1,", n-1) + "1]" }

func TestRefusals(t *testing.T) {
	cases := [][2]string{
		{``, "failed to parse JSON"},
		{`{} x`, "failed to parse JSON"},
		{"{\"a\":[\"\xff\"]}", "not UTF-8"},
		{`[]`, "not an object"},
		{`{"a":"x"}`, `"a" must be an object or an array`},
		{`{"a":[]}`, "Empty arrays"},
		{`{"a":{}}`, "Empty objects"},
		{`{"a":[1],"a":[2]}`, "twice"},
		{`{"$or":[{"a":[1]}]}`, "Unrecognized match type a"},
		{`{"a":[1],"b":[1],"c":[1],"d":[1],"$or":[{"e":[1]},{"f":[1]}]}`, "more than 5 keys"},
		{`{"a":` + numbers(151) + `}`, "too complex"},
		{`{"a":{"b":` + numbers(76) + `}}`, "too complex"},
		{`{"a":[1,2],"$or":[{"b":` + numbers(70) + `},{"c":` + numbers(6) + `}]}`, "too complex"},
		{`{"a":[{"anything-but":{"prefix":["a"` + strings.Repeat(`,"a"`, 150) + `]}}]}`, "too complex"},
		{`{"` + strings.Repeat("a.", maxDepth) + `a":[1]}`, "levels deep"},
	}
	for operand, want := range map[string]string{
		`["x"]`:                            "Match value must be",
		`1000000001`:                       "not between",
		`{}`:                               "Only one key",
		`{"prefix":"a","suffix":"b"}`:      "Only one key",
		`{"regex":"a"}`:                    "Unrecognized match type regex",
		`{"exists":null}`:                  "either true or false",
		`{"suffix":1}`:                     "suffix match pattern must be a string",
		`{"cidr":"10.0.0.0"}`:              "Malformed CIDR",
		`{"cidr":1}`:                       "must be a string",
		`{"wildcard":"a**"}`:               "Consecutive",
		`{"wildcard":"a\\b"}`:              "Invalid escape",
		`{"wildcard":"*a*b*c*"}`:           "Wildcard complexity",
		`{"anything-but":true}`:            "Value of anything-but",
		`{"anything-but":[]}`:              "Empty arrays",
		`{"anything-but":[null]}`:          "Inside anything but",
		`{"anything-but":{"exists":true}}`: "Unsupported anything-but pattern: exists",
		`{"anything-but":{"prefix":1}}`:    "must be a string",
		`{"numeric":1}`:                    "must be an array",
		`{"numeric":[]}`:                   "Invalid member in numeric match: ]",
		`{"numeric":[50]}`:                 "Invalid member in numeric match: 50",
		`{"numeric":["0"]}`:                "Unrecognized numeric range operator: 0",
		`{"numeric":["<"]}`:                "Value of < must be numeric",
		`{"numeric":["=","1"]}`:            "Value of equals",
		`{"numeric":["<",2,">",1]}`:        "Too many elements",
		`{"numeric":[">",1,2]}`:            "Bad value",
		`{"numeric":[">",1,">",2]}`:        "Bad numeric range operator: >",
		`{"numeric":[">",2,"<",1]}`:        "Bottom must be less",
		`{"numeric":[">",1,"<="]}`:         "Value of <= must",
		`{"numeric":[">",1,"<",2,"<"]}`:    "Too many terms",
		`{"numeric":[">",1e99]}`:           "not between",
	} {
		cases = append(cases, [2]string{`{"a":[` + operand + `]}`, want})
	}
	for _, c := range cases {
		if _, err := Compile([]byte(c[0]), Body); !strings.HasPrefix(fmt.Sprint(err), "FilterPolicy: ") || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.80s: got %v, want %s", c[0], err, c[1])
		}
	}
	if _, err := Compile([]byte(`{"a":{"b":[1]}}`), Attributes); !strings.Contains(fmt.Sprint(err), "does not support nested") {
		t.Errorf("a nested policy for attributes: %v", err)
	}
	mustCompile(t, `{"a":[1,2],"$or":[{"b":`+numbers(70)+`},{"c":`+numbers(5)+`}]}`, Attributes)
	mustCompile(t, `{"a":[{"anything-but":`+numbers(1000)+`}]}`, Attributes)
}

// FuzzPolicy checks that only JSON compiles, and that matching leaves the parsed message as it was.
func FuzzPolicy(f *testing.F) {
	for _, c := range bodyCases {
		f.Add([]byte(c.policy), []byte(c.yes[len(c.yes)-1]))
	}
	f.Fuzz(func(t *testing.T, policy, body []byte) {
		for _, scope := range []Scope{Attributes, Body} {
			p, err := Compile(policy, scope)
			if err != nil {
				continue
			}
			if !json.Valid(policy) {
				t.Fatal("a policy that is not JSON compiles")
			}
			m := &Message{Body: body, Attributes: []Attribute{{"a", "String.Array", string(body)}, {"b", "Number", string(body)}}}
			if first := matches(t, p, m); first != matches(t, p, m) {
				t.Fatal("the second result differs")
			}
		}
	})
}
