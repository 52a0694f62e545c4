package diagnostics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// RecentLog keeps the latest lines of a node's log, without the values that a bundle must not hold. The zero value is
// ready for use, and safe for concurrent use.
type RecentLog struct {
	mu sync.Mutex
	// lines[next] is the oldest line once there are logLines.
	lines []string
	next  int
}

// Tee returns a logger that writes to l, from level Info on, and then to log.
func (l *RecentLog) Tee(log *slog.Logger) *slog.Logger {
	return slog.New(slog.NewMultiHandler(logHandler{log: l}, log.Handler()))
}

// Write writes the lines, the oldest first.
func (l *RecentLog) Write(w io.Writer) error {
	l.mu.Lock()
	lines := slices.Concat(l.lines[l.next:], l.lines[:l.next])
	l.mu.Unlock()
	_, err := io.WriteString(w, strings.Join(lines, ""))
	return err
}

func (l *RecentLog) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) < logLines {
		l.lines = append(l.lines, line)
		return
	}
	l.lines[l.next] = line
	l.next = (l.next + 1) % logLines
}

// nameKeys are the keys whose values name a client, an object or a state. A text under any other key is omitted,
// unless one of opaqueLayers has logged it.
var nameKeys = []string{
	"protocol", "client", "client_id", "address", "vhost", "tenant", "queue", "exchange", "topic", "stream", "partition", "group",
	"connector", "mirror", "shovel", "upstream", "query", "job", "task", "kind", "name", "holding", "outcome", "while", "advice",
}

// opaqueLayers start the names of the packages that never look inside a message or a client's login.
var opaqueLayers = []string{"store", "replica", "cluster/", "broker/tiers", "server.(*watermark)"}

type logHandler struct {
	log   *RecentLog
	attrs []slog.Attr
}

// Enabled implements slog.Handler.
func (logHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithAttrs implements slog.Handler.
func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logHandler{h.log, slices.Concat(h.attrs, attrs)}
}

// WithGroup implements slog.Handler. The recent log has no groups.
func (h logHandler) WithGroup(string) slog.Handler { return h }

// Handle implements slog.Handler. It leaves out the audit log, which repeats whatever a client gave as its name.
func (h logHandler) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "audit" {
		return nil
	}
	frame, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	_, function, _ := strings.Cut(frame.Function, "/polylog/internal/")
	opaque := slices.ContainsFunc(opaqueLayers, func(layer string) bool { return strings.HasPrefix(function, layer) })
	line := fmt.Appendf(nil, "%s %s %q", r.Time.UTC().Format(time.RFC3339Nano), r.Level, hideQuoted(r.Message))
	add := func(a slog.Attr) bool {
		line = fmt.Appendf(line, " %s=%s", a.Key, safeValue(a, opaque))
		return true
	}
	for _, a := range h.attrs {
		add(a)
	}
	r.Attrs(add)
	text := hideURLSecrets(string(line))
	h.log.add(strings.ToValidUTF8(text[:min(len(text), maxLineBytes)], "") + "\n")
	return nil
}

// safeValue formats as much of a value as cannot hold a secret or a part of a message.
func safeValue(a slog.Attr, opaque bool) string {
	value := a.Value.Resolve()
	switch kind := value.Kind(); {
	case kind != slog.KindString && kind != slog.KindAny && kind != slog.KindGroup:
		return value.String()
	case a.Key == "stack":
		return fmt.Sprintf("%q", stackWord.ReplaceAllString(value.String(), ""))
	case slices.Contains(nameKeys, a.Key):
		return fmt.Sprintf("%q", value.String())
	case opaque:
		return fmt.Sprintf("%q", hideQuoted(value.String()))
	}
	err, _ := value.Any().(error)
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Sprintf("%q", Omitted+": "+errno.Error())
	}
	return Omitted
}
