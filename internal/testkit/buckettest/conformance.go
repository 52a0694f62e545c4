package buckettest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Conformance tests what bucket.Bucket promises. open returns a new, empty bucket.
func Conformance(t *testing.T, open func(t *testing.T) bucket.Bucket) {
	for name, test := range map[string]func(*testing.T, bucket.Bucket){
		"ranges": testRanges, "replace and delete": testReplaceAndDelete, "list": testList,
		"invalid keys": testInvalidKeys, "ended context": testEndedContext,
	} {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func put(t *testing.T, b bucket.Bucket, key, value string) {
	t.Helper()
	if err := b.Put(t.Context(), key, []byte(value)); err != nil {
		t.Fatal(err)
	}
}

func testRanges(t *testing.T, b bucket.Bucket) {
	put(t, b, "a/digits", "0123456789")
	put(t, b, "empty", "")
	for _, c := range []struct {
		key            string
		offset, length int64
		want           string
	}{
		{"a/digits", 0, -1, "0123456789"},
		{"a/digits", 0, 1, "0"},
		{"a/digits", 3, 4, "3456"},
		{"a/digits", 7, -1, "789"},
		{"a/digits", 7, 100, "789"},
		{"a/digits", 7, math.MaxInt64, "789"},
		{"a/digits", 3, 0, ""},
		{"a/digits", 10, 1, ""},
		{"a/digits", 50, -1, ""},
		{"empty", 0, -1, ""},
		{"empty", 0, 5, ""},
	} {
		if got, err := b.Get(t.Context(), c.key, c.offset, c.length); err != nil || string(got) != c.want {
			t.Errorf("%d bytes at %d of %s: %q, %v; want %q", c.length, c.offset, c.key, got, err, c.want)
		}
	}
	for _, key := range []string{"missing", "a", "b/missing"} {
		if _, err := b.Get(t.Context(), key, 0, 0); !errors.Is(err, bucket.ErrNotFound) {
			t.Errorf("reading %s: %v", key, err)
		}
	}
}

func testReplaceAndDelete(t *testing.T, b bucket.Bucket) {
	put(t, b, "a/b", "a longer value")
	data := []byte("short")
	if err := b.Put(t.Context(), "a/b", data); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the bucket shares no memory with its callers
		clear(data)
		var err error
		data, err = b.Get(t.Context(), "a/b", 0, -1)
		if err != nil || string(data) != "short" {
			t.Fatalf("after a second put: %q, %v", data, err)
		}
	}
	for _, key := range []string{"a/b", "a/b", "never/written"} {
		if err := b.Delete(t.Context(), key); err != nil {
			t.Errorf("deleting %s: %v", key, err)
		}
	}
	if _, err := b.Get(t.Context(), "a/b", 0, -1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
}

func testList(t *testing.T, b bucket.Bucket) {
	keys := []string{"a-1", "a.x", "a/b/c", "a/b0", "a0", "b/1"} // "-" and "." sort before "/", digits after
	for _, key := range slices.Backward(keys) {
		put(t, b, key, key)
	}
	for prefix, want := range map[string][]string{
		"": keys, "a": keys[:5], "a/": keys[2:4], "a/b": keys[2:4], "a/b/": keys[2:3], "b/1": keys[5:], "c/": nil,
	} {
		var got []string
		err := b.List(t.Context(), prefix, func(i bucket.Info) error {
			got = append(got, i.Key)
			if i.Size != int64(len(i.Key)) {
				return fmt.Errorf("%s has size %d", i.Key, i.Size)
			}
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("prefix %q: %q, %v; want %q", prefix, got, err, want)
		}
	}
	calls, stop := 0, errors.New("stop")
	if err := b.List(t.Context(), "", func(bucket.Info) error {
		calls++
		return stop
	}); !errors.Is(err, stop) || calls != 1 {
		t.Errorf("a list that is stopped: %v after %d calls", err, calls)
	}
}

// callAll returns the errors of all four methods for a key.
func callAll(ctx context.Context, b bucket.Bucket, key string) map[Op]error {
	_, err := b.Get(ctx, key, 0, -1)
	return map[Op]error{
		Get: err, Put: b.Put(ctx, key, nil), Delete: b.Delete(ctx, key), List: b.List(ctx, key, func(bucket.Info) error { return nil }),
	}
}

// AllFail checks that all four methods of a bucket fail with an error.
func AllFail(ctx context.Context, t *testing.T, b bucket.Bucket, key string, want error) {
	t.Helper()
	for op, err := range callAll(ctx, b, key) {
		if !errors.Is(err, want) {
			t.Errorf("%s %q: %v; want %v", op, key, err, want)
		}
	}
}

func testInvalidKeys(t *testing.T, b bucket.Bucket) {
	for _, key := range []string{"/a", "a//b", "../a", "a/../b", ".hidden", `a\b`, "a b", "ä"} {
		AllFail(t.Context(), t, b, key, bucket.ErrInvalid)
	}
	if _, err := b.Get(t.Context(), "a", -1, 1); !errors.Is(err, bucket.ErrInvalid) {
		t.Errorf("a negative offset: %v", err)
	}
}

func testEndedContext(t *testing.T, b bucket.Bucket) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	AllFail(ctx, t, b, "a", context.Canceled)
	AllFail(ctx, t, b, "a", bucket.ErrUnavailable)
}
