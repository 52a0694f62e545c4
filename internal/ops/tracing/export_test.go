package tracing

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

func TestCollectorAnswers(t *testing.T) {
	type answer struct {
		status     int
		retryAfter string
		rejected   int64
	}
	busy := answer{status: http.StatusServiceUnavailable}
	for _, c := range []struct {
		answers []answer
		want    string // spans exported and failed of 10, and the pauses
		logged  string
	}{
		{[]answer{{}}, "10 0 []", ""},
		{[]answer{{rejected: 10}}, "0 10 []", "too old"},
		{[]answer{{rejected: 3}}, "7 3 []", "too old"},
		{[]answer{{rejected: 99}}, "0 10 []", "too old"},
		{[]answer{{status: http.StatusBadRequest}}, "0 10 []", "400 Bad"},
		{[]answer{{status: http.StatusInternalServerError}}, "0 10 []", "500 Internal"},
		{[]answer{busy, {status: http.StatusBadGateway}, {status: http.StatusGatewayTimeout}, {}}, "10 0 [250ms 500ms 1s]", ""},
		{[]answer{{status: http.StatusTooManyRequests, retryAfter: "3"}, {rejected: 1}}, "9 1 [3s]", "too old"},
		{[]answer{{status: http.StatusTooManyRequests, retryAfter: "Fri, 31 Dec 9999 23:59:59 GMT"}, {}}, "10 0 [30s]", ""},
		{[]answer{busy, busy, busy, busy, busy}, "0 10 [250ms 500ms 1s 2s]", "503 Service"},
	} {
		next := make(chan answer, len(c.answers))
		for _, a := range c.answers {
			next <- a
		}
		close(next)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			a := <-next
			w.Header().Set("Retry-After", a.retryAfter)
			w.WriteHeader(cmp.Or(a.status, http.StatusOK))
			body, _ := proto.Marshal(&collector.ExportTraceServiceResponse{
				PartialSuccess: &collector.ExportTracePartialSuccess{RejectedSpans: a.rejected, ErrorMessage: "too old"},
			})
			_, _ = w.Write(body)
		}))
		var log strings.Builder
		var pauses []time.Duration
		x := newExporter(Options{Endpoint: server.URL, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		x.client.Timeout, x.pause = 0, func(_ context.Context, d time.Duration) { pauses = append(pauses, d) }
		for range 10 {
			x.add(t.Context(), &trace.Span{})
		}
		x.flush(t.Context())
		server.Close()
		got := fmt.Sprint(x.exported.Load(), x.failed.Load(), pauses)
		if got != c.want || !strings.Contains(log.String(), c.logged) || c.logged == "" && log.Len() > 0 {
			t.Errorf("%v: got %s, want %s; log:\n%s", c.answers, got, c.want, &log)
		}
	}
}
