package pgvalue

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

func TestPlainJSONKeepsItsDigits(t *testing.T) {
	for _, c := range [][3]string{
		{"numeric", "12345678901234567890.123456789", "12345678901234567890.123456789"},
		{"jsonb", `{"a":12345678901234567890123}`, `{"a":12345678901234567890123}`},
		{"text", "18446744073709551615", "18446744073709551615"},
		{"int8", "1.0e3", "1000"},
		{"int8", "9007199254740993.0", "9007199254740993.0"}, // the database refuses it
	} {
		v, err := convert.ParseJSON([]byte(c[1]), new(data.Arena))
		if got, _ := AppendText(nil, data.Datum{Value: v}, &Type{Name: c[0]}); err != nil || string(got) != c[2] {
			t.Errorf("%s into %s: %s, %v", c[1], c[0], got, err)
		}
	}
}
