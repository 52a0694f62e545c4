package kinesis

import (
	"net/http"
	"testing"
)

// discard is a client that drops answers.
type discard struct{ b *testing.B }

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(b []byte) (int, error) { return len(b), nil }

func (d discard) WriteHeader(status int) {
	if status != http.StatusOK {
		d.b.Fatal(status)
	}
}

// BenchmarkRecords puts 500 records of 200 bytes, and gets some 5,000.
func BenchmarkRecords(b *testing.B) {
	c := newClient(b, 2)
	for range 20 {
		c.want("PutRecords", records(500, 200), `"FailedRecordCount":0`)
	}
	for _, op := range [][2]string{{"GetRecords", c.iterator(0, `"TRIM_HORIZON"`)}, {"PutRecords", records(500, 200)}} {
		b.Run(op[0], func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c.server.ServeHTTP(discard{b}, c.request("/", op[0], op[1]))
			}
		})
	}
}
