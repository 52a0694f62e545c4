// Package testlog has the logger for servers that run inside a test (test-only).
package testlog

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// New returns a logger that fails the test if the server recovers from a panic, and discards
// all else. The server must stop before the test ends.
func New(t testing.TB) *slog.Logger { return slog.New(failOnPanic{t}) }

type failOnPanic struct{ t testing.TB }

func (failOnPanic) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }
func (h failOnPanic) WithAttrs([]slog.Attr) slog.Handler         { return h }
func (h failOnPanic) WithGroup(string) slog.Handler              { return h }

func (h failOnPanic) Handle(_ context.Context, r slog.Record) error {
	if r.Message != listen.PanicMessage {
		return nil
	}
	var details strings.Builder
	r.Attrs(func(a slog.Attr) bool {
		details.WriteString("\n" + a.String())
		return true
	})
	h.t.Errorf("the Polylog server %s:%s", r.Message, &details)
	return nil
}
