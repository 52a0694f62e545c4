// Package roundtrip fuzzes a decoder against its encoder.
package roundtrip

import (
	"bytes"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Fuzz checks that the encoding of each seed, and of each value that decode returns, stays the same
// when it is decoded and encoded again. The input itself may differ, since a value can have several forms.
func Fuzz[T any](f *testing.F, decode func([]byte) (T, error), appendTo func(T, []byte) []byte, seeds ...T) {
	check := func(tb testing.TB, value T) {
		encoded := appendTo(value, nil)
		if again, err := decode(encoded); err != nil || !bytes.Equal(appendTo(again, nil), encoded) {
			tb.Fatalf("%+v is written as %x, and read as %+v, %v", value, encoded, again, err)
		}
	}
	for _, seed := range seeds {
		check(f, seed)
		f.Add(appendTo(seed, nil))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if value, err := decode(b); err == nil {
			check(t, value)
		}
	})
}

// FuzzFields is Fuzz for a type that describes its format to a codec.Fields.
func FuzzFields[T any](f *testing.F, fields func(*T, *codec.Fields), seeds ...*T) {
	Fuzz(f, func(b []byte) (*T, error) {
		value, r := new(T), codec.NewReader(b)
		r.Fields(func(c *codec.Fields) { fields(value, c) })
		return value, r.Close()
	}, func(value *T, dst []byte) []byte {
		return codec.AppendFields(dst, func(c *codec.Fields) { fields(value, c) })
	}, seeds...)
}

// Restorer is a state machine that is restored from the pages of a checkpoint.
type Restorer interface {
	RestorePage(key, value []byte) error
	Restored() error
}

// FuzzPage checks that no page makes a new state machine panic, and that a page which is accepted
// is refused with another version in its first byte.
func FuzzPage[S Restorer](f *testing.F, create func() S, version byte, keys ...[]byte) {
	for _, key := range keys {
		for size := range 24 { // of which one is the size of a page with empty fields
			f.Add(key, append([]byte{version}, make([]byte, size)...))
		}
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if s := create(); s.RestorePage(key, value) == nil && s.Restored() == nil &&
			create().RestorePage(key, append([]byte{^version}, value[1:]...)) == nil {
			t.Error("a page of an unknown version is accepted")
		}
	})
}
