package filterpolicy

import (
	"errors"
	"strconv"
	"strings"
	"testing"
)

func join(n int, item func(int) string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = item(i)
	}
	return strings.Join(items, ",")
}

// expand repeats the part of a template between « and » n times, with # as a number from first on.
func expand(template string, first, n int) string {
	head, rest, _ := strings.Cut(template, "«")
	item, tail, _ := strings.Cut(rest, "»")
	return head + join(n, func(i int) string { return strings.ReplaceAll(item, "#", strconv.Itoa(first+i)) }) + tail
}

// costCase is 200 distinct policies, none of which matches a message of about 250 KB whose only key is a.
type costCase struct {
	policy string
	values int
	a      string
	items  int
}

var indexedCases = map[string]costCase{
	"equal items":     {`{"a":[«{"suffix":"x#"}»]}`, 150, `[«"y"»]`, 60_000},
	"suffix":          {`{"a":[«{"suffix":"x#"}»]}`, 150, `[«"y#"»]`, 28_000},
	"prefix":          {`{"a":[«{"prefix":"y#x"}»]}`, 150, `[«"y#"»]`, 28_000},
	"ignore case":     {`{"a":[«{"equals-ignore-case":"Y#x"}»]}`, 150, `[«"y#"»]`, 28_000},
	"wildcard":        {`{"a":[«{"wildcard":"y*1*x#"}»]}`, 150, `[«"y#"»]`, 28_000},
	"numeric":         {`{"a":[«{"numeric":[">",#.1,"<",#.9]}»]}`, 150, `[«#»]`, 40_000},
	"cidr":            {`{"a":[«{"cidr":"1::/64"}»]}`, 150, `[«"::#","2::#"»]`, 10_000},
	"but values":      {`{"a":[«{"anything-but":["y",1,#]}»]}`, 150, `[«"y",1»]`, 40_000},
	"but prefixes":    {`{"a":[«{"anything-but":{"prefix":["y","#"]}}»]}`, 75, `[«"y#"»]`, 28_000},
	"but wildcard":    {`{"a":[«{"anything-but":{"wildcard":["*y","#*"]}}»]}`, 75, `[«"#y"»]`, 28_000},
	"or":              {`{"$or":[«{"a":["x#"]}»]}`, 150, `[«"y#"»]`, 28_000},
	"long string":     {`{"$or":[«{"a":["#",{"cidr":"::/0"},{"suffix":"x"}]}»]}`, 50, `"«#»"`, 40_000},
	"wide object":     {`{"$or":[«{"a.b.c":[#]}»]}`, 150, `{«"b.#":1»}`, 20_000},
	"objects":         {`{"a.b":[«{"suffix":"x#"}»]}`, 150, `[«{"b":"y#"}»]`, 17_000},
	"nested objects":  {`{"$or":[«{"a.b.c":[#.5]}»]}`, 150, `[«{"b":[{"c":#},{"c":1}]}»]`, 9_000},
	"one rare key":    {`{"a.b":[1],"a.c":[0],"$or":[«{"a.d":[#]}»]}`, 150, `[«{"b":1,"d":#},{"c":0}»]`, 10_000},
	"key never lacks": {`{"$or":[«{"a.b":[{"exists":false},"#"]}»]}`, 75, `[«{"b":#}»]`, 20_000},
	"unknown keys":    {`{"$or":[«{"a.b#":[1]}»]}`, 5, `[«{}»]`, 80_000},
}

var refusedCases = map[string]costCase{
	"inner text":    {`{"a":[«{"wildcard":"*x#*"}»]}`, 150, `[«"y#"»]`, 28_000},
	"long text":     {`{"a":[«{"wildcard":"*1,#x*"}»]}`, 150, `"«1»"`, 125_000},
	"disjoint keys": {`{"a.b":[1],"$or":[«{"a.c":[{"numeric":["<=",#]}]}»]}`, 150, `[«{"b":1},{"c":0}»]`, 15_000},
}

// prepare returns a function that matches all policies against a new message.
func (c costCase) prepare(tb testing.TB, scope Scope) func() (budget, error) {
	tb.Helper()
	var policies []*Policy
	for i := range 200 {
		policies = append(policies, mustCompile(tb, expand(c.policy, i*c.values, c.values), scope))
	}
	a := expand(c.a, 0, c.items)
	return func() (budget, error) {
		m := &Message{Attributes: []Attribute{{"a", "String.Array", a}}}
		if scope == Body {
			m = &Message{Body: []byte(`{"a":` + a + `}`)}
		}
		for i, p := range policies {
			matched, err := p.Matches(m)
			if err != nil {
				return m.budget, err
			}
			if matched {
				tb.Fatalf("policy %d of %s matches", i, c.policy)
			}
		}
		return m.budget, nil
	}
}

// Trying each test on each value would take up to 1.8 billion steps.
func TestCostIsNotAProduct(t *testing.T) {
	for name, c := range indexedCases {
		scopes := []Scope{Body}
		if !strings.Contains(c.a, "{") {
			scopes = append(scopes, Attributes)
		}
		for _, scope := range scopes {
			if b, err := c.prepare(t, scope)(); err != nil || b.spent > maxSteps/2 {
				t.Errorf("%s, scope %d: %d steps, %v", name, scope, b.spent, err)
			}
		}
	}
}

func TestWorkStopsAtTheLimit(t *testing.T) {
	for name, c := range refusedCases {
		if b, err := c.prepare(t, Body)(); !errors.Is(err, ErrTooCostly) || b.spent > b.limit*5/4 {
			t.Errorf("%s: %d of %d steps, %v", name, b.spent, b.limit, err)
		}
	}
}

func BenchmarkPolicies(b *testing.B) {
	small := map[string]costCase{"small": {`{"a":[«"x#"»]}`, 3, `«"y"»`, 1}}
	for _, cases := range []map[string]costCase{small, indexedCases, refusedCases} {
		for name, c := range cases {
			b.Run(name, func(b *testing.B) {
				match := c.prepare(b, Body)
				for b.Loop() {
					used, _ := match()
					b.ReportMetric(float64(used.spent), "steps")
				}
			})
		}
	}
}
