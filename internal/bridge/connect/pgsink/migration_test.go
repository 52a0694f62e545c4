package pgsink

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

func TestRoundsSQLValue(t *testing.T) {
	single, tenths := &pgvalue.Type{Name: "float4"}, &pgvalue.Type{Name: "numeric", Modifier: (20<<16 | 1) + 4}
	for column, cases := range map[*pgvalue.Type]map[string]bool{
		single: {"0.1": false, "0.10000000149011612": false, "0.123456789": true, "16777217": true},
		tenths: {"1.20": false, "1.25": true, "1.25E10": false, "1.0E-7": true},
	} {
		for text, want := range cases {
			if got := roundsSQLValue(data.Datum{Value: data.Number(text)}, []byte(text), column); got != want {
				t.Errorf("%s rounds %s: got %t", column.Name, text, got)
			}
		}
	}
}
