package wire

import (
	"bytes"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// The parser never reads beyond its input, and accepted frames re-encode to the same bytes.
func FuzzFrames(f *testing.F) {
	raw := field.Table(nil).AppendInt("n", 1).AppendTable("t", field.Table(nil).AppendString("s", "text"))
	f.Add(AppendHeartbeat(nil))
	f.Add([]byte(ProtocolHeader))
	f.Add(AppendMethod(nil, 1, &QueueDeclare{Queue: []byte("q"), Arguments: raw}))
	p := field.Properties{Flags: field.HasHeaders | field.HasPriority, Headers: raw}
	f.Add(AppendBody(AppendContentHeader(nil, 1, 5, &p), 1, []byte("hello"), 0))
	f.Fuzz(func(t *testing.T, b []byte) {
		for {
			frame, n, ok, err := ParseFrame(b, MinFrameMax)
			if !ok || err != nil {
				return
			}
			if got := endFrame(append(beginFrame(nil, frame.Type, frame.Channel), frame.Payload...), 0); !bytes.Equal(got, b[:n]) {
				t.Fatalf("% x became % x", b[:n], got)
			}
			content(t, frame)
			b = b[n:]
		}
	})
}

func content(t *testing.T, f Frame) {
	switch f.Type {
	case FrameMethod:
		id, args, ok := SplitMethod(f.Payload)
		m := New(id)
		if !ok || m == nil || Parse(m, args) != nil {
			return
		}
		// Unused bits are not preserved, so compare after one round trip.
		once := AppendMethod(nil, f.Channel, m)
		again := New(id)
		if err := Parse(again, once[HeadSize+4:len(once)-1]); err != nil {
			t.Fatalf("%s does not read what it wrote: %v", id, err)
		}
		if !bytes.Equal(AppendMethod(nil, f.Channel, again), once) {
			t.Fatalf("%s: % x is not stable", id, once)
		}
	case FrameHeader:
		var h ContentHeader
		var p field.Properties
		if h.Parse(f.Payload) != nil || p.Parse(h.Properties) != nil {
			return
		}
		if got := p.AppendTo(nil); !bytes.Equal(got, h.Properties) && p.Flags&2 == 0 {
			t.Fatalf("properties % x became % x", h.Properties, got)
		}
	case FrameBody, FrameHeartbeat:
	}
}
