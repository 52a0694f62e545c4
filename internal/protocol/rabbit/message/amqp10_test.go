package message

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/record"
)

// A client's header with the name of an AMQP 1.0 header stays visible, and a marked one is internal.
func TestMarkedHeaders(t *testing.T) {
	for _, name := range []string{record.HeaderAMQPSections, record.HeaderAMQPAnnotations} {
		for value, visible := range map[string]bool{"own": true, record.Marker + "x": false} {
			var c Converter
			p := field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendString(name, value)}
			if _, copied := c.ToRecord(&Message{Properties: p.AppendTo(nil)}, &p, 1).Headers.Get(name); copied != visible {
				t.Errorf("%s=%q from AMQP 0-9-1: copied is %v", name, value, copied)
			}
			var r record.Record
			r.Headers.Add(name, []byte(value))
			m := c.FromRecord(deadletter.WithAnnotations(&r, EncodeAnnotations(nil, nil)), "q")
			p.Parse(m.Properties)
			if _, shown := p.Headers.Get(name); shown != visible || m.Sections != nil {
				t.Errorf("%s=%q from Kafka: shown is %v, sections %q", name, value, shown, m.Sections)
			}
		}
	}
}

func TestStoredAnnotationsAreChecked(t *testing.T) {
	for _, table := range []field.Table{{200}, field.Table(nil).AppendString("CC", "a")} {
		if got, _ := ParseAnnotations(EncodeAnnotations(table, nil)); got != nil {
			t.Errorf("accepted %q", got)
		}
	}
}

func TestADeadLetterHasOnlyItsLatestAnnotations(t *testing.T) {
	r := deadletter.WithAnnotations(new(record.Record), EncodeAnnotations(nil, []byte("old")))
	r = deadletter.WithAnnotations(r, EncodeAnnotations(nil, []byte("new")))
	var d Delivery
	new(Converter).Read(&d, r, "q")
	if _, got := ParseAnnotations(d.Annotations); string(got) != "new" || r.Headers.Len() != 1 {
		t.Errorf("got %q in %d headers", got, r.Headers.Len())
	}
}
