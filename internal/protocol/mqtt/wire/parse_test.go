package wire

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func parseAny(b []byte, v Version) error {
	p, size, err := Split(b, 1<<20)
	switch {
	case err != nil || size == 0 || size > len(b):
		return err
	case p.Type == TypeConnect:
		return new(Connect).Parse(p)
	case p.Type == TypePublish:
		return new(Publish).Parse(p, v)
	case p.Type == TypeSubscribe, p.Type == TypeUnsubscribe:
		return new(Subscribe).Parse(p, v)
	}
	return new(Control).Parse(p, v)
}

var packets = []struct {
	what, bytes string
	want        Reason
}{
	{"CONNECT", "\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x00", Success},
	{"a will's QoS without a will", "\x10\x0d\x00\x04MQTT\x05\x0a\x00\x3c\x00\x00\x00", Malformed},
	{"Receive Maximum 0", "\x10\x10\x00\x04MQTT\x05\x02\x00\x3c\x03\x21\x00\x00\x00\x00", ProtocolError},
	{"PUBLISH", "\x33\x09\x00\x01t\x00\x07\x02\x01\x01x", Success},
	{"QoS 3", "\x36\x06\x00\x01t\x00\x07\x00", Malformed},
	{"identifier 0", "\x32\x06\x00\x01t\x00\x00\x00", ProtocolError},
	{"a repeated property", "\x30\x08\x00\x01t\x04\x01\x01\x01\x01", ProtocolError},
	{"a server's property", "\x30\x06\x00\x01t\x02\x0b\x01", Malformed},
	{"properties past the end", "\x30\x04\x00\x01t\x09", Malformed},
	{"NUL", "\x30\x04\x00\x01\x00\x00", Malformed},
	{"SUBSCRIBE", "\x82\x07\x00\x01\x00\x00\x01#\x2e", Success},
	{"Retain Handling 3", "\x82\x07\x00\x01\x00\x00\x01#\x30", Malformed},
	{"no filter", "\xa2\x03\x00\x01\x00", ProtocolError},
	{"PUBACK without properties", "\x40\x03\x00\x01\x80", Success},
	{"PINGREQ with a body", "\xc0\x01\x00", Malformed},
}

func TestParse(t *testing.T) {
	for _, x := range packets {
		got := Success
		if e, ok := errors.AsType[*Error](parseAny([]byte(x.bytes), V5)); ok {
			got = e.Reason
		}
		if got != x.want || int(x.bytes[1]) != len(x.bytes)-2 {
			t.Errorf("%s: got %#x, want %#x", x.what, got, x.want)
		}
	}
}

func TestSizesAroundTheLengthsBoundaries(t *testing.T) {
	for _, boundary := range []int{1 << 7, 1 << 14} {
		for n := boundary - 16; n <= boundary; n++ {
			m := Publish{Topic: []byte("t"), Properties: Properties(nil).Append(Property{ID: ContentType, Value: []byte(strings.Repeat("x", n))})}
			b := m.Append(nil, V5)
			if _, size, _ := Split(b, len(b)); size != len(b) || m.Size(V5) != size {
				t.Errorf("%d bytes, announced as %d and measured as %d", len(b), size, m.Size(V5))
			}
		}
	}
}

// FuzzParse checks that no packet panics, and that a valid PUBLISH survives encoding.
func FuzzParse(f *testing.F) {
	for _, x := range packets {
		f.Add([]byte(x.bytes))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for v := V31; v <= V5; v++ {
			var first, second Publish
			p, _, _ := Split(b, len(b))
			if parseAny(b, v) != nil || p.Type != TypePublish || first.Parse(p, v) != nil {
				continue
			}
			var again Properties
			for x := range first.Properties.All() {
				again = again.Append(x)
			}
			p, _, _ = Split(first.Append(nil, v), len(b))
			if err := second.Parse(p, v); err != nil || !reflect.DeepEqual(first, second) || !bytes.Equal(again, first.Properties) {
				t.Errorf("%+v became %+v: %v", first, second, err)
			}
		}
	})
}
