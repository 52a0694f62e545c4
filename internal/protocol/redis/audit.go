package redis

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// entry describes the current command for the audit log. Its arguments are left out: they may
// be passwords or messages.
func (s *session) entry(target, failure string) audit.Entry {
	s.leavePoller() // the audit log writes to a file
	e := audit.Entry{Protocol: protocolName, Who: s.principal, Target: target, Error: failure}
	if c := s.about.latest.Load(); c != nil {
		e.Operation = strings.ToUpper(strings.ReplaceAll(c.full, "|", " "))
	}
	return e
}

// allows reports whether the client may perform action a on a resource, and audits a refusal.
func (s *session) allows(a access.Action, t access.Type, name string) bool {
	if s.authorize(a, t, name) == nil {
		return true
	}
	s.noteDenial(a, t, name)
	return false
}

// noteDenial audits a missing permission, and ends the session of a deleted user.
func (s *session) noteDenial(a access.Action, t access.Type, name string) {
	s.server.opts.Audit.Denied(s.entry(audit.Of(t, name), "may not "+a.String()+" it"))
	if s.principal.Name != "" && !s.server.opts.Broker.Metadata.AccessSnapshot().IsCurrent(s.principal) {
		s.over = true // its user was deleted: only a new login can succeed
	}
}

// denied reports whether an explicit deny rule forbids action a on a resource, and audits the
// refusal.
func (s *session) denied(a access.Action, t access.Type, name []byte) bool {
	if s.principal.Name == "" || !s.ruleDenies(a, t, string(name)) {
		return false
	}
	s.server.opts.Audit.Denied(s.entry(audit.Of(t, string(name)), "may not "+a.String()+" it"))
	return true
}

// ruleDenies is like s.denied, but writes nothing to the audit log.
func (s *session) ruleDenies(a access.Action, t access.Type, name string) bool {
	r := access.Resource{Tenant: s.tenant, Type: t, Name: name, Naming: access.RedisKey}
	return s.principal.Name != "" && s.server.opts.Broker.Metadata.Denies(s.principal, a, r)
}

// changed audits that the current command has created or deleted a resource.
func (s *session) changed(t access.Type, name string) {
	s.server.opts.Audit.Changed(s.entry(audit.Of(t, name), ""))
}

// failLogin audits a failed login, and blocks until the refusal may be sent.
func (s *session) failLogin(user string) {
	e := s.entry("", "wrong name or password, or no permission in the vhost")
	e.Who.Name = user
	s.settle()
	s.server.opts.Audit.FailLogin(e, s.aborted)
}
