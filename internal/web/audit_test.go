package web

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

func TestAudit(t *testing.T) {
	var out strings.Builder
	h := audited(audit.New(slog.New(slog.NewTextHandler(&out, nil)), clock.System()),
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/secret" {
				w.WriteHeader(http.StatusForbidden)
			}
		}))
	for request, line := range map[string]string{
		"PUT /v1/users/get":               `event=change protocol=http client=192.0.2.1 operation="PUT /v1/users/get"`,
		"GET /secret":                     `event=denied protocol=http client=192.0.2.1 operation="GET /secret" error="403 Forbidden"`,
		"POST /v1/mirror/summary":         "",
		"GET /v1/users":                   "",
		"POST /api/exchanges/x/y/publish": "",
	} {
		out.Reset()
		method, path, _ := strings.Cut(request, " ")
		r := httptest.NewRequest(method, path, strings.NewReader(`{"password":"hidden"}`))
		r.SetBasicAuth("root", "hidden")
		h.ServeHTTP(httptest.NewRecorder(), r)
		if got := out.String(); (got != "") != (line != "") || !strings.Contains(got, line) || strings.Contains(got, "hidden") {
			t.Errorf("%s: %q, want %q", request, got, line)
		}
	}
}
