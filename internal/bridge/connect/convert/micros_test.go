package convert

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

func TestAvroMicrosecondsKeepTheirUnit(t *testing.T) {
	compiled, err := schema.Compile(schema.Source{
		Format: schema.Avro,
		Text:   `{"type":"long","logicalType":"timestamp-micros"}`,
	}, schema.Options{})
	if err != nil {
		t.Fatal(err)
	}
	read, _ := new(avro).reader(compiled)
	d, _ := read([]byte{2}, new(data.Arena))
	if text, err := AvroSchema(d.Schema); d.Schema.Temporal().Unit != time.Microsecond ||
		!strings.Contains(text, `"logicalType":"timestamp-micros"`) {
		t.Errorf("it is read as %+v, and written as %s: %v", d.Schema, text, err)
	}
}
