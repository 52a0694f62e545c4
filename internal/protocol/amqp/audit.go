package amqp

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/audit"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// Connections from within the process are not audited. They act for a request to the
// management API, or for a shovel or link made by one, and that request has its own line.

// denied audits a method that was refused for lack of a permission.
func (s *session) denied(method wire.ID, f *fault) {
	if !s.inside {
		s.server.opts.Audit.Denied(audit.Entry{Protocol: protocolName, Who: s.principal, Operation: method.String(), Error: f.text})
	}
}

// changed audits a change that was made to a queue or an exchange.
func (s *session) changed(method wire.ID, kind, name string) {
	s.changedTarget(method.String(), kind+" '"+name+"'")
}

// changedBinding audits a binding that was added or removed.
func (s *session) changedBinding(operation string, x *broker.Binding) {
	s.changedTarget(operation, fmt.Sprintf("binding of '%s' to exchange '%s' by '%s'", x.Destination, x.Source, x.Key))
}

func (s *session) changedTarget(operation, target string) {
	if !s.inside {
		s.server.opts.Audit.Changed(audit.Entry{Protocol: protocolName, Who: s.principal, Operation: operation, Target: target})
	}
}

// failLogin audits a failed login, and returns when it may be answered.
func (s *session) failLogin(mechanism, user string) {
	e := audit.Entry{Protocol: protocolName, Who: s.principal, Operation: mechanism, Error: "wrong name or credentials"}
	e.Who.Name = user
	s.server.opts.Audit.FailLogin(e, s.aborted)
}
