package rabbit

import (
	"cmp"
	"fmt"
	"log/slog"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// In-process connections are not audited. They act for a management API request, or for a
// shovel or federation link that such a request created, and the request has its own audit
// entry.

// LogRefusal logs an operation that has failed with err, and audits it if a permission was missing.
// text is what the client receives.
func (s *Client) LogRefusal(operation, text string, err error) {
	s.log().Info("refusing a method", "client", s.address, "user", s.principal.Name, "vhost", s.tenant, "method", operation, "error", text)
	if f := refusal.Of(err); f.Code == refusal.AccessRefused && s.phase == Running {
		s.auditDenied(operation, f)
	}
}

func (s *Client) log() *slog.Logger { return s.server.opts.Logger.With("protocol", s.traits.Name) }

// auditDenied audits an operation that was refused for lack of a permission.
func (s *Client) auditDenied(operation string, f *refusal.Error) {
	if !s.inProcess {
		s.server.opts.Audit.Denied(audit.Entry{Protocol: s.traits.Name, Who: s.principal, Operation: operation, Error: f.Text})
	}
}

// auditChange audits a change that was made to a queue or an exchange.
func (s *Client) auditChange(operation, kind, name string) {
	s.auditTarget(operation, kind+" '"+name+"'")
}

// auditBinding audits a binding that was added or removed.
func (s *Client) auditBinding(operation string, x *metadata.Binding) {
	s.auditTarget(operation, fmt.Sprintf("binding of '%s' to exchange '%s' by '%s'", x.Destination, x.Source, x.Key))
}

func (s *Client) auditTarget(operation, target string) {
	if !s.inProcess {
		s.server.opts.Audit.Changed(audit.Entry{Protocol: s.traits.Name, Who: s.principal, Operation: operation, Target: target})
	}
}

// failLogin audits a failed login, and blocks until the refusal may be sent.
func (s *Client) failLogin(mechanism, user string) {
	e := audit.Entry{
		Protocol:  s.traits.Name,
		Who:       s.principal,
		Operation: mechanism,
		Error:     cmp.Or(s.whyNotGuest(user), "wrong name or credentials"),
	}
	e.Who.Name = user
	s.server.opts.Audit.FailLogin(e, s.aborted)
}
