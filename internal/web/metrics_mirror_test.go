package web_test

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/web"
)

// addMirror lets a server mirror a queue, and waits until every family of mirrors has a series.
func addMirror(t *testing.T, s *server.Server) {
	from := start(t)
	manage(t, from, "PUT", "/api/queues/%2F/copied", `{"durable":true}`)
	source := httptest.NewServer(web.New(from))
	t.Cleanup(source.Close)
	manage(t, s, "PUT", "/v1/mirrors/main", `{"from": ["`+source.URL+`"], "intervalMs": 100}`)
	t.Cleanup(func() { manage(t, s, "POST", "/v1/mirrors/main/delete", `{"deleteTopics": true}`) })
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for page := ""; !strings.Contains(page, "polylog_mirror_offsets_age_seconds{") ||
		!strings.Contains(page, "polylog_mirror_items_age_seconds{"); <-poll.C {
		page = scrape(t, s, "/metrics/per-object")
	}
}
