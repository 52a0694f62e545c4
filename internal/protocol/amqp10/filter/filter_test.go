package filter

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

var str, sym = wire.String, wire.Symbol

func described(d wire.Descriptor, v wire.Value) wire.Value {
	return wire.Describe(wire.Ulong(uint64(d)), v)
}
func sql(text string) wire.Value { return wire.Describe(sym("amqp:sql-filter"), str(text)) }
func onProperties(v ...wire.Value) wire.Value {
	return described(wire.DescPropertiesFilter, wire.Map(v...))
}

func onApplication(v ...wire.Value) wire.Value {
	return described(wire.DescApplicationPropertiesFilter, wire.Map(v...))
}

// head is the tests' message, up to the bytes of its body.
var head = slices.Concat(
	described(wire.DescHeader, wire.List(wire.Bool(true), wire.ValueOf(wire.AppendUbyte(nil, 9)))).Append(nil),
	described(wire.DescProperties, wire.List([]wire.Value{
		wire.Ulong(math.MaxUint64), convert.Subject: str("order.paid"), convert.CreationTime: wire.ValueOf(wire.AppendTimestamp(nil, 1500)),
	}...)).Append(nil),
	described(wire.DescApplicationProperties, wire.Map(
		str("n"), wire.Uint(7), str("f"), wire.ValueOf(wire.AppendDouble(nil, -2.5)), str("yes"), wire.Bool(true), str("town"), sym("Köln"),
		str("odd [name]"), str("&it's"), str("void"), wire.Value{}, str("many"), str(strings.Repeat("a", 500)),
	)).Append(nil),
	wire.AppendBinaryHead(wire.AppendDescriptor(nil, wire.DescData), 100),
)

func outcome(filters ...wire.Value) string {
	var s Set
	for _, f := range filters {
		if known, err := s.Add(f); !known {
			return "other"
		} else if err != nil {
			return "invalid"
		}
	}
	if s.Match(head) {
		return "true"
	}
	return "false"
}

var expressions = map[string][]string{
	"true": {
		"yes", "yes = TRUE", "n = 7.0", "a.n >= 7", "n != 'a'", "f < -2", "-3 < -2", "-0 = 0", "n = 0.7E+1", "town > 'K'", "'AB' = 0x4142",
		"1 + 2 * 3 = n", "2 - n - 1 = -6", "n / 2 = 3.5", "-n % 4 = -3", "-2 * -3 = 6", "f + 1 = -1.5",
		"p.message_id - 1 = 18446744073709551614", "p.message_id * 2 > p.message_id", "p.message_id + 5 > 5",
		"h.priority = 9", "properties.creation_time = 1500", "UTC() > p.creation_time", `[odd [[name]]] = '&it''s'`, `"""" = '"'`,
		"void IS NULL", "p.to IS NULL", "n IS NOT NULL", "none OR yes", "yes OR yes AND FALSE",
		"NOT n = 8", "n IN ('a', 3 + 4)", "n NOT IN (1, none)",
		"town LIKE 'K_ln'", "town LIKE '_ö%'", "town LIKE '%ö%'", "'5%*' LIKE '_!%*' ESCAPE '!'", "town NOT LIKE 'K'",
	},
	"false": {
		"n > 7", "n < 'a'", "yes > FALSE", "yes = 1", "none AND FALSE", "NOT yes AND FALSE", "p.message_id = 18446744073709551614",
		"town LIKE 'K__ln'", "town LIKE '_ä%'", "town LIKE 'K*'", "many LIKE '" + strings.Repeat("%a", 200) + "%b%'",
	},
	"unknown": {"n", "none = none", "none AND yes", "FALSE OR none", "n / 0 = 1", "n % 0 = 1", "f % 2 = 1", "-town = 1", "none IN (1)", "n LIKE '7'"},
	"invalid": {
		"", "n =", "(yes", "yes)", "1 < 2 < 3", "yes and yes", "left = 1", "n = NULL", "1 IS NULL", "n IN ()", "n NOT",
		"- -1", "'open", "1.0E999", "\xff",
		"h.ttl = 1", "p.other = 1", "m.a = 1", "n LIKE n", "n LIKE '!' ESCAPE '!'", "n LIKE '' ESCAPE ''", "n LIKE '\n'", "[\n]",
		strings.Repeat("NOT ", maxTokens) + "yes", strings.Repeat("a", maxLength+1),
	},
}

func TestSQL(t *testing.T) {
	for want, texts := range expressions {
		for _, text := range texts {
			got := outcome(sql(text))
			if got == "false" && outcome(sql("NOT ("+text+")")) == "false" {
				got = "unknown"
			}
			if got != want {
				t.Errorf("%.60s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestPropertyFilters(t *testing.T) {
	subject := func(s string) wire.Value { return onProperties(sym("subject"), str(s)) }
	for want, cases := range map[string][][]wire.Value{
		"true": {
			{},
			{subject("order.paid")},
			{subject("&p:order")},
			{subject("&s:paid"), onApplication(str("n"), wire.Ulong(7))},
			{onApplication(str("odd [name]"), str("&&it's"), str("town"), str("Köln"), str("n"), wire.Value{})},
		},
		"false": {
			{subject("order")},
			{subject("&p:paid")},
			{subject("&s:order")},
			{onProperties(sym("to"), str("&p:"))},
			{onApplication(str("none"), wire.Value{})},
			{subject("&p:"), onApplication(str("n"), str("7"), str("yes"), wire.Bool(true))},
		},
		"invalid": {
			{onProperties()},
			{subject("&x")},
			{onProperties(sym("subject"), wire.Uint(1))},
			{onProperties(sym("other"), str(""))},
			{onApplication(sym("subject"), str(""))},
			{onApplication(slices.Repeat([]wire.Value{str("a")}, 2*maxFields+2)...)},
			{subject("a"), subject("b")},
			{subject("a"), sql("yes")},
			{sql("yes"), subject("a")},
		},
		"other": {{str("yes")}, {described(wire.DescSelectorFilter, str("yes"))}},
	} {
		for i, filters := range cases {
			if got := outcome(filters...); got != want {
				t.Errorf("case %d of %s: got %s", i, want, got)
			}
		}
	}
}

func TestSetKeepsNoInput(t *testing.T) {
	var s Set
	frame := onApplication(str("town"), str("Köln")).Append(nil)
	s.Add(wire.ValueOf(frame))
	clear(frame)
	if first, second := s.Match(head), s.Match(nil); !first || second {
		t.Errorf("the message matched: %v; then an empty one: %v", first, second)
	}
}

func FuzzSQL(f *testing.F) {
	for _, text := range expressions["true"] {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if outcome(sql(text)) == "true" && outcome(sql("NOT ("+text+")")) == "true" {
			t.Fatal("the expression and its negation both match")
		}
	})
}

func FuzzLike(f *testing.F) {
	f.Add("%ö_[%\\", "aöü[\n\\")
	var many []rune
	for r := range rune(maxAlphabet + 1) {
		many = append(many, 'ä'+r)
	}
	f.Add("_"+string(many), "a"+string(many[:maxAlphabet])+"\x7f")
	f.Fuzz(func(t *testing.T, pattern, s string) {
		l, err := compileLike(pattern, "")
		if err != nil || !utf8.ValidString(pattern) || !utf8.ValidString(s) {
			return
		}
		want := regexp.MustCompile("(?s)^" + strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(pattern)) + "$").MatchString(s)
		if !l.match(value{kind: kindBytes, bytes: []byte(s)}).is(want) {
			t.Fatalf("%q LIKE %q is not %v", s, pattern, want)
		}
	})
}
