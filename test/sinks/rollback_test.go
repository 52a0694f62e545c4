package sinks

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// An endpoint that drops repeats by their key takes every record once: those that are sent again after a rollback
// keep their keys, and new ones at the same offsets get others, even with the same content.
func TestIdempotencyKeysAfterARollback(t *testing.T) {
	t.Parallel()
	s := server{harness.StartIn(t, t.TempDir()), t}
	var mu sync.Mutex
	keys, requests := map[string]bool{}, 0
	e := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		keys[r.Header.Get("Idempotency-Key")] = true
		requests++
	}))
	t.Cleanup(e.Close)
	write := func(count int) {
		s.must("POST", "/v1/topics/orders/records", numbered(0, count))
		s.must("POST", "/v1/queues/work/messages", numbered(0, count))
	}
	expect := func(sent, different int) {
		s.must("PUT", "/v1/connect/connectors/topic/resume", nil)
		s.must("PUT", "/v1/connect/connectors/queue/resume", nil)
		harness.Eventually(t, func() error {
			mu.Lock()
			defer mu.Unlock()
			if requests < 2*sent || len(keys) != 2*different {
				return fmt.Errorf("%d requests with %d keys", requests, len(keys))
			}
			return nil
		})
	}
	s.cli("topic", "create", "orders", "--partitions", "1")
	s.cli("queue", "create", "work")
	s.cli("connector", "create", "--stopped", "topic", "connector.class=polylog.HttpSink", "topics=orders", "url="+e.URL)
	s.cli("connector", "create", "--stopped", "queue", "connector.class=polylog.HttpSink", "queues=work", "url="+e.URL)
	write(3)
	rollBack := s.Snapshot()
	write(5)
	expect(8, 8)
	rollBack()
	write(7)
	expect(18, 15)
}
