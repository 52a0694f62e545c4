package pgvalue

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

func logical(name string, v data.Value) data.Datum {
	return data.Datum{Schema: &data.Schema{Name: name}, Value: v}
}

func TestValuesInColumnsOfOtherTypes(t *testing.T) {
	const noon = 1_700_049_600_000 // 2023-11-15 12:00 UTC
	float := func(width data.Type, f float64) data.Datum {
		return data.Datum{Schema: &data.Schema{Type: width}, Value: data.Float(f)}
	}
	const cents = modifierHeader + 10<<16 + 2
	for _, c := range []struct {
		value  data.Datum
		column Type
		text   string
		rounds bool
	}{
		{logical(dateName, data.Int(19676)), Type{Name: "int4"}, "19676", false},
		{logical(microTimestampName, data.Int(noon*1000)), Type{Name: "int8"}, "1700049600000000", false},
		{logical(data.AvroMicrosName, data.Int(noon*1000+1)), Type{Name: "timestamptz", Modifier: -1}, "2023-11-15 12:00:00.000001", false},
		{logical(data.AvroMicrosName, data.Int(1)), Type{Name: "int8"}, "1", false},
		{logical(durationName, data.Int(5)), Type{Name: "int8"}, "5", false},
		{logical(bitsName, data.Bytes([]byte{5})), Type{Name: "bytea"}, `\x05`, false},
		{logical(milliTimestampName, data.Int(noon)), Type{Name: "date"}, "2023-11-15 12:00:00", true},
		{logical(milliTimestampName, data.Int(noon-12*3600_000)), Type{Name: "date"}, "2023-11-15 00:00:00", false},
		{logical(microTimestampName, data.Int(noon*1000+1)), Type{Name: "timestamp", Modifier: 3}, "2023-11-15 12:00:00.000001", true},
		{logical(zonedTimestampName, data.String("2023-11-15T12:00:00.001000Z")), Type{Name: "timestamptz", Modifier: 3}, "2023-11-15T12:00:00.001000Z", false},
		{float(data.TypeFloat64, 0.1), Type{Name: "float4"}, "0.1", true},
		{float(data.TypeFloat64, 0.5), Type{Name: "float4"}, "0.5", false},
		{float(data.TypeFloat32, 0.1), Type{Name: "float4"}, "0.1", false},
		{float(data.TypeFloat32, 0.1), Type{Name: "float8"}, "0.10000000149011612", false},
		{logical("", data.String("1.250")), Type{Name: "numeric", Modifier: cents}, "1.250", false},
		{logical("", data.String("1.251")), Type{Name: "numeric", Modifier: cents}, "1.251", true},
		{logical("", data.String("1.251")), Type{Name: "numeric", Modifier: -1}, "1.251", false},
	} {
		text, err := AppendText(nil, Widened(c.value, &c.column), &c.column)
		if rounds := Rounds(c.value, text, &c.column); err != nil || string(text) != c.text || rounds != c.rounds {
			t.Errorf("%s gets %q, %v, rounded: %t; want %q, %t", c.column.Name, text, err, rounds, c.text, c.rounds)
		}
	}

	zone := time.FixedZone("", 2*3600)
	for _, c := range []struct {
		value        data.Datum
		column, text string
	}{
		{logical(data.TimestampName, data.Int(noon)), "timestamp", "2023-11-15 14:00:00"},
		{logical(data.TimestampName, data.Int(noon)), "timestamptz", "2023-11-15 12:00:00"},
		{logical(data.AvroMicrosName, data.Int(noon*1000+1)), "timestamp", "2023-11-15 14:00:00.000001"},
		{logical(data.TimeName, data.Int(1500)), "time", "02:00:01.5"},
		{logical(zonedTimestampName, data.String("2023-11-15T23:00:00Z")), "timestamp", "2023-11-16 01:00:00"},
		{logical(zonedTimestampName, data.String("infinity")), "timestamp", "infinity"},
		{logical(milliTimestampName, data.Int(noon)), "timestamp", "2023-11-15 12:00:00"},
	} {
		column := &Type{Name: c.column}
		if text, err := AppendText(nil, InZone(c.value, column, zone), column); err != nil || string(text) != c.text {
			t.Errorf("in a zone, %s gives %s the value %q, %v; want %q", c.value.Schema.Name, c.column, text, err, c.text)
		}
	}
}
