package types

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/polylog-mq/polylog/internal/lib/twos"
)

func TestValuesSurviveTheirEncoding(t *testing.T) {
	value := rapid.OneOf(
		rapid.Just(NullValue),
		rapid.Map(rapid.Int64(), func(i int64) Value { return Value{Int: i} }),
		rapid.Map(rapid.IntRange(0, 20000), func(n int) Value { return Value{Bytes: bytes.Repeat([]byte{byte(n)}, n)} }),
	)
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(value, 0, 5).Draw(t, "values")
		var plain []byte
		nested, start := BeginNested([]byte("x"))
		for _, v := range want {
			plain, nested = AppendValue(plain, v), AppendValue(nested, v)
		}
		array := Value{Bytes: plain}
		if !bytes.Equal(EndNested(nested, start), AppendValue([]byte("x"), array)) {
			t.Fatal("EndNested and AppendValue encode differently")
		}
		same := func(a, b Value) bool { return a.Null == b.Null && a.Int == b.Int && bytes.Equal(a.Bytes, b.Bytes) }
		if !slices.EqualFunc(slices.Collect(array.Elements()), want, same) || array.Len() != len(want) {
			t.Fatal("the elements differ")
		}
		for i, v := range append(want, NullValue) {
			if !same(array.Element(i), v) {
				t.Fatalf("element %d differs", i)
			}
		}
	})
}

func TestTheStoredEncodingDoesNotChange(t *testing.T) {
	var got []byte
	for _, v := range []Value{NullValue, {Int: -1}, {}, DoubleValue(1), {Bytes: []byte("ab")}} {
		got = AppendValue(got, v)
	}
	if want := "\x00\x01\x01\x01\x00\x02\x00\x00\x00\x00\x00\x00\xf0\x3f\x04ab"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDecimals(t *testing.T) {
	for _, c := range []struct {
		text             string
		precision, scale int
		rounding         Rounding
		want             string
		err              error
	}{
		{"1.5", 4, 2, Exact, "1.50", nil},
		{"-.05", 2, 2, Exact, "-0.05", nil},
		{"0.050", 2, 2, Exact, "0.05", nil},
		{"+15e-1", 30, 2, Exact, "1.50", nil},
		{"-128", 30, 0, Exact, "-128", nil},
		{"-1.005", 4, 2, HalfUp, "-1.01", nil},
		{"1e-2000000000", 4, 2, HalfUp, "0.00", nil},
		{"1.005", 4, 2, Exact, "", ErrInexact},
		{"99.995", 4, 2, HalfUp, "", ErrOverflow},
		{"1e2000000000", 4, 2, HalfUp, "", ErrOverflow},
		{strings.Repeat("9", 20), 18, 0, Exact, "", ErrOverflow},
		{".-5", 4, 2, Exact, "", ErrNotANumber},
		{"", 4, 2, Exact, "", ErrNotANumber},
	} {
		typ := DecimalOf(c.precision, c.scale)
		v, err := ParseDecimal(new(Arena), typ, []byte(c.text), c.rounding)
		if !errors.Is(err, c.err) {
			t.Errorf("%q as %s: error %v, want %v", c.text, typ, err, c.err)
		} else if err == nil && string(AppendDecimal(nil, typ, v)) != c.want {
			t.Errorf("%q as %s: got %s, want %s", c.text, typ, AppendDecimal(nil, typ, v), c.want)
		}
	}
}

func TestTwosComplementIsShortest(t *testing.T) {
	for n, want := range map[int64]string{0: "\x00", 127: "\x7f", 128: "\x00\x80", -1: "\xff", -128: "\x80", -129: "\xff\x7f"} {
		got := twos.Append(nil, big.NewInt(n))
		if string(got) != want || twos.Set(new(big.Int), got).Int64() != n {
			t.Errorf("%d: got %q, want %q", n, got, want)
		}
	}
}

func TestDoublesPrintAsInJava(t *testing.T) {
	for want, f := range map[string]float64{
		"0.0": 0, "1.0": 1, "0.001": 1e-3, "9999999.0": 9999999, "1.0E7": 1e7, "-1.25E-4": -1.25e-4, "1.0E100": 1e100, "4.9E-324": 5e-324,
		"NaN": math.NaN(), "-Infinity": math.Inf(-1),
	} {
		if got := AppendDouble([]byte("."), f); string(got) != "."+want {
			t.Errorf("got %s, want .%s", got, want)
		}
	}
}

func TestAnArenaKeepsValuesAcrossChunks(t *testing.T) {
	var a Arena
	var kept [][]byte
	for n := range 3000 {
		kept = append(kept, a.Copy(bytes.Repeat([]byte{byte(n)}, n)))
	}
	for n, b := range kept {
		if len(b) != n || bytes.Count(b, []byte{byte(n)}) != n {
			t.Fatalf("value %d was overwritten", n)
		}
	}
}

func TestTypesSurviveJSON(t *testing.T) {
	want := StructOf(Field{"a`b", MapOf(StringType, ArrayOf(DecimalOf(20, 2)))})
	data, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	got := new(Type)
	if err := json.Unmarshal(data, got); err != nil || !got.Equal(want) {
		t.Fatalf("got %s, error %v", got, err)
	}
	if text := "STRUCT<`a``b` MAP<STRING, ARRAY<DECIMAL(20, 2)>>>"; got.String() != text {
		t.Errorf("got %s, want %s", got, text)
	}
}
