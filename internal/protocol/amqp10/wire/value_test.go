package wire

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// show prints a value through its accessors.
func show(v Value) string {
	var parts []string
	for e := range v.Elements() {
		parts = append(parts, show(e))
	}
	for k, e := range v.Entries() {
		parts = append(parts, show(k)+":"+show(e))
	}
	if len(parts) != v.Len() {
		panic("Len disagrees with the iterators")
	}
	if d, inner := v.Described(); d != DescNone {
		return fmt.Sprintf("%s=%x(%s)", show(v.Descriptor()), uint64(d), show(inner))
	}
	text := func(x any, ok bool) string {
		if ok {
			return fmt.Sprint(x)
		}
		return ""
	}
	s, isText := v.Text()
	for _, s := range []string{
		text("null", v.IsNull()), text(v.Bool()), text(v.Uint()), text(v.Int()), text(v.Float()), text(v.Timestamp()),
		text(string(s), isText), hex.EncodeToString(v.Bytes()),
	} {
		if s != "" {
			return s
		}
	}
	return fmt.Sprint(parts)
}

var values = []struct {
	hex     string
	kind    Kind
	want    string
	written []byte // nil for an encoding that is only read
}{
	{"40", KindNull, "null", Value{}.Append(nil)},
	{"41", KindBool, "true", Bool(true).Append(nil)},
	{"42", KindBool, "false", AppendBool(nil, false)},
	{"5601", KindBool, "true", nil},
	{"50ff", KindUbyte, "255", AppendUbyte(nil, 255)},
	{"600102", KindUshort, "258", AppendUshort(nil, 258)},
	{"43", KindUint, "0", AppendUint(nil, 0)},
	{"52ff", KindUint, "255", AppendUint(nil, 255)},
	{"7000000100", KindUint, "256", AppendUint(nil, 256)},
	{"44", KindUlong, "0", AppendUlong(nil, 0)},
	{"80ffffffffffffffff", KindUlong, "18446744073709551615", AppendUlong(nil, math.MaxUint64)},
	{"51ff", KindByte, "-1", AppendByte(nil, -1)},
	{"61fffe", KindShort, "-2", AppendShort(nil, -2)},
	{"5480", KindInt, "-128", AppendInt(nil, -128)},
	{"7100000080", KindInt, "128", AppendInt(nil, 128)},
	{"557f", KindLong, "127", AppendLong(nil, 127)},
	{"81ffffffffffffff7f", KindLong, "-129", AppendLong(nil, -129)},
	{"723fc00000", KindFloat, "1.5", AppendFloat(nil, 1.5)},
	{"823ff8000000000000", KindDouble, "1.5", AppendDouble(nil, 1.5)},
	{"8300000000000003e8", KindTimestamp, "1000", AppendTimestamp(nil, 1000)},
	{"7300000041", KindChar, "00000041", nil},
	{"98" + strings.Repeat("00", 16), KindUUID, strings.Repeat("00", 16), AppendUUID(nil, [16]byte{})},
	{"a00107", KindBinary, "07", AppendBinary(nil, []byte{7})},
	{"b1 00000001 61", KindString, "a", nil},
	{"45", KindList, "[]", Finish(BeginList(nil))},
	{"c10100", KindMap, "[]", Finish(BeginMap(nil))},
	{"d0 00000006 00000002 41 45", KindList, "[true []]", nil},
	{"c1 07 02 a30161 a10162", KindMap, "[a:b]", Map(Symbol("a"), String("b")).Append(nil)},
	{"e0 0c 02 b3 0000000161 0000000162", KindArray, "[a b]", AppendSymbolArray(nil, "a", "b")},
	{"e0 0c 01 d1 00000006 00000002 43 41", KindArray, "[[0:true]]", AppendMapArray(nil, unhex("c103024341"))},
	{"e0 02 03 40", KindArray, "[null null null]", nil},
	{"e0 01 00", KindArray, "[]", nil},
	{"e0 07 02 005301 50 0102", KindArray, "[1 2]", nil},
	{"00 5324 45", KindDescribed, "36=24([])", Describe(Ulong(0x24), List()).Append(nil)},
	{"00 a30d" + hex.EncodeToString([]byte("amqp:end:list")) + "45", KindDescribed, "amqp:end:list=17([])", nil},
	{"00 a30161 40", KindDescribed, "a=ffffffffffffffff(null)", nil},
}

func TestValues(t *testing.T) {
	for _, x := range values {
		b := unhex(x.hex)
		v, rest, err := Parse(append(b, 0xff))
		if err != nil || len(rest) != 1 || v.Kind() != x.kind || show(v) != x.want {
			t.Errorf("%s: got %s of kind %d, %v; want %s", x.hex, show(v), v.Kind(), err, x.want)
		}
		if x.written != nil && !bytes.Equal(x.written, b) {
			t.Errorf("wrote %x, want %s", x.written, x.hex)
		}
		for n := range b {
			if _, _, err := Parse(b[:n]); !errors.Is(err, ErrMalformed) {
				t.Errorf("%x: got %v", b[:n], err)
			}
		}
	}
}

func TestSizesAroundOneByte(t *testing.T) {
	for n := 245; n < 260; n++ {
		b, start := BeginMap([]byte{0xff})
		b = Finish(AppendBinary(AppendSymbol(b, "k"), make([]byte, n)), start)
		m, rest, err := Parse(b[1:])
		if v, _ := m.Get("k"); err != nil || len(rest) != 0 || len(v.Bytes()) != n {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

func TestMalformedValues(t *testing.T) {
	deep := List()
	for range maxDepth + 1 {
		deep = List(deep)
	}
	for input, want := range map[string]error{
		"46": errCode, "c0 02 01 ff": errCode, "c0 00": errTruncated, "b0 ffffffff": errTruncated,
		"c0 03 01 40 40": errCount, "c1 02 01 40": errCount, "d0 00000005 ffffffff 40": errCount, "e0 03 01 40 40": errCount,

		"f0 00000005 ffffffff 40":                   errZeroWidth,
		"e0 11 05 e0" + strings.Repeat("02ff40", 5): errZeroWidth,
		strings.Repeat("00", 1000):                  errDepth,
		strings.Repeat("0044", 1000) + "40":         errDepth,
		hex.EncodeToString(deep.Append(nil)):        errDepth,
	} {
		if _, _, err := Parse(unhex(input)); !errors.Is(err, want) {
			t.Errorf("%.40s: got %v, want %v", input, err, want)
		}
	}
}

// The accessors do not check bounds, so they must be safe on everything that Parse accepts.
func FuzzValue(f *testing.F) {
	for _, x := range values {
		f.Add(unhex(x.hex))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, rest, err := Parse(b)
		if err != nil {
			return
		}
		peeked, _ := PeekDescriptor(b)
		d, _ := v.Described()
		if shown := show(v); d != peeked || !bytes.Equal(append(v.Clone().Append(nil), rest...), b) {
			t.Fatalf("%x was read as %s", b, shown)
		}
	})
}
