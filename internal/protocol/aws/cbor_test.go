package aws

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"
)

type timed struct {
	everything
	At    *Timestamp `aws:"At"`
	Inner *value     `aws:"Inner"`
}

func readTimed(b string) (v timed, err error) {
	err = ShapeOf[timed]().readCBOR([]byte(b), reflect.ValueOf(&v).Elem())
	return v, err
}

// The values are examples of RFC 8949, appendix A.
func TestReadCBOR(t *testing.T) {
	for in, want := range map[string]timed{
		"\xa1\x66Number\x1b\x00\x00\x00\xe8\xd4\xa5\x10\x00":             {everything: everything{Number: 1000000000000}},
		"\xbf\x66Number\x39\x03\xe7\x64Flag\xf5\x65Unset\xf6\xff":        {everything: everything{Number: -1000, Flag: true}},
		"\xa1\x64Body\x7f\x65strea\x64ming\xff":                          {everything: everything{Text: Text("streaming")}},
		"\xa1\x65Inner\xa1\x6bBinaryValue\x5f\x42\x01\x02\x41\x03\xff":   {Inner: &value{Blob: []byte{1, 2, 3}}},
		"\xa1\x62At\xc1\x1a\x51\x4b\x67\xb0":                             {At: new(Timestamp(1363896240))},
		"\xa1\x62At\xc1\xfb\x41\xd4\x52\xd9\xec\x20\x00\x00":             {At: new(Timestamp(1363896240500))},
		"\xa1\x61x\x9f\x01\x82\xf9\x3c\x00\xc1\x03\xa1\x61a\x41\x00\xff": {},
	} {
		if got, err := readTimed(in); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", in, got, err)
		}
	}
	for _, in := range []string{
		"\x80", "\xa0\x00", "\xbf", "\xa1\x64Body\x61\xff", "\xa1\x64Body\x01", "\xa1\x64Flag\x01", "\xa1\x61x\xff",
		"\xa1\x64Body\x7b\xff\xff\xff\xff\xff\xff\xff\xff", "\xa1\x66Number\x1b\xff\xff\xff\xff\xff\xff\xff\xff",
		"\xa1\x62At\xfa\x7f\xc0\x00\x00", "\xa1\x61x" + strings.Repeat("\x81", 100) + "\x00",
		"\xa1\x67Entries\x9f" + strings.Repeat("\xa0", maxItems+1) + "\xff",
	} {
		if _, err := readTimed(in); !errors.Is(err, ErrSerialization) {
			t.Errorf("%.40q: %v", in, err)
		}
	}
}

func TestWriteCBOR(t *testing.T) {
	want := timed{decodedEverything, new(Timestamp(1363896240500)), &value{Blob: make([]byte, 70_000)}}
	b := string(ShapeOf[timed]().appendCBOR(nil, reflect.ValueOf(want)))
	if got, err := readTimed(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("it is read as %+v, %v", got.everything, err)
	}
	if !strings.Contains(b, "\x62At\xc1\x1b\x00\x00\x01\x3d\x8e\x8d\x09\x74") {
		t.Error("the time is not a whole number of milliseconds")
	}
}

// Writer produces the same bytes as the reflection-based encoder (Shape).
func TestWriter(t *testing.T) {
	type item struct {
		value
		At Timestamp `aws:"At"`
	}
	type answer struct {
		Items []item `aws:"Items"`
		pair
	}
	a := answer{[]item{{value{Text("\"\xff"), []byte{1}}, 1005}, {value{Text(""), []byte{}}, -1}}, pair{"n", "v"}}
	for cbor, want := range map[bool][]byte{
		false: ShapeOf[answer]().appendJSON(nil, reflect.ValueOf(a)), true: ShapeOf[answer]().appendCBOR(nil, reflect.ValueOf(a)),
	} {
		w := &Writer{out: new(buffer), cbor: cbor}
		w.Begin()
		w.BeginList("Items")
		for _, i := range a.Items {
			w.Begin()
			w.Text("StringValue", i.Text)
			w.Blob("BinaryValue", i.Blob)
			w.Timestamp("At", i.At)
			w.End()
		}
		w.EndList()
		w.EndWith(ShapeOf[pair](), &a.pair)
		if !bytes.Equal(w.out.b, want) || !cbor && !bytes.Contains(want, []byte(`"At":1.005`)) {
			t.Errorf("got  %q\nwant %q", w.out.b, want)
		}
	}
}

// Any accepted input survives a round trip through the encoder.
func FuzzCBOR(f *testing.F) {
	shape := ShapeOf[timed]()
	f.Add(string(shape.appendCBOR(nil, reflect.ValueOf(timed{decodedEverything, new(Timestamp(5)), new(value)}))))
	f.Add("\xa2\x64Body\x7f\x61a\x60\xff\x61x\xc1\x9f\xfb\x00\x00\x00\x00\x00\x00\x00\x00\xff")
	f.Fuzz(func(t *testing.T, b string) {
		got, err := readTimed(b)
		if err != nil {
			return
		}
		out := shape.appendCBOR(nil, reflect.ValueOf(got))
		again, err := readTimed(string(out))
		if err != nil || !bytes.Equal(shape.appendJSON(nil, reflect.ValueOf(again)), shape.appendJSON(nil, reflect.ValueOf(got))) {
			t.Errorf("%+v becomes %+v, %v", got, again, err)
		}
	})
}
