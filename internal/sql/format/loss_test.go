package format

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func TestChangedValuesAreKeptAndReported(t *testing.T) {
	schemas := registry{
		1: compile(schema.Protobuf, `syntax="proto3"; message R { uint64 v=1; }`),
		2: compile(schema.Protobuf, `syntax="proto3"; message R { repeated fixed64 v=1; }`),
		3: compile(schema.Avro, `{"type":"record","name":"r","fields":[{"name":"v","type":{"type":"int","logicalType":"date"}}]}`),
	}
	written := func(id int32, value string) string {
		return string(append(schema.AppendID(nil, id), must(schemas[id].Encode([]byte(value)))...))
	}
	for _, c := range []struct {
		name        Name
		typ         *types.Type
		data, shown string
		loss        error
	}{
		{JSON, types.IntType, `{"v":2.9}`, "[2]", errTruncated},
		{JSON, types.IntType, `{"v":-29e-1}`, "[-2]", errTruncated},
		{JSON, types.IntType, `{"v":2.0}`, "[2]", nil},
		{JSON, types.IntType, `{"v":-0.0}`, "[0]", nil},
		{JSON, types.IntType, `{"v":-2.5E1}`, "[-25]", nil},
		{JSON, types.IntType, `{"v":2,"other":2.9}`, "[2]", nil},
		{JSON, types.BigIntType, `{"v":9007199254740993.0}`, "[9007199254740992]", errTruncated},
		{JSON, types.ArrayOf(types.IntType), `{"v":[1.5,2]}`, "[[1,2]]", errTruncated},
		{JSON, types.DoubleType, `{"v":1e999}`, `["Infinity"]`, errInfinite},
		{Delimited, types.StringType, "a\xff", "[\"a\uFFFD\"]", errNotText},
		{Protobuf, types.BigIntType, written(1, `{"v":"9223372036854775807"}`), "[9223372036854775807]", nil},
		{Protobuf, types.BigIntType, written(1, `{"v":"9223372036854775808"}`), "[-9223372036854775808]", errUnsigned},
		{Protobuf, types.ArrayOf(types.BigIntType), written(2, `{"v":["18446744073709551615"]}`), "[[-1]]", errUnsigned},
		{ProtobufNoSR, types.IntType, "\x08\x81\x80\x80\x80\x10", "[1]", errNarrowed},
		{ProtobufNoSR, types.IntType, "\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "[-1]", nil},
		{ProtobufNoSR, types.DateType, "\x0a\x03\x08\xd0\x0f", `["1999-11-30"]`, errCalendar}, // only the year 2000
		{Avro, types.TimestampType, "\x00\x00\x00\x00\x03\x02", `["1970-01-01T00:00:00.001"]`, errTimeUnit},
	} {
		columns := []types.Field{{Name: "V", Type: c.typ}}
		d := must(NewDecoder(Spec{Name: c.name}, columns, nil, schemas))
		got := show(d, columns, []byte(c.data))
		if loss := d.Loss(); got != c.shown || !errors.Is(loss, c.loss) || loss != nil && !strings.HasPrefix(loss.Error(), "column `V`: ") {
			t.Errorf("%s %q: got %s and %v, want %s and %v", c.name, c.data, got, loss, c.shown, c.loss)
		}
		show(d, columns, nil)
		if d.Loss() != nil {
			t.Errorf("%s %q: the next record has the loss too", c.name, c.data)
		}
	}
}
