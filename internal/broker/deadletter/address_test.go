package deadletter

import (
	"bytes"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// encode returns encoded AMQP properties with a headers table and, unless contentType is "", a
// content type.
func encode(contentType string, headers route.Table) []byte {
	p := []byte{0x20, 0}
	if contentType != "" {
		p[0] |= 0x80
		p = append(append(p, byte(len(contentType))), contentType...)
	}
	return append(append(p, 0, 0, byte(len(headers)>>8), byte(len(headers))), headers...)
}

// FuzzTableIn checks that tableIn returns a valid table for arbitrary encoded properties.
func FuzzTableIn(f *testing.F) {
	headers := route.Table(route.AppendText(nil, "colour", "red"))
	for _, contentType := range []string{"", "text/plain", string(make([]byte, 255))} {
		p := encode(contentType, headers)
		if got := tableIn(p); !bytes.Equal(got, headers) {
			f.Fatalf("%q in %q", got, p)
		}
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		if got := tableIn(p); got.Check() != nil {
			t.Fatalf("%q in %q", got, p)
		}
	})
}

// PriorityOf finds the priority regardless of which properties precede it. For a message
// without a priority, it returns the fallback.
func TestPriorityOf(t *testing.T) {
	headers := route.Table(route.AppendText(nil, "priority", "no"))
	mode := encode("text/plain", headers)
	mode[0] |= 0x18
	for _, c := range []struct {
		properties []byte
		want       uint8
	}{
		{nil, 2},
		{encode("text/plain", headers), 2},
		{append(mode, 2, 7), 7},
		{[]byte{0x08, 0, 9}, 9},
		{[]byte{0x10, 0, 1}, 2},
		{[]byte{0x08, 0}, 2},
		{[]byte{0x80, 0, 9, 'x'}, 2},
	} {
		var r record.Record
		if c.properties != nil {
			r.Headers.Add(HeaderProperties, c.properties)
		}
		if got := PriorityOf(&r, 2); got != c.want {
			t.Errorf("%x: priority %d, want %d", c.properties, got, c.want)
		}
	}
}
