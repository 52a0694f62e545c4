package types

import (
	"bytes"
	"math"
	"reflect"
	"testing"
)

// The accessors that avoid copying a Value agree with At and AppendValue.
func TestVectorAccessors(t *testing.T) {
	for typ, values := range map[*Type][]Value{
		BigIntType: {{Int: -1}, NullValue, {}, {Int: math.MaxInt64}},
		StringType: {{Bytes: []byte("ab")}, NullValue, {Bytes: []byte{}}, {}},
	} {
		var v Vector
		var arena Arena
		v.Reset(typ, 0)
		loaded := Value{Bytes: []byte("earlier"), Int: 7}
		for row, want := range values {
			v.AppendCopy(&want, &arena)
			v.Load(&loaded, row)
			if !reflect.DeepEqual(loaded, want) || !reflect.DeepEqual(v.At(row), want) {
				t.Errorf("%s: Load gives %v and At %v, want %v", typ, loaded, v.At(row), want)
			}
			if got := v.AppendEncoded(nil, row); !bytes.Equal(got, AppendValue(nil, want)) {
				t.Errorf("%s: %v is encoded as %x, want %x", typ, want, got, AppendValue(nil, want))
			}
		}
	}
}
