package filterpolicy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The indexes must give the answers of an evaluator that tries every test on every value.
func TestAgreesWithNaiveEvaluator(t *testing.T) {
	outcomes := map[bool]int{}
	for seed := range uint64(300) {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		a, b := g.array(2), g.value(2)
		body := fmt.Sprintf(`{"a":%s,"b":%s}`, a, b)
		parsed, err := parse([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		m := &Message{Body: []byte(body), Attributes: []Attribute{{"b", "String.Array", b}, {"a", "String.Array", a}}}
		for range 100 {
			policy := g.policy(2)
			for _, scope := range []Scope{Attributes, Body} {
				p, err := Compile([]byte(policy), scope)
				if err != nil {
					continue
				}
				want := slices.ContainsFunc(p.alternatives, func(k *key) bool { return k.scansObject(parsed.items) })
				outcomes[want]++
				if matches(t, p, m) != want {
					t.Fatalf("seed %d, scope %d: %s on %s: want %v", seed, scope, policy, body, want)
				}
			}
		}
	}
	if min(outcomes[true], outcomes[false]) < 5_000 {
		t.Errorf("the outcomes are one-sided: %v", outcomes)
	}
}

// generator writes JSON from so few names and values that policies often match.
type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }
func (g generator) name() string {
	return g.pick("a", "a", "a", "b", "b", "b", "a.b", "b.a", "a-", "a.")
}

func (g generator) number() string {
	return g.pick("-2", "-0.00001", "-0", "0", "0.00001", "1", "1.0", "7")
}

func (g generator) word() string {
	return g.pick("", "k", "K", `\u212a`, "é") + g.pick("", "", "k", "l", "É", `\u0000`)
}

func (g generator) address() string {
	return g.pick("10.0.0.0", "10.0.0.255", "10.0.1.0", "255.255.255.255", "::1", "::ffff:10.0.0.1", "a00::", "::1%z")
}

func (g generator) scalar() string {
	return g.pick(`"`+g.word()+`"`, `"`+g.word()+`"`, `"`+g.address()+`"`,
		g.number(), g.pick("null", "true", "false", "1e999", "-1e999", "\"k\xff\""))
}

func (g generator) array(depth int) string {
	return "[" + join(g.IntN(12), func(int) string { return g.value(depth) }) + "]"
}

func (g generator) value(depth int) string {
	switch n := g.IntN(5); {
	case depth < 0 || n < 2:
		return g.scalar()
	case n == 2:
		return g.array(depth - 1)
	}
	return "{" + join(g.IntN(5), func(int) string { return `"` + g.name() + `":` + g.value(depth-1) }) + "}"
}

func (g generator) test(int) string {
	operator := g.pick("prefix", "suffix", "equals-ignore-case", "wildcard")
	pattern := func(int) string {
		if operator == "wildcard" {
			return `"` + g.pick("", g.word()) + g.pick("", "*", "*", "*k*") + g.pick("", g.word()) + `"`
		}
		return `"` + g.word() + `"`
	}
	return g.pick(g.scalar(),
		fmt.Sprintf(`{%q:%s}`, operator, pattern(0)),
		fmt.Sprintf(`{"anything-but":{%q:[%s]}}`, operator, join(1+g.IntN(3), pattern)),
		fmt.Sprintf(`{"anything-but":["%s",%s]}`, g.word(), g.number()),
		fmt.Sprintf(`{"numeric":[%q,%s%s]}`, g.pick("<", "<=", "=", ">", ">="), g.number(), g.pick("", "", `,"<",`+g.number())),
		fmt.Sprintf(`{"cidr":"%s/%s"}`, g.address(), g.pick("0", "23", "24", "32", "120")),
		fmt.Sprintf(`{"exists":%s}`, g.pick("true", "false", "false")))
}

func (g generator) policy(depth int) string {
	return "{" + join(1+g.IntN(3)/2, func(int) string {
		switch n := g.IntN(6); {
		case depth == 0 || n < 2:
			return `"` + g.name() + `":[` + join(1+g.IntN(2), g.test) + "]"
		case n == 2:
			return `"$or":[` + g.policy(depth-1) + "," + g.policy(depth-1) + "]"
		}
		return `"` + g.name() + `":` + g.policy(depth-1)
	}) + "}"
}

// scansObject reports whether an object satisfies every key below k.
func (k *key) scansObject(members []value) bool {
	for _, child := range k.children {
		for i := range child.conditions {
			if !child.conditions[i].scans(members, child.name) {
				return false
			}
		}
		if len(child.children) > 0 && !child.scansNested(members) {
			return false
		}
	}
	return true
}

// scansNested reports whether one of the objects that members has under k's name satisfies the
// keys below k. A missing object counts as an empty one.
func (k *key) scansNested(members []value) bool {
	var merged []value
	inArray := false
	for i := range members {
		m := &members[i]
		rest, ok := strings.CutPrefix(m.name, k.name)
		switch {
		case !ok:
		case strings.HasPrefix(rest, "."):
			merged = append(merged, *m)
			merged[len(merged)-1].name = rest[1:]
		case rest != "":
		case m.kind == object && merged == nil:
			// The capacity is cut so that a later append copies the parsed members.
			merged = slices.Clip(m.items)
		case m.kind == object:
			merged = append(merged, m.items...)
		case m.kind == array:
			matched := m.anyItem(func(item *value) bool {
				inArray = inArray || item.kind == object
				return item.kind == object && k.scansObject(item.items)
			})
			if matched {
				return true
			}
		}
	}
	return (len(merged) > 0 || !inArray) && k.scansObject(merged)
}

// scans reports whether the members of the given name satisfy the condition.
func (c *condition) scans(members []value, name string) bool {
	present := false
	for i := range members {
		matched := members[i].name == name && members[i].anyItem(func(item *value) bool {
			present = present || item.isScalar() && item.kind != null
			return item.isScalar() && slices.ContainsFunc(c.tests, func(t test) bool { return t.accepts(item) })
		})
		if matched {
			return true
		}
	}
	return c.absent && !present
}

// anyItem reports whether f accepts v or, if v is an array, one of its items at any depth.
func (v *value) anyItem(f func(*value) bool) bool {
	if v.kind != array {
		return f(v)
	}
	for i := range v.items {
		if v.items[i].anyItem(f) {
			return true
		}
	}
	return false
}
