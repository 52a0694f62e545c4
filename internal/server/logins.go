package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// errLogin is the only explanation that an HTTP client receives for a failed login.
var errLogin = errors.New("wrong name or password, or a token that is not valid")

// prepareLogins opens the audit log and the OAuth key set, before any client is served.
func (s *Server) prepareLogins() error {
	out := s.log
	if path := s.opts.Config.Log.AuditFile; path != "" {
		f, err := openAuditFile(path, s.log)
		if err != nil {
			return refuseAuditFile(err)
		}
		s.auditFile, out = f, slog.New(slog.NewJSONHandler(f, nil))
	}
	s.audit = audit.New(out, s.opts.Clock)
	if err := s.prepareOpenID(); err != nil {
		return err
	}
	return s.prepareOAuth()
}

func refuseAuditFile(err error) error {
	return &Refusal{Setting: "log.audit-file", Err: err, Way: "name a file that the server may write, or none"}
}

func (s *Server) closeAudit() {
	s.audit.Flush()
	if s.auditFile != nil {
		s.closing("the audit file", s.auditFile.Close())
	}
}

// Audit returns the node's audit log.
func (s *Server) Audit() *audit.Log { return s.audit }

// Caller returns the anonymous sender of an HTTP request; see listen.Caller.
func (s *Server) Caller(r *http.Request) access.Principal {
	return s.applyRequireLogin(listen.Caller(r, s.localHosts()...))
}

func (s *Server) applyRequireLogin(who access.Principal) access.Principal {
	if s.opts.Config.RequireLogin {
		return listen.AsRemote(who)
	}
	return who
}

// localHosts returns the names in the setting local-hosts.
func (s *Server) localHosts() []string {
	return strings.FieldsFunc(s.opts.Config.LocalHosts, func(c rune) bool { return c == ',' || c == ' ' })
}

// Identify authenticates an HTTP request by its Basic credentials or Bearer token. A token also
// works as its user's password, for tools that only support Basic. Without credentials the
// principal has no name. A failed login is audited, and its error is delayed. The server must
// be serving.
func (s *Server) Identify(r *http.Request) (access.Principal, error) {
	who := s.Caller(r)
	owner := func(token string) string {
		return s.Broker().Metadata.UserSnapshot().TokenUser(token, s.opts.Clock.Now().UnixMilli(), who.Loopback)
	}
	if name, password, ok := r.BasicAuth(); ok {
		valid := name != "" && owner(password) == name || s.Broker().Metadata.Authenticate(name, password, who.Loopback)
		who = s.Broker().Metadata.AccessSnapshot().LoggedIn(who, name)
		return who, s.concludeLogin(r, who, "Basic", valid)
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		name := owner(strings.TrimSpace(token))
		who = s.Broker().Metadata.AccessSnapshot().LoggedIn(who, name)
		return who, s.concludeLogin(r, who, "Bearer", who.Name != "")
	}
	return who, nil
}

// CheckPassword is like Identify for a login form. It accepts no token, because the session
// could outlive the token.
func (s *Server) CheckPassword(r *http.Request, name, password string) error {
	who := s.Caller(r)
	who.Name = name
	return s.concludeLogin(r, who, "form", s.Broker().Metadata.Authenticate(name, password, who.Loopback))
}

func (s *Server) concludeLogin(r *http.Request, who access.Principal, mechanism string, ok bool) error {
	entry := audit.RequestOf(r.Context())
	if ok {
		entry.Who.Name = who.Name
		return nil
	}
	entry.Recorded = true
	s.audit.FailLogin(audit.Entry{Protocol: protocolHTTP, Who: who, Operation: mechanism, Error: errLogin.Error()}, r.Context().Done())
	if who.Name == access.GuestName && who.NotLocal != "" {
		return fmt.Errorf("%w: guest may log in from this machine only, and %s", errLogin, who.NotLocal)
	}
	return errLogin
}
