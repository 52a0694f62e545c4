package pgvalue

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

var defaults = Modes{Time: "adaptive", MoneyDigits: 2, Placeholder: DefaultPlaceholder}

// The JSON is what Debezium 3.7.1 writes. Only the interval, which has months, is reported as inexact.
var samples = []struct {
	column           Type
	text, json, back string
}{
	{Type{Name: "numeric", Modifier: 10<<16 + 2 + modifierHeader}, "-1.28", `"gA=="`, "-1.28"},
	{Type{Name: "numeric", Modifier: -1}, "-0.00120", `{"scale":4,"value":"9A=="}`, "-0.0012"},
	{Type{Name: "money"}, "$1,234.56", `"AeJA"`, "1234.56"},
	{Type{Name: "date"}, "0044-03-15 BC", "-735160", "0044-03-15 BC"},
	{Type{Name: "time", Modifier: -1}, "24:00:00", "86400000000", "24:00:00"},
	{Type{Name: "timetz"}, "00:30:00+02", `"22:30:00Z"`, "22:30:00Z"},
	{Type{Name: "timestamp", Modifier: 3}, "infinity", "9223372036825200000", "infinity"},
	{Type{Name: "timestamptz", Modifier: 3}, "12000-01-01 00:00:00+00", `"+12000-01-01T00:00:00.000Z"`, "12000-01-01T00:00:00.000Z"},
	{Type{Name: "interval"}, "P-1M2DT-1.5S", "-2457001500000", "-2457001500000 microseconds"},
	{Type{Name: "bit", Modifier: 10}, "0000000001", `"AQ=="`, "0000000001"},
	{Type{Name: "bit", Modifier: 1}, "1", "true", "1"},
	{Type{Name: "bytea"}, `\x00fffe3e`, `"AP/+Pg=="`, `\x00fffe3e`},
	{Type{Name: "hstore"}, `"n"=>NULL, "a"=>"1"`, `"{\"a\":\"1\",\"n\":null}"`, `"a"=>"1","n"=>NULL,`},
	{Type{Element: &Type{Name: "text"}}, `{"NULL",NULL,"q\""}`, `["NULL",null,"q\""]`, `{"NULL",NULL,"q\""}`},
}

func TestSamples(t *testing.T) {
	for _, s := range samples {
		m := defaults.Mapping(&s.column)
		v, err := m.Parse([]byte(s.text), new(data.Arena))
		d := data.Datum{Schema: &m.Schema, Value: v}
		json, _ := convert.AppendJSON(nil, d)
		back, _ := AppendText(nil, d, &s.column)
		if (err != nil) != (s.column.Name == "interval") || string(json) != s.json || string(back) != s.back {
			t.Errorf("%s gives %s and %s, %v; want %s and %s", s.text, json, back, err, s.json, s.back)
		}
	}
}

// JSON without schemas has lost the types of the placeholders, which a sink must still know.
func TestPlaceholdersWithoutSchemas(t *testing.T) {
	var known []string
	for _, v := range Placeholders(nil, DefaultPlaceholder) {
		json, _ := convert.AppendJSON(nil, data.Datum{Value: v})
		known = append(known, string(json))
	}
	columns := []Type{{Name: "hstore"}, {Element: &Type{Name: "int4"}}, {Element: &Type{Name: "uuid"}}, {Element: &Type{Name: "bool"}}}
	for _, name := range []string{"text", "bytea", "numeric"} {
		columns = append(columns, Type{Name: name, Modifier: -1}, Type{Element: &Type{Name: name, Modifier: -1}})
	}
	for _, column := range columns {
		m := defaults.Mapping(&column)
		if json, _ := convert.AppendJSON(nil, data.Datum{Schema: &m.Schema, Value: m.Unavailable}); !slices.Contains(known, string(json)) {
			t.Errorf("%s would be written to a table", json)
		}
	}
}

func FuzzParse(f *testing.F) {
	for i, s := range samples {
		f.Add(uint8(i), []byte(s.text))
	}
	f.Fuzz(func(t *testing.T, i uint8, text []byte) {
		m := defaults.Mapping(&samples[int(i)%len(samples)].column)
		if v, err := m.Parse(text, new(data.Arena)); err == nil && !v.IsNull() && v.Kind() != m.Schema.Type.Kind() {
			t.Errorf("%q gives a %v for the type %v", text, v.Kind(), m.Schema.Type)
		}
	})
}
