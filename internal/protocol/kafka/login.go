package kafka

import (
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// login is a connection's authentication state. Request handlers change it. The reader
// reads it only after such requests are answered; see conn.settle.
type login struct {
	// mechanism is the one that SaslHandshake has chosen, "" before that.
	mechanism string
	dialogue  dialogue // nil unless an exchange is in progress
	// bare is set when the client sends raw SASL tokens without request framing, as
	// after SaslHandshake version 0.
	bare bool
	done bool // the client has logged in with SASL
	// The field until is the deadline for re-authentication, or zero for none.
	until time.Time
}

// The errors that end the connection of a client that is not logged in.
var (
	errAnonymous   = errors.New("clients from other machines have to log in first (SASL)")
	errExpired     = errors.New("the login has expired, and the client has not renewed it")
	errUserDeleted = errors.New("the connection's user was deleted")
	errRefused     = errors.New("the login was refused") // already logged
)

// named reports whether the client is authenticated or trusted.
func (s *session) named() bool {
	return s.principal.Name != "" || s.server.opts.Policy.Trusts(s.principal)
}

// admits returns an error for a request that arrives before the client has logged in, after its
// login has expired, or after its user was deleted.
func (s *session) admits(key int16) error {
	switch {
	case key == keyAPIVersions || isLogin(key):
		return nil
	case !s.named():
		return errAnonymous
	case !s.login.until.IsZero() && s.server.opts.Clock.Now().After(s.login.until):
		return errExpired
	case s.principal.Stored && !s.server.opts.Broker.Metadata.AccessSnapshot().IsCurrent(s.principal):
		return errUserDeleted
	}
	return nil
}

// isLogin reports whether a request may change the connection's principal. The next
// request is not read until it is answered.
func isLogin(key int16) bool { return key == keySASLHandshake || key == keySASLAuthenticate }

// logIn records a successful authentication and returns the session lifetime in
// milliseconds, 0 for unlimited.
func (c *call) logIn(who *identity) (lifetime int64, err error) {
	l := &c.login
	if l.done && who.name != c.principal.Name {
		return 0, fmt.Errorf("cannot re-authenticate as another user: the connection belongs to '%s'", c.principal.Name)
	}
	l.done, l.dialogue, l.bare, l.until = true, nil, false, time.Time{}
	c.principal = c.server.opts.Broker.Metadata.AccessSnapshot().LoggedIn(c.principal, who.name)
	c.known()
	now := c.server.opts.Clock.Now()
	if d := c.server.opts.LoginLifetime; d > 0 {
		l.until = now.Add(d)
	}
	if !who.until.IsZero() && (l.until.IsZero() || who.until.Before(l.until)) {
		l.until = who.until
	}
	if l.until.IsZero() {
		return 0, nil
	}
	return max(1, l.until.Sub(now).Milliseconds()), nil
}

// refuseLogin audits a failed login, calls the given function after the login delay, and then
// ends the connection.
func (c *call) refuseLogin(err error, answer func()) {
	e := c.entry(c.login.mechanism, "", err.Error())
	e.Who.Name = c.login.dialogue.claimed()
	c.last = errRefused
	c.server.opts.Clock.AfterFunc(c.server.opts.Audit.LoginFailed(e), answer)
}

// certified returns the principal for a client whose certificate maps to the given user name. A
// client that is trusted without a login stays anonymous and trusted if no user or rule has
// that name. A remote client never becomes the default user guest through a certificate.
func (s *Server) certified(who access.Principal, name string) access.Principal {
	if name == access.GuestName && !who.Loopback {
		return who
	}
	if name == "" || s.opts.Policy.Trusts(who) && s.opts.Broker.Metadata.User(name) == nil && s.opts.Broker.Metadata.RulesOf(name) == nil {
		return who
	}
	return s.opts.Broker.Metadata.AccessSnapshot().LoggedIn(who, name)
}

// identify sets the principal from the client's certificate.
func (c *conn) identify() {
	shown := listen.Certificate(c.nc)
	if shown == nil {
		return
	}
	s := c.session
	name, err := s.server.opts.Subjects.Name(shown)
	if err != nil || name == "" {
		s.server.log.Warn("a client certificate maps to no user name", "client", s.client, "error", err)
	}
	s.principal = s.server.certified(s.principal, name)
}
