package inspect

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestOpaqueValues(t *testing.T) {
	for want, values := range map[Opaque][]string{
		{}: {
			"", `{"name":"Müller"}`, "two\r\n\tlines", "\x1b[31mred", "x" + strings.Repeat("ü", sampleBytes), "\ufffd", "OrderWasCanceled",
			"0123456789abcdef0123456789abcdef", "Order-2024-Abcd1", "QUJD1w==", "OrderCreatedEventV2", "Customer=Berg123",
		},
		{Binary: 1}: {"\x00", "\x08\x96\x01", "eight ok\xff", "ends within \xc3", "a long text with \x01 in the middle of it"},
		{Base64: 1}: {"aGVsbG8gd29ybGQ=", "aGVsbG8g\r\nd29ybGQ=\n", strings.Repeat("eyJhIjox", sampleBytes)},
	} {
		for _, value := range values {
			var got Opaque
			got.count([]byte(value))
			if got != want {
				t.Errorf("%.40q counts as %+v, want %+v", value, got, want)
			}
		}
	}
}

func TestInflate(t *testing.T) {
	const text = "twenty bytes of text"
	var asGzip, asZlib, bare bytes.Buffer
	bareWriter, _ := flate.NewWriter(&bare, flate.DefaultCompression)
	for _, w := range []io.WriteCloser{gzip.NewWriter(&asGzip), zlib.NewWriter(&asZlib), bareWriter} {
		io.WriteString(w, text)
		w.Close()
	}
	var f inflater // shared, so that each reader is reused after successes and failures
	for range 2 {
		for _, c := range []struct {
			header, encoding string
			value            []byte
			ok               bool
		}{
			{"content-encoding", "gzip", asGzip.Bytes(), true},
			{"content-encoding", "gzip", asGzip.Bytes()[:14], false},
			{"Content-Encoding", "X-GZIP", asGzip.Bytes(), true},
			{"content-encoding", "gzip", nil, false},
			{"content_encoding", "gzip:UTF-8", asGzip.Bytes(), true},
			{"content-encoding", "deflate", bare.Bytes(), true},
			{"content-encoding", "deflate", []byte("\xff\xff\xff"), false},
			{"content-encoding", "deflate, UTF-8", asZlib.Bytes(), true},
			{"content-encoding", "deflate", nil, false},
			{"content-encoding", "utf-8", asGzip.Bytes(), false},
			{"content-language", "gzip", asGzip.Bytes(), false},
		} {
			rec := &record.Record{Value: c.value}
			rec.Headers.Add(c.header, []byte(c.encoding))
			for _, f.limit = range []int64{int64(len(text)), 6} {
				got, cut, ok := f.inflate(rec)
				if ok != c.ok || ok && (string(got) != text[:f.limit] || cut != (f.limit == 6)) {
					t.Errorf("%s: %s, limit %d: %q, cut %t, ok %t", c.header, c.encoding, f.limit, got, cut, ok)
				}
			}
		}
	}
}
