package message

import (
	"bytes"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// A message keeps its headers and gains x-stream-offset, which replaces any that the publisher
// sent.
func TestStampKeepsWhatIsThere(t *testing.T) {
	x := new(Converter)
	for _, c := range []struct {
		props field.Properties
		want  []string
	}{
		{field.Properties{}, []string{FieldOffset}},
		{field.Properties{Flags: field.HasContentType | field.HasPriority, ContentType: []byte("t"), Priority: 4}, []string{FieldOffset}},
		{field.Properties{Flags: field.HasHeaders, Headers: field.Table(nil).AppendInt("a", 1).AppendInt(FieldOffset, 5).AppendInt("b", 2)}, []string{"a", "b", FieldOffset}},
	} {
		m := Message{Properties: c.props.AppendTo(nil)}
		x.stamp(&m, 77)
		var p field.Properties
		if err := p.Parse(m.Properties); err != nil {
			t.Fatal(err)
		}
		var names []string
		for name, v := range p.Headers.All() {
			names = append(names, string(name))
			if n, _ := v.Int(); string(name) == FieldOffset && n != 77 {
				t.Errorf("the offset is %d", n)
			}
		}
		if !slices.Equal(names, c.want) || p.Priority != c.props.Priority || !bytes.Equal(p.ContentType, c.props.ContentType) {
			t.Errorf("%q %+v", names, p)
		}
	}
	m := Message{Properties: []byte{0xff}}
	x.stamp(&m, 1)
	if new(field.Properties).Parse(m.Properties) != nil {
		t.Error("what cannot be read is passed on")
	}
}
