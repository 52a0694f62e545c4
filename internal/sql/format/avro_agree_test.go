package format

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	connectconvert "github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// connectRegistry gives a connector's converter the schemas of a registry.
type connectRegistry struct{ registry }

func (connectRegistry) ID(context.Context, string, schema.Source, bool) (int32, error) {
	return 0, errors.ErrUnsupported
}

func (r connectRegistry) Schema(_ string, ref schema.Ref) (*schema.Compiled, error) {
	return r.registry.Schema(ref)
}

// FuzzAvroReadersAgree gives the same bytes to the registry, to SQL and to a connector. All accept
// them or all refuse them, except that SQL ignores bytes after the value.
func FuzzAvroReadersAgree(f *testing.F) {
	fields := []string{
		`"boolean"`, `"int"`, `"long"`, `"float"`, `"double"`, `"bytes"`, `{"type":"fixed","name":"F","size":2}`,
		`{"type":"enum","name":"E","symbols":["a","b"]}`, `["null","int"]`, `{"type":"array","items":"boolean"}`, `{"type":"map","values":"int"}`,
	}
	schemas := registry{}
	for i, field := range fields {
		schemas[int32(i+1)] = compile(schema.Avro, `{"type":"record","name":"R","fields":[{"name":"v","type":`+field+`}]}`)
		for _, payload := range []string{
			"", "\x00", "\x01", "\x02", "\x04", "\x02a", "\x00\x00", "\x00\x00\x80\x3f", "\x00\x00\x00\x00\x00\x00\xf0\x3f",
			"\xfe\xff\xff\xff\x0f", "\x80\x80\x80\x80\x10", "\x02\x80\x80\x80\x80\x10", // the largest int, and the next number
			"\x02\x02\x00", "\x03\x04\x01\x00\x00", "\x02\x02k\x06\x00", // blocks, one with its size
			strings.Repeat("\xff", 9) + "\x01\x00\x00", strings.Repeat("\xff", 11), // the smallest long as a count, and more than a long
		} {
			f.Add(uint8(i), []byte(payload))
		}
	}
	classes := connectconvert.Classes()
	class := classes[slices.IndexFunc(classes, func(c *connectconvert.Class) bool { return strings.HasSuffix(c.Names[0], ".AvroConverter") })]
	config, _ := plugin.Parse(class.Settings, nil)
	converter := class.New(config, connectconvert.Side{Registry: connectRegistry{schemas}})
	f.Fuzz(func(t *testing.T, kind uint8, payload []byte) {
		id, spec := int32(int(kind)%len(fields)+1), Spec{Name: Avro}
		payload = payload[:min(len(payload), 1000)] // far below the limits, which differ
		framed := append(schema.AppendID(nil, id), payload...)
		_, want := schemas[id].Decode(payload)
		if err := schemas[id].Validate(payload); (err == nil) != (want == nil) {
			t.Errorf("%s, %x: Validate says %v, Decode %v", fields[id-1], payload, err, want)
		}
		if _, err := converter.Decode("topic", framed, record.Headers{}, new(data.Arena)); (err == nil) != (want == nil) {
			t.Errorf("%s, %x: the connector says %v, the registry %v", fields[id-1], payload, err, want)
		}
		valid := want == nil || strings.Contains(want.Error(), "left over")
		for _, wanted := range []bool{true, false} {
			decoder := must(NewDecoder(spec, must(spec.Infer(schemas[id])), []bool{wanted}, schemas))
			if _, _, err := decoder.DecodeValues(framed, nil, new(types.Arena)); (err == nil) != valid {
				t.Errorf("%s, %x: SQL says %v (column wanted: %t), the registry %v", fields[id-1], payload, err, wanted, want)
			}
		}
	})
}
