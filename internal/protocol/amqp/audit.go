package amqp

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// In-process connections are not audited. They act for a management API request, or for a
// shovel or federation link that such a request created, and the request has its own audit
// entry.

// auditDenied audits a method that was refused for lack of a permission.
func (s *session) auditDenied(method wire.ID, f *exception) {
	if !s.inProcess {
		s.server.opts.Audit.Denied(audit.Entry{Protocol: protocolName, Who: s.principal, Operation: method.String(), Error: f.text})
	}
}

// auditChange audits a change that was made to a queue or an exchange.
func (s *session) auditChange(method wire.ID, kind, name string) {
	s.auditTarget(method.String(), kind+" '"+name+"'")
}

// auditBinding audits a binding that was added or removed.
func (s *session) auditBinding(operation string, x *metadata.Binding) {
	s.auditTarget(operation, fmt.Sprintf("binding of '%s' to exchange '%s' by '%s'", x.Destination, x.Source, x.Key))
}

func (s *session) auditTarget(operation, target string) {
	if !s.inProcess {
		s.server.opts.Audit.Changed(audit.Entry{Protocol: protocolName, Who: s.principal, Operation: operation, Target: target})
	}
}

// failLogin audits a failed login, and blocks until the refusal may be sent.
func (s *session) failLogin(mechanism, user string) {
	e := audit.Entry{Protocol: protocolName, Who: s.principal, Operation: mechanism, Error: "wrong name or credentials"}
	e.Who.Name = user
	s.server.opts.Audit.FailLogin(e, s.aborted)
}
