package feed

import (
	"reflect"
	"testing"
)

// TestEncoding pins the bytes of docs/format/feed.md.
func TestEncoding(t *testing.T) {
	table := &Table{Columns: []Column{{Name: "id", Type: "int4", Class: Int}}, Key: []int{0}}
	for want, r := range map[string]Record{
		"\x01\x07\x41" + `{"columns":[{"name":"id","type":"int4","class":"int"}],"key":[0]}`: {Kind: Begin, Revision: 7, Table: table},

		"\x02":           {Kind: End},
		"\x04":           {Kind: Truncate},
		"\x05\x07\x02no": {Kind: Failure, Revision: 7, Reason: "no"},

		"\x03\x03\x02\x011\x00\x00\x03\x02\x012\x01\x02\x00": {
			Kind: Change, Old: []Cell{{Text: []byte("1")}, {}, {}}, New: []Cell{{Text: []byte("2")}, {Unchanged: true}, {Text: []byte{}}},
		},
	} {
		encoded := r.Append(nil)
		if string(encoded) != want {
			t.Errorf("got %q, want %q", encoded, want)
		}
		var read Record
		if err := read.Decode(encoded); err != nil || !reflect.DeepEqual(read, r) {
			t.Errorf("%q was read as %+v, %v", encoded, read, err)
		}
		if read.Decode(encoded[:len(encoded)-1]) == nil || read.Decode(append(encoded, 0)) == nil {
			t.Errorf("%q was read although a byte was missing or added", encoded)
		}
	}
}
