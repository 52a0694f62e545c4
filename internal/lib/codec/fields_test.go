package codec

import (
	"errors"
	"reflect"
	"testing"
)

type message struct {
	small int16
	byte  uint8
	names []string
	flag  *bool
}

func (m *message) fields(f *Fields) {
	Int(f, &m.small)
	Uint(f, &m.byte)
	List(f, &m.names, 2, (*Fields).String)
	Optional(f, &m.flag, (*Fields).Bool)
}

func decodeMessage(b []byte) (m message, err error) {
	r := NewReader(b)
	r.Fields(m.fields)
	return m, r.Close()
}

func TestFieldsRoundTrip(t *testing.T) {
	for _, want := range []message{{}, {small: -300, byte: 255, names: []string{"", "\xff"}, flag: new(false)}} {
		b := AppendFields(nil, want.fields)
		if got, err := decodeMessage(b); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		for n := range b {
			if _, err := decodeMessage(b[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("%d of %d bytes: %v", n, len(b), err)
			}
		}
	}
}

func TestFieldsCheckRanges(t *testing.T) {
	for what, b := range map[string][]byte{
		"a signed integer":    append(AppendVarint(nil, 1<<15), 0, 0, 0),
		"an unsigned integer": append(AppendUvarint([]byte{0}, uint(256)), 0, 0),
		"a list":              {0, 0, 3, 0, 0, 0, 0},
	} {
		if _, err := decodeMessage(b); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s above its limit: %v", what, err)
		}
	}
}
