package tracing

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	trace "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// The spans of real clients' messages are tested in test/monitoring.

const ids = "0123456789abcdef0123456789abcdef-1122334455667788"

var parents = map[string]bool{
	"00-" + ids + "-01":      true,
	"00-" + ids + "-03":      true,
	"01-" + ids + "-01-more": true,
	"00-" + ids + "-00":      false,
	"00-" + ids + "-01-":     false,
	"01-" + ids + "-011":     false,
	"ff-" + ids + "-01":      false,
	"00-" + ids + "-0x":      false,
	"00_" + ids + "-01":      false,
	"00-" + ids:              false,
	"":                       false,

	"00-00000000000000000000000000000000-1122334455667788-01": false,
	"00-0123456789abcdef0123456789abcdef-0000000000000000-01": false,
}

func FuzzParseParent(f *testing.F) {
	for text := range parents {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, sampled := parseParent([]byte(text))
		if want, known := parents[text]; known && sampled != want {
			t.Errorf("%q: sampled is %v", text, sampled)
		}
		if sampled && !strings.EqualFold(text[3:3+len(ids)], fmt.Sprintf("%x-%x", p.traceID, p.spanID)) {
			t.Errorf("%q is read as %x", text, p)
		}
	})
}

// TestQueueIsBounded fills the queue of a tracer that sends nothing, first by bytes, then by count.
func TestQueueIsBounded(t *testing.T) {
	tracer, batch := New(Options{}), make([]byte, maxQueuedBytes/2)
	for range 3 {
		tracer.enqueue(&event{batch: batch})
	}
	for range maxQueued {
		tracer.enqueue(&event{})
	}
	if _, _, dropped := tracer.Counts(); dropped != 3 || tracer.bytes.Load() != maxQueuedBytes {
		t.Errorf("%d dropped, %d bytes queued", dropped, tracer.bytes.Load())
	}
}

func TestCollectorOutage(t *testing.T) {
	var requests atomic.Int32
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= 2 || r.URL.Path != "/otlp/v1/traces" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer collector.Close()
	var log strings.Builder
	x := newExporter(Options{Endpoint: collector.URL + "/otlp/", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	x.client.Timeout = 0
	for range 3 * maxExport {
		x.add(t.Context(), &trace.Span{})
	}
	if x.failed.Load() != 2*maxExport || x.exported.Load() != maxExport ||
		strings.Count(log.String(), "500 Internal") != 1 || !strings.Contains(log.String(), "again") {
		t.Errorf("%d failed, %d exported, log:\n%s", x.failed.Load(), x.exported.Load(), &log)
	}
}
