package opstest

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestHTTPSinkGetsAWindowedKeyWhole(t *testing.T) {
	t.Parallel()
	var key atomic.Value
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { key.Store(r.Header.Get("Polylog-Key")) }))
	t.Cleanup(endpoint.Close)
	n := single(t)
	n.runSQL(`CREATE STREAM clicks (page STRING) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON', RETENTION_MS=-1);
		CREATE TABLE minutes WITH (KAFKA_TOPIC='minutes') AS SELECT page, COUNT(*) AS n FROM clicks WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY page;
		INSERT INTO clicks (ROWTIME, page) VALUES (1000, 'a')`)
	n.createSink("minutes", map[string]string{
		"connector.class": "io.confluent.connect.http.HttpSinkConnector", "http.api.url": endpoint.URL, "key.converter": "StringConverter",
	})
	n.eventually("the sink has sent the row", func() bool { return key.Load() != nil })
	if got, want := key.Load(), "a%00%00%00%00%00%00%00%00"; got != want {
		t.Errorf("the sink has sent the key %q, want %q", got, want)
	}
}
