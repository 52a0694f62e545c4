package fields

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// stored returns a record as the log gives it back.
func stored(t *testing.T, r record.Record) (out record.Record) {
	t.Helper()
	var b record.Builder
	b.Add(r)
	batch, err := b.Batch()
	if err == nil {
		err = record.Records(batch, func(r record.Record) error {
			out = r.Clone()
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Any fields survive the round trip through a record.
func TestFieldsComeBack(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	words := []string{
		"", "key", "value", "payload", "body", "data", "a", "b", "\xff", "é", "\"\\\n\x01", "redis.fields", "amqp.x", "{}", "\x00",
		"header.key", "header.value", "header.header.key", "header.body",
	}
	var p Packer
	for range 50_000 {
		fields := make([][]byte, 2*(1+rng.IntN(5)))
		if rng.IntN(50) == 0 {
			fields = make([][]byte, 60)
		}
		for i := range fields {
			fields[i] = []byte(words[rng.IntN(len(words))])
			if rng.IntN(20) == 0 {
				fields[i] = fmt.Append(nil, rng.Uint64())
			}
		}
		r := stored(t, p.Pack(fields))
		got := Unpack(nil, &r)
		if !slices.EqualFunc(got, fields, slices.Equal[[]byte]) {
			t.Fatalf("%q comes back as %q", fields, got)
		}
	}
}

// TestReadableForOthers checks the value and key that other protocols see.
func TestReadableForOthers(t *testing.T) {
	for _, c := range []struct{ fields, value, key string }{
		{"value v", "v", ""},
		{"key k value v", "v", "k"},
		{"any v", "v", ""},
		{"id 7 payload p key k", "p", "k"},
		{"name Ada age 36", `{"name":"Ada","age":"36"}`, ""},
		{"key k name Ada", `{"key":"k","name":"Ada"}`, "k"},
	} {
		var p Packer
		var fields [][]byte
		for w := range strings.FieldsSeq(c.fields) {
			fields = append(fields, []byte(w))
		}
		if r := p.Pack(fields); string(r.Value) != c.value || string(r.Key) != c.key {
			t.Errorf("%s: %q=%q", c.fields, r.Key, r.Value)
		}
	}
}

// Records from other protocols map to fields, and a forged layout header does no harm.
func TestForeignRecords(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	var h record.Headers
	h.Add("trace", []byte("1"))
	r := record.Record{Key: []byte("k"), Value: []byte("v"), Headers: h}
	if got := fmt.Sprintf("%q", Unpack(nil, &r)); got != `["key" "k" "value" "v" "trace" "1"]` {
		t.Errorf("the fields are %s", got)
	}
	if got := Unpack(nil, &record.Record{}); len(got) != 2 {
		t.Errorf("an empty record has the fields %q", got)
	}
	for range 50_000 {
		layout := make([]byte, rng.IntN(6))
		for i := range layout {
			layout[i] = byte(rng.IntN(5))
		}
		value := []byte([]string{`{"a":"b"}`, `{"a":"\u00`, `{"a"`, "\x01a\x01", "\x09"}[rng.IntN(5)])
		var h record.Headers
		h.Add(headerFields, layout)
		h.Add("x", nil)
		if got := Unpack(nil, &record.Record{Value: value, Headers: h}); len(got)%2 != 0 || len(got) == 0 {
			t.Fatalf("layout %v of %q: %q", layout, value, got)
		}
	}
}

// A key or header that a Kafka program adds to an entry's record appears as an extra field, and
// does not hide an original field.
func TestForwardedEntries(t *testing.T) {
	var p Packer
	r := stored(t, p.Pack([][]byte{[]byte("name"), []byte("Ada"), []byte("age"), []byte("36")}))
	r.Key = []byte("k")
	r.Headers.Add("hop", []byte("1"))
	r.Headers.Add("name", []byte("Bob"))
	if got := fmt.Sprintf("%s", Unpack(nil, &r)); got != "[name Ada age 36 key k hop 1 header.name Bob]" {
		t.Errorf("the fields are %s", got)
	}
}

func TestAnAddedKeyIsNotHiddenByAnAddedHeader(t *testing.T) {
	var p Packer
	r := stored(t, p.Pack(bytes.Fields([]byte("value v header.key h"))))
	r.Key = []byte("k")
	r.Headers.Add("key", []byte("x"))
	if got := fmt.Sprintf("%s", Unpack(nil, &r)); got != "[value v header.key h header.header.key x key k]" {
		t.Errorf("the fields are %s", got)
	}
}

// TestForwardedHeaders: an entry's value keeps its field name whatever happens to the headers.
func TestForwardedHeaders(t *testing.T) {
	for _, c := range []struct{ fields, dropped, added, want string }{
		{"a 1 b 2 payload p", "a", "", "[b 2 payload p]"},
		{"a 1 body p key k", "a", "", "[body p key k]"},
		{"key k body p", "key", "", "[body p]"},
		{"body p", "", "body header.body key", "[body p header.body x header.header.body x header.key x]"},
		{"value v", "", "key header.key", "[value v header.key x header.header.key x]"},
		{"value v header.key h", "", "key value", "[value v header.key h header.header.key x header.value x]"},
		{"key k value v header.key h", "", "key", "[key k value v header.key h header.header.key x]"},
		{"value v value w", "", "key", "[value v value w header.key x]"},
		{"a 1 b 2", "", "a header.a value", "[a 1 b 2 header.a x header.header.a x header.value x]"},
	} {
		var p Packer
		written := stored(t, p.Pack(bytes.Fields([]byte(c.fields))))
		r := record.Record{Key: written.Key, Value: written.Value}
		if c.dropped == "key" {
			r.Key = nil
		}
		for name, value := range written.Headers.All() {
			if string(name) != c.dropped {
				r.Headers.Add(string(name), value)
			}
		}
		for name := range strings.FieldsSeq(c.added) {
			r.Headers.Add(name, []byte("x"))
		}
		if got := fmt.Sprintf("%s", Unpack(nil, &r)); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// Commit 2fcfbc7 stored a repeated field name as a header. When such a record is read, the
// header's name must not be escaped.
func TestLayoutWithoutPadding(t *testing.T) {
	r := record.Record{Value: []byte("p")}
	r.Headers.Add(headerFields, []byte("\x01\x00\x00body"))
	r.Headers.Add("body", []byte("q"))
	if got := fmt.Sprintf("%s", Unpack(nil, &r)); got != "[body p body q]" {
		t.Errorf("the fields are %s", got)
	}
}
