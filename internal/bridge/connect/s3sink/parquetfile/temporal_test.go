package parquetfile

import (
	"math"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

func TestLogicalTypes(t *testing.T) {
	const micros = 1709210096789123
	for _, c := range []struct {
		name   string
		of     data.Type
		value  data.Value
		column string
		want   int64
	}{
		{"Date", data.TypeInt32, data.Int(19782), "DATE", 19782},
		{"MicroTime", data.TypeInt64, data.Int(5), "TIME(isAdjustedToUTC=false,unit=MICROS)", 5},
		{"Timestamp", data.TypeInt64, data.Int(5), "TIMESTAMP(isAdjustedToUTC=false,unit=MICROS)", 5000},
		{"Timestamp", data.TypeInt64, data.Int(9223372036825200000), "TIMESTAMP", math.MaxInt64},
		{"MicroTimestamp", data.TypeInt64, data.Int(micros), "TIMESTAMP(isAdjustedToUTC=false,unit=MICROS)", micros},
		{"ZonedTimestamp", data.TypeString, data.String("2024-02-29T13:34:56.789123+01:00"), "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)", micros},
		{"ZonedTimestamp", data.TypeString, data.String("+10000-01-01T00:00:00Z"), "TIMESTAMP", 253402300800e6},
		{"ZonedTimestamp", data.TypeString, data.String("-infinity"), "TIMESTAMP", -math.MaxInt64},
	} {
		schema := structOf(named("a", &data.Schema{Type: c.of, Name: "io.debezium.time." + c.name}))
		plain, _ := NewTable(schema, false)
		table, _ := NewTable(schema, true)
		row, err := table.AppendRow(nil, data.Struct([]data.Value{c.value}))
		if err != nil {
			t.Fatal(err)
		}
		v := table.parseRow(nil, row[1:])[0]
		got := v.Int64()
		if v.Kind() == parquet.Int32 {
			got = int64(v.Int32())
		}
		if got != c.want || !strings.Contains(table.Columns(), c.column) || strings.Contains(plain.Columns(), c.column) {
			t.Errorf("%s: got %d in %s, and without the setting %s", c.name, got, table.Columns(), plain.Columns())
		}
	}
}
