package web_test

import (
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
	"github.com/polylog-mq/polylog/internal/web"
)

// start starts a server that keeps its data in memory.
func start(t *testing.T) *server.Server {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, Logger: testlog.New(t), Version: "v1", FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

func get(t *testing.T, h http.Handler, path string) (int, string) {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr = "127.0.0.1:5"
	h.ServeHTTP(w, r)
	body, err := io.ReadAll(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.Code, string(body)
}

func TestServing(t *testing.T) {
	s := start(t)
	h := web.New(s)
	for _, c := range []struct {
		path   string
		status int
		want   []string
	}{
		{"/livez", 200, []string{"ok\n"}},
		{"/readyz", 200, []string{"ok\n"}},
		{"/readyz?for=consumers", 200, []string{"ok\n"}},
		{"/readyz?for=producers", 200, []string{"ok\n"}},
		{"/readyz?for=consumer", 400, []string{"consumers or producers"}},
		{"/v1/node", 200, []string{`"version": "v1"`, `"state": "serving"`, `"kafka": "127.0.0.1:`, `"node": 1`, `"state": "ok"`}},
		{"/v1/nothing", 404, []string{"there is no GET /v1/nothing"}},
		{"/nothing", 404, nil},
		{"/", 200, []string{"/metrics"}},
		{"/metrics", 200, []string{
			`polylog_build_info{go="go`, "polylog_ready 1", "polylog_topics 0", "polylog_wal_flushes_total", "polylog_disk_state 0",
			`polylog_files{kind="wal"}`, "process_resident_memory_bytes", "go_goroutines",
		}},
	} {
		status, body := get(t, h, c.path)
		if status != c.status {
			t.Errorf("%s: status %d, want %d", c.path, status, c.status)
		}
		for _, want := range c.want {
			if !strings.Contains(body, want) {
				t.Errorf("%s: no mention of %q in\n%.2000s", c.path, want, body)
			}
		}
	}
	s.Stop()
	for _, path := range []string{"/readyz", "/readyz?for=consumers", "/readyz?for=producers"} {
		if status, body := get(t, h, path); status != 503 || body != "the server is stopping\n" {
			t.Errorf("%s of a stopped server: %d %q", path, status, body)
		}
	}
	if status, _ := get(t, h, "/livez"); status != 200 {
		t.Errorf("/livez of a server that stops: %d", status)
	}
}

// TestRecovering: all routes respond before the data folder is open.
func TestRecovering(t *testing.T) {
	h := web.New(&server.Server{})
	if status, body := get(t, h, "/readyz"); status != 503 || body != "the server is starting\n" {
		t.Errorf("/readyz: %d %q", status, body)
	}
	if status, _ := get(t, h, "/livez"); status != 200 {
		t.Errorf("/livez: %d", status)
	}
	if status, body := get(t, h, "/metrics"); status != 200 || !strings.Contains(body, "polylog_ready 0") {
		t.Errorf("/metrics: %d", status)
	}
	status, body := get(t, h, "/v1/node")
	var n struct {
		State string
		Disk  any
	}
	if err := json.Unmarshal([]byte(body), &n); err != nil || status != 200 || n.State != "starting" || n.Disk != nil {
		t.Errorf("/v1/node: %d %s (%v)", status, body, err)
	}
}

func TestConsoleLinksToTheManualOnlyIfThereIsOne(t *testing.T) {
	s := start(t)
	for name, pages := range map[string]fs.FS{"with a manual": fstest.MapFS{}, "without": nil} {
		_, page := get(t, web.WithManual(pages, "v1", web.New(s)), "/nothing")
		if !strings.Contains(page, "Light or dark") || strings.Contains(page, `href="manual/`) != (pages != nil) {
			t.Errorf("%s, the page is:\n%s", name, page)
		}
	}
}
