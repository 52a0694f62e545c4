package format

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

func TestEveryFormatRoundsDecimals(t *testing.T) {
	cents := types.DecimalOf(10, 2)
	for _, name := range []Name{JSON, JSONSR, Delimited, Avro, Protobuf, ProtobufNoSR} {
		written, read := columnsOf(types.DoubleType, types.DecimalOf(6, 3)), columnsOf(cents, cents)
		if name == ProtobufNoSR { // without a schema, the column's type says how the field is encoded
			written[0].Type = types.DecimalOf(20, 17)
		}
		encoder, _, schemas := codecs(Spec{Name: name}, written)
		data := encode(t, encoder, rowOf(written, `{"A":0.30000000000000004,"B":-1.005}`))
		if got := show(must(NewDecoder(Spec{Name: name}, read, nil, schemas)), read, data); got != "[0.30,-1.01]" {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestNoRoundingToAScaleThatNobodyChose(t *testing.T) {
	s := Spec{Name: Protobuf}
	c := compile(schema.Protobuf, `syntax = "proto3"; import "confluent/type/decimal.proto"; message M { confluent.type.Decimal a = 1; }`)
	data := append(schema.AppendID(nil, 1), "\x00\x0a\x05\x0a\x01\x7d\x18\x02"...) // 1.25
	for want, columns := range map[string][]types.Field{
		"column `A`: " + types.ErrInexact.Error(): must(s.Infer(c)), "[1.3]": columnsOf(types.DecimalOf(4, 1)),
	} {
		if got := show(must(NewDecoder(s, columns, nil, registry{1: c})), columns, data); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func avroRecord(name, fields string) string {
	return `{"type":"record","name":"` + name + `","fields":[` + fields + `]}`
}

func TestAvroDefaultsAndAliases(t *testing.T) {
	const a, x = `{"name":"a","type":"int"}`, `{"name":"x","type":"int"}`
	const renamed, added = `{"name":"a","type":"int","aliases":["x"]}`, `{"name":"b","type":"string","default":"EUR"}`
	flat := columnsOf(types.IntType, types.StringType)
	within := func(container, fields string) string {
		return `{"name":"a","type":` + strings.Replace(container, "#", avroRecord("inner", fields), 1) + `}`
	}
	const list, lookup = `["null",{"type":"array","items":#}]`, `{"type":"map","values":#}`
	for name, c := range map[string]struct {
		writer, reader string
		columns        []types.Field
		payload, want  string
	}{
		"default":            {a, a + "," + added, flat, "\x02", `[1,"EUR"]`},
		"invalid default":    {a, a + `,{"name":"b","type":"string","default":7}`, flat, "\x02", `[1,null]`},
		"written null":       {a + `,{"name":"b","type":["string","null"]}`, a + "," + added, flat, "\x02\x02", `[1,null]`},
		"older name":         {x, renamed, flat, "\x02", `[1,null]`},
		"newer name":         {`{"name":"z","type":"int","aliases":["a"]}`, a, flat, "\x02", `[1,null]`},
		"name before alias":  {x + "," + a, renamed, flat, "\x02\x04", `[2,null]`},
		"alias over default": {x, `{"name":"a","type":"int","aliases":["x"],"default":9}`, flat, "\x02", `[1,null]`},
		"both names":         {a, `{"name":"b","type":"int","aliases":["a"],"default":9}`, flat, "\x02", `[1,"1"]`},
		"unfit default":      {x, `{"name":"a","type":"string","default":"z"}`, flat, "\x02", "column `A`: the value cannot be read as INTEGER"},
		"in an array": {
			within(list, x), within(list, renamed+","+added), columnsOf(types.ArrayOf(types.StructOf(flat...))),
			"\x02\x04\x02\x04\x00", `[[{"A":1,"B":"EUR"},{"A":2,"B":"EUR"}]]`,
		},
		"in a map": {
			within(lookup, x), within(lookup, renamed+","+added), columnsOf(types.MapOf(types.StringType, types.StructOf(flat...))),
			"\x02\x02k\x02\x00", `[{"k":{"A":1,"B":"EUR"}}]`,
		},
		"whole record": {x, within(`#,"default":{"a":5}`, a+","+added), columnsOf(types.StructOf(flat...)), "\x02", `[{"A":5,"B":"EUR"}]`},
	} {
		planned, stored := Spec{Name: Avro}, Spec{}
		planned.Evolution = must(planned.EvolutionOf(compile(schema.Avro, avroRecord("r", c.reader)), c.columns))
		if err := json.Unmarshal(must(json.Marshal(planned)), &stored); err != nil || !reflect.DeepEqual(planned, stored) {
			t.Errorf("%s: storing changes the spec (error %v)", name, err)
		}
		decoder := must(NewDecoder(stored, c.columns, nil, registry{1: compile(schema.Avro, avroRecord("r", c.writer))}))
		if got := show(decoder, c.columns, append(schema.AppendID(nil, 1), c.payload...)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
	s := Spec{Name: Avro}
	if e := must(s.EvolutionOf(compile(schema.Avro, s.Schema(allColumns).Text), allColumns)); e != nil {
		t.Errorf("a sink's schema has the evolution %+v", e)
	}
	huge := compile(schema.Avro, avroRecord("r", strings.Replace(added, "EUR", strings.Repeat("x", maxEvolutionBytes), 1)))
	if _, err := s.EvolutionOf(huge, flat); err == nil {
		t.Error("a default above the limit is accepted")
	}
}
