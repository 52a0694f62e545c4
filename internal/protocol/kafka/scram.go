package kafka

import (
	"crypto/hmac"
	"crypto/sha256"

	"github.com/xdg-go/scram"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// scramming is a SCRAM exchange (RFC 5802).
type scramming struct {
	*scram.ServerConversation
	known bool // the user has a verifier for this mechanism
}

func beginScram256(s *Server, c *session) dialogue {
	return s.beginScram(c, access.ScramSHA256, scram.SHA256)
}

func beginScram512(s *Server, c *session) dialogue {
	return s.beginScram(c, access.ScramSHA512, scram.SHA512)
}

func (s *Server) beginScram(c *session, m access.Mechanism, hash scram.HashGeneratorFcn) dialogue {
	d := &scramming{}
	server, err := hash.NewServer(func(name string) (scram.StoredCredentials, error) {
		v := s.verifier(c, name, m)
		if d.known = v != nil; !d.known {
			v = s.decoy(name, m)
		}
		return scram.StoredCredentials{
			KeyFactors: scram.KeyFactors{Salt: string(v.Salt), Iters: v.Iterations},
			StoredKey:  v.StoredKey, ServerKey: v.ServerKey,
		}, nil
	})
	if err != nil {
		return refusing{err}
	}
	d.ServerConversation = server.NewConversation()
	return d
}

// refusing refuses every login.
type refusing struct{ err error }

func (refusing) claimed() string { return "" }

func (r refusing) step([]byte) (answer []byte, who *identity, err error) { return nil, nil, r.err }

// verifier returns a user's SCRAM verifier, or nil if none may be used.
func (s *Server) verifier(c *session, name string, m access.Mechanism) *access.Verifier {
	u := s.opts.Broker.User(name)
	if u == nil || name == access.GuestName && !c.principal.Loopback {
		return nil
	}
	v := u.Verifier(m)
	if v == nil && len(u.Hash) > 0 {
		s.log.Warn("the password of a user came as a hash, which SCRAM cannot check: set it again, or have the client log in with PLAIN", "user", name)
	}
	return v
}

// decoy returns a verifier that matches no password. It is stable per name, to prevent
// user enumeration.
func (s *Server) decoy(name string, m access.Mechanism) *access.Verifier {
	h := hmac.New(sha256.New, s.secret[:])
	h.Write([]byte(name))
	salt := h.Sum([]byte{byte(m)})[1:17]
	v := access.SaltedVerifier(m, h.Sum(salt), salt, access.MinIterations)
	return &v
}

func (d *scramming) claimed() string { return d.Username() }

func (d *scramming) step(token []byte) (answer []byte, who *identity, err error) {
	text, err := d.Step(string(token))
	switch {
	case err != nil, d.Done() && !(d.Valid() && d.known), d.AuthzID() != "" && d.AuthzID() != d.Username():
		return nil, nil, errCredentials
	case d.Done():
		who = &identity{name: d.Username()}
	}
	return []byte(text), who, nil
}
