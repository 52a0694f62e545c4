package polylogtest_test

import (
	"net/http"
	"testing"

	"github.com/polylog-mq/polylog/polylogtest"
)

func TestStart(t *testing.T) {
	a, b := polylogtest.Start(t), polylogtest.Start(t)
	if a.Kafka == b.Kafka || a.HTTP == b.HTTP {
		t.Errorf("two servers are one: %+v, %+v", a, b)
	}
	for _, s := range []*polylogtest.Server{a, b} {
		resp, err := http.Get(s.HTTP + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("/readyz answers %s", resp.Status)
		}
	}
}

func BenchmarkStart(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		b.Run("", func(b *testing.B) { polylogtest.Start(b) })
	}
}
