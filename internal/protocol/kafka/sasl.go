package kafka

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// SaslHandshake, key 17, versions 0-1, and SaslAuthenticate, key 36, versions 0-2.
//
// SaslHandshake selects a mechanism and SaslAuthenticate carries its tokens. After handshake
// version 0, tokens are sent raw, with only a length prefix. A client may re-authenticate at
// any time with the same user and mechanism (KIP-368), and must when its session expires. A
// failed login is answered after a delay, and the client is disconnected.

// identity is an authenticated user.
type identity struct {
	name  string
	until time.Time // when the credentials expire, zero for never
}

// dialogue is one SASL exchange.
type dialogue interface {
	// step processes a client token and returns the reply. A non-nil identity means that the
	// login succeeded, and an error means that it failed.
	step(token []byte) (answer []byte, who *identity, err error)
	// claimed returns the name that the client has given so far, proven or not.
	claimed() string
}

// errCredentials does not reveal whether the user exists.
var errCredentials = errors.New("wrong name or password")

// errOtherRole refuses an authorization id that is not the user's own name.
var errOtherRole = errors.New("the authorization id must be empty or the user's own name")

// mechanism is a way to log in.
type mechanism struct {
	name  string
	begin func(*Server, *session) dialogue
}

// mechanisms returns the enabled mechanisms.
func (s *Server) mechanisms() []mechanism {
	all := []mechanism{{"PLAIN", beginPlain}, {"SCRAM-SHA-256", beginScram256}, {"SCRAM-SHA-512", beginScram512}}
	if s.opts.Tokens != nil {
		all = append(all, mechanism{"OAUTHBEARER", beginBearer})
	}
	return all
}

func saslHandshake(c *call, req *kmsg.SASLHandshakeRequest) {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	all := c.server.mechanisms()
	for _, m := range all {
		resp.SupportedMechanisms = append(resp.SupportedMechanisms, m.name)
	}
	i := slices.IndexFunc(all, func(m mechanism) bool { return m.name == req.Mechanism })
	switch l := &c.login; {
	case l.dialogue != nil || l.done && l.mechanism != req.Mechanism:
		resp.ErrorCode, c.last = errIllegalSASLState, errRefused
	case i < 0:
		resp.ErrorCode, c.last = errUnsupportedSASLMechanism, errRefused
	default:
		l.mechanism, l.bare = req.Mechanism, req.Version == 0
		l.dialogue = all[i].begin(c.server, c.session)
	}
	c.reply(resp)
}

func saslAuthenticate(c *call, req *kmsg.SASLAuthenticateRequest) {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	if c.login.dialogue == nil {
		text := "SaslAuthenticate comes after SaslHandshake"
		resp.ErrorCode, resp.ErrorMessage, c.last = errIllegalSASLState, &text, errRefused
		c.reply(resp)
		return
	}
	answer, lifetime, err := c.step(req.SASLAuthBytes)
	resp.SASLAuthBytes, resp.SessionLifetimeMillis = answer, lifetime
	if resp.SASLAuthBytes == nil {
		resp.SASLAuthBytes = []byte{}
	}
	if err != nil && c.unconfirmed { // the user list may be stale: close the connection so that the client retries
		c.refuseLogin(err, func() { c.fail(errRefused) })
		return
	}
	if err != nil {
		text := fmt.Sprintf("Authentication failed with SASL mechanism %s: %v", c.login.mechanism, err)
		resp.ErrorCode, resp.ErrorMessage = errSASLAuthenticationFailed, &text
		c.refuseLogin(err, func() { c.reply(resp) })
		return
	}
	c.reply(resp)
}

// saslToken handles a raw token.
func saslToken(c *call) {
	answer, _, err := c.step(c.frame.B)
	if err != nil {
		c.refuseLogin(err, func() { c.fail(errRefused) }) // raw SASL has no error response
		return
	}
	c.then(func(_ *call, out *wire.Output) bool {
		m := out.Begin()
		out.B = append(out.B, answer...)
		out.End(m)
		return true
	})
}

// step advances the exchange and logs the client in when it succeeds.
func (c *call) step(token []byte) (answer []byte, lifetime int64, err error) {
	answer, who, err := c.login.dialogue.step(token)
	if err == nil && who != nil {
		lifetime, err = c.logIn(who)
	}
	return answer, lifetime, err
}

// plain is RFC 4616: [authorization id] NUL user NUL password.
type plain struct {
	*session
	user string
}

func beginPlain(_ *Server, s *session) dialogue { return &plain{session: s} }

func (p *plain) claimed() string { return p.user }

func (p *plain) step(token []byte) (answer []byte, who *identity, err error) {
	parts := bytes.Split(token, []byte{0})
	if len(parts) != 3 {
		return nil, nil, errors.New("the token must have three parts")
	}
	role, user, password := string(parts[0]), string(parts[1]), string(parts[2])
	p.user = user
	if role != "" && role != user {
		return nil, nil, errOtherRole
	}
	if !p.server.opts.Broker.Metadata.Authenticate(user, password, p.principal.Loopback) {
		return nil, nil, errCredentials
	}
	return nil, &identity{name: user}, nil
}
