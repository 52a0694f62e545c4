package listen

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
)

// LogErrors sends the errors of an HTTP server to log. It leaves out TLS handshakes that end before
// they start: those are port probes, or clients that package mismatch has refused and logged.
func LogErrors(s *http.Server, log *slog.Logger) {
	s.ErrorLog = slog.NewLogLogger(withoutProbes{log.Handler()}, slog.LevelInfo)
}

type withoutProbes struct{ slog.Handler }

// Handle implements slog.Handler.
func (h withoutProbes) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "http: TLS handshake error") && strings.HasSuffix(r.Message, ": EOF") {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}
