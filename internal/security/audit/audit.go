// Package audit records failed logins, denied requests and changes of definitions, in one
// format for every protocol. Because it sees every failed login of the node, it also decides
// how long the answer to one is delayed.
//
// Callers pass names, never passwords, tokens or message bodies. docs/operate/security.md
// describes the lines, and docs/adr/0031-audit-and-tokens.md gives the reasons.
package audit

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Entry describes a request and its client. Empty fields are left out of the log line.
type Entry struct {
	Protocol string
	// Who is the client. In a failed login its name is the one that was claimed.
	Who access.Principal
	// Operation is the protocol's name of the request, or of the login mechanism.
	Operation string
	// Target is what the request is about; see Of.
	Target string
	// Error says why the request failed, wholly or in part.
	Error string
}

// Of names a resource as the target of an entry.
func Of(t access.Type, name string) string {
	if t == access.Cluster {
		return t.String()
	}
	return t.String() + " '" + clip(name) + "'"
}

// Changes reports whether an action changes definitions, as opposed to reading them or
// moving messages.
func Changes(a access.Action) bool {
	return a == access.Create || a == access.Delete || a == access.Alter || a == access.AlterConfigs || a == access.Admin
}

// Log is the audit log of a node. All methods may be called from any goroutine. They pass
// their line to the logger before they return. A nil Log records nothing and delays nobody.
type Log struct {
	out   *slog.Logger
	clock clock.Clock

	mu       sync.Mutex
	failures failures
	// The current rate-limit window: its start, the refusals logged in it, and the number
	// suppressed.
	began      time.Duration
	written    map[Entry]struct{}
	suppressed int
}

// New returns a log that writes to out, at level Info.
func New(out *slog.Logger, c clock.Clock) *Log {
	return &Log{out: out, clock: c, failures: failures{}, began: c.Mono(), written: map[Entry]struct{}{}}
}

// Changed records a permitted request that changes definitions. It is never suppressed.
func (l *Log) Changed(e Entry) {
	if l != nil {
		l.write("change", e.clipped())
	}
}

// Denied records a request that was refused for lack of a permission or of a login.
func (l *Log) Denied(e Entry) {
	if l != nil {
		l.refused("denied", e.clipped())
	}
}

// LoginFailed records a failed login and returns how long the caller must delay its answer.
func (l *Log) LoginFailed(e Entry) time.Duration {
	if l == nil {
		return 0
	}
	l.refused("login-failed", e.clipped())
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failures.delay(e.Who, l.clock.Mono())
}

// FailLogin is LoginFailed for a caller that may block: it returns when the delay has passed
// or cancel is closed.
func (l *Log) FailLogin(e Entry, cancel <-chan struct{}) {
	if l == nil {
		return
	}
	passed := make(chan struct{})
	timer := l.clock.AfterFunc(l.LoginFailed(e), func() { close(passed) })
	defer timer.Stop()
	select {
	case <-passed:
	case <-cancel:
	}
}

// Flush writes the number of suppressed refusals, which otherwise waits for the first refusal
// of a later window.
func (l *Log) Flush() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endWindow()
}

// refused logs a refusal, unless the current window already has the same refusal or is full.
// Any client can cause refusals, and must not be able to fill the disk with them.
func (l *Log) refused(event string, e Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.clock.Mono()-l.began >= window {
		l.endWindow()
	}
	if _, repeated := l.written[e]; repeated || len(l.written) >= maxRefusals {
		l.suppressed++
		return
	}
	l.written[e] = struct{}{}
	l.write(event, e)
}

func (l *Log) endWindow() {
	if l.suppressed > 0 {
		l.out.Info("audit", "event", "suppressed", "refusals", l.suppressed)
	}
	clear(l.written)
	l.began, l.suppressed = l.clock.Mono(), 0
}

func (l *Log) write(event string, e Entry) {
	var attrs []any
	for _, field := range [...][2]string{
		{"event", event},
		{"protocol", e.Protocol},
		{"client", e.Who.Host},
		{"user", e.Who.Name},
		{"vhost", e.Who.Tenant},
		{"operation", e.Operation},
		{"target", e.Target},
		{"error", e.Error},
	} {
		if field[1] != "" {
			attrs = append(attrs, slog.String(field[0], field[1]))
		}
	}
	l.out.Info("audit", attrs...)
}

// clipped bounds the fields whose text a client chooses.
func (e Entry) clipped() Entry {
	e.Who.Name, e.Who.Tenant = clip(e.Who.Name), clip(e.Who.Tenant)
	e.Operation, e.Target, e.Error = clip(e.Operation), clip(e.Target), clip(e.Error)
	return e
}

func clip(text string) string {
	if len(text) <= maxField {
		return text
	}
	return strings.ToValidUTF8(text[:maxField], "") + "…"
}
