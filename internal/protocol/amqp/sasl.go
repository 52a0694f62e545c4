package amqp

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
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

// mechanism is a SASL mechanism. It checks the client's response and returns the
// authenticated user.
type mechanism func(s *session, response []byte) (user string, ok bool)

// mechanisms returns the offered SASL mechanisms, in the order that most clients prefer.
func (s *session) mechanisms() string {
	if s.offersExternal() {
		return "PLAIN AMQPLAIN EXTERNAL"
	}
	return "PLAIN AMQPLAIN"
}

// mechanismOf returns the mechanism of a name, nil for one that is not offered.
func (s *session) mechanismOf(name string) mechanism {
	switch {
	case name == "PLAIN":
		return plain
	case name == "AMQPLAIN":
		return amqplain
	case name == "EXTERNAL" && s.offersExternal():
		return external
	case name == client.Inside && s.inProcess:
		return inProcessLogin
	}
	return nil
}

// offersExternal reports whether the client may log in with a verified certificate.
func (s *session) offersExternal() bool {
	return s.certificate != nil && s.server.opts.LoginFrom != FromNothing
}

// plain is RFC 4616: [authorization id] NUL user NUL password.
func plain(s *session, response []byte) (user string, ok bool) {
	_, rest, ok1 := bytes.Cut(response, []byte{0})
	u, p, ok2 := bytes.Cut(rest, []byte{0})
	return string(u), ok1 && ok2 && s.authenticate(string(u), string(p))
}

// amqplain implements RabbitMQ's AMQPLAIN mechanism. The response is a field table without its
// length prefix.
func amqplain(s *session, response []byte) (user string, ok bool) {
	t := wire.Table(response)
	if !t.Valid() {
		return "", false
	}
	login, ok1 := t.Get("LOGIN")
	pass, ok2 := t.Get("PASSWORD")
	u, ok3 := login.Str()
	p, ok4 := pass.Str()
	return string(u), ok1 && ok2 && ok3 && ok4 && s.authenticate(string(u), string(p))
}

// external is RFC 4422, appendix A: the certificate identifies the user. As in
// RabbitMQ, the response is ignored.
func external(s *session, _ []byte) (user string, ok bool) {
	switch s.server.opts.LoginFrom {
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

// inProcessLogin trusts the user name given by an in-process connection. The empty name may do
// everything in the vhost, like RabbitMQ's direct connections.
func inProcessLogin(s *session, response []byte) (user string, ok bool) {
	user = string(response)
	return user, user == "" || s.server.opts.Broker.Metadata.User(user) != nil
}

// isInternal reports whether this is an in-process connection without a user.
func (s *session) isInternal() bool { return s.mechanism == client.Inside && s.principal.Name == "" }

// authenticate reports whether the password is the user's. RabbitMQ's default
// user, guest, is let in from this machine only.
func (s *session) authenticate(user, password string) bool {
	return s.server.opts.Broker.Metadata.Authenticate(user, password, s.principal.Loopback)
}
