package fields

import (
	"bytes"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// Packed fields are unpacked unchanged. A record with any other layout header unpacks to pairs.
func FuzzFields(f *testing.F) {
	f.Add([]byte("key,k,value,v,a,b"), []byte{layoutPlaces, 1, 1, 'v'})
	f.Add([]byte(`{"a":"\u0001\n","b":"\""}`), []byte{layoutJSON})
	f.Add([]byte("\x01a\x03,\xff,,"), []byte{layoutList})
	f.Fuzz(func(t *testing.T, value, layout []byte) {
		r := record.Record{Key: []byte("k"), Value: value}
		r.Headers.Add(headerFields, layout)
		if got := Unpack(nil, &r); len(got) == 0 || len(got)%2 != 0 {
			t.Errorf("the record has the fields %q", got)
		}
		if want := bytes.Split(value, []byte(",")); len(want)%2 == 0 {
			r = new(Packer).Pack(want)
			if got := Unpack(nil, &r); !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
