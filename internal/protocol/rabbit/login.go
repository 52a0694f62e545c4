package rabbit

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// LoginFrom selects the part of a client certificate that is used as the user name with the
// EXTERNAL mechanism. The values are those of RabbitMQ's ssl_cert_login_from.
type LoginFrom string

// The values of LoginFrom. As in RabbitMQ, the EXTERNAL mechanism is offered only if it is
// configured. If it were always offered, py-amqp clients that have a certificate would choose
// it and stop logging in with their name and password.
const (
	FromNothing           LoginFrom = "none"
	FromDistinguishedName LoginFrom = "distinguished_name" // all of the subject, as in RFC 4514
	FromCommonName        LoginFrom = "common_name"
)

// identity describes the client.
type identity struct {
	address     string            // host:port
	inProcess   bool              // it is part of this process
	certificate *x509.Certificate // the verified client certificate, or nil
	loginFrom   LoginFrom
	webSocket   bool

	mechanism string // SASL mechanism used to log in
	trusted   bool   // that mechanism is Trusted
	principal access.Principal
	tenant    string      // the virtual host
	counted   bool        // the server's stats have counted the connection
	opened    atomic.Bool // set from Open until the connection ends; any goroutine may read it
}

// Address returns the client's host and port.
func (s *Client) Address() string { return s.address }

// Vhost returns the virtual host of an open connection.
func (s *Client) Vhost() string { return s.tenant }

// InProcess reports whether the client is part of this process.
func (s *Client) InProcess() bool { return s.inProcess }

// Mechanism checks a client's SASL response, and returns the user that it names.
type Mechanism func(response []byte) (user string, ok bool)

// Login authenticates the client. A failure is audited and delayed.
func (s *Client) Login(name string, check Mechanism, response []byte) error {
	var user string
	s.phase = Opening
	_ = s.admit() // if the cluster has no majority, Open reports that after the login
	ok, err := s.Broker().Lookup(func() (ok bool) { user, ok = check(response); return ok })
	if err != nil {
		s.failLogin(name, user)
		return err
	}
	if !s.inProcess {
		s.server.stats.Login(ok)
	}
	if !ok {
		s.failLogin(name, user)
		return refusal.New(refusal.AccessRefused, "Login was refused using authentication mechanism %s. %s",
			name, cmp.Or(s.whyNotGuest(user), "For details see the broker logfile."))
	}
	s.principal, s.mechanism = s.Broker().Metadata.AccessSnapshot().LoggedIn(s.principal, user), name
	return nil
}

// whyNotGuest explains why a WebSocket client cannot be guest, if that is the user. Such a client may
// well be on this machine.
func (s *Client) whyNotGuest(user string) string {
	if !s.webSocket || user != access.GuestName || s.principal.NotLocal == "" {
		return ""
	}
	return "The user guest may log in from this machine only, and " + s.principal.NotLocal + "."
}

// Open admits a client that has logged in to a virtual host, which is a tenant.
func (s *Client) Open(vhost string) error {
	meta := s.Broker().Metadata
	if err := s.admit(); err != nil {
		return err
	}
	allowed := func() bool { return s.isInternal() || meta.MayConnect(s.principal.Name, vhost) }
	if _, err := s.Broker().Lookup(func() bool { return meta.Tenant(vhost) && allowed() }); err != nil {
		return err
	}
	if !meta.Tenant(vhost) {
		return refusal.New(refusal.NotAllowed, "vhost %s not found", vhost)
	}
	if !allowed() {
		f := refusal.New(refusal.NotAllowed, "access to vhost '%s' refused for user '%s'", vhost, s.principal.Name)
		s.auditDenied("connection.open", f)
		return f
	}
	s.tenant = vhost
	if err := s.server.stats.Connect(s.statsOwner()); err != nil {
		return err
	}
	if vhost != metadata.DefaultTenant {
		s.principal.Tenant = vhost
	}
	s.phase, s.counted = Running, true
	s.opened.Store(true)
	return nil
}

func (s *Client) statsOwner() stats.Owner {
	return stats.Owner{User: s.principal.Name, Vhost: s.tenant, Protocol: s.traits.Label, LimitsChannels: s.traits.LimitsChannels}
}

// Anonymous is RFC 4505. The client becomes guest wherever guest's default password is valid.
func (s *Client) Anonymous([]byte) (user string, ok bool) {
	return access.GuestName, s.Authenticate(access.GuestName, access.GuestName)
}

// Trusted takes the response of an in-process connection as the user's name. The empty name may do
// everything in the vhost, like RabbitMQ's direct connections.
func (s *Client) Trusted(response []byte) (user string, ok bool) {
	user = string(response)
	s.trusted = s.inProcess
	return user, s.trusted && (user == "" || s.Broker().Metadata.User(user) != nil)
}

// isInternal reports whether this is an in-process connection without a user.
func (s *Client) isInternal() bool { return s.trusted && s.principal.Name == "" }

// OffersExternal reports whether the client may log in with a verified certificate.
func (s *Client) OffersExternal() bool {
	return s.certificate != nil && s.loginFrom != FromNothing
}

// Plain is RFC 4616: [authorization id] NUL user NUL password.
func (s *Client) Plain(response []byte) (user string, ok bool) {
	_, rest, ok1 := bytes.Cut(response, []byte{0})
	u, p, ok2 := bytes.Cut(rest, []byte{0})
	return string(u), ok1 && ok2 && s.Authenticate(string(u), string(p))
}

// External is RFC 4422, appendix A: the certificate identifies the user. As in
// RabbitMQ, the response is ignored.
func (s *Client) External([]byte) (user string, ok bool) {
	switch s.loginFrom {
	case FromCommonName:
		user = s.certificate.Subject.CommonName
	default:
		name, err := listen.DistinguishedName(s.certificate)
		if err != nil {
			return "", false
		}
		user = name
	}
	known := s.server.opts.Broker.Metadata.User(user) != nil
	return user, known && (user != access.GuestName || s.principal.Loopback)
}

// Authenticate reports whether the password is the user's. RabbitMQ's default
// user, guest, is let in from this machine only.
func (s *Client) Authenticate(user, password string) bool {
	return s.server.opts.Broker.Metadata.Authenticate(user, password, s.principal.Loopback)
}
