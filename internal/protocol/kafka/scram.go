package kafka

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"github.com/xdg-go/scram"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// scramming is a SCRAM exchange (RFC 5802). The scram library handles the client's first
// message. The method finish checks the final message, because the library would reject the one
// that older librdkafka versions send.
type scramming struct {
	*scram.ServerConversation
	hash     scram.HashGeneratorFcn
	verifier *access.Verifier
	known    bool // the verifier is the user's, not a decoy

	clientFirst, serverFirst string
}

func beginScram256(s *Server, c *session) dialogue {
	return s.beginScram(c, access.ScramSHA256, scram.SHA256)
}

func beginScram512(s *Server, c *session) dialogue {
	return s.beginScram(c, access.ScramSHA512, scram.SHA512)
}

func (s *Server) beginScram(c *session, m access.Mechanism, hash scram.HashGeneratorFcn) dialogue {
	d := &scramming{hash: hash}
	server, err := hash.NewServer(func(name string) (scram.StoredCredentials, error) {
		v := s.verifier(c, name, m)
		d.known = v != nil
		if !d.known {
			v = s.decoy(name, m)
		}
		d.verifier = v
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
	u := s.opts.Broker.Metadata.User(name)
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
	if d.serverFirst != "" {
		signature, ok := d.finish(string(token))
		if !ok || !d.known {
			return nil, nil, errCredentials
		}
		return base64.StdEncoding.AppendEncode([]byte("v="), signature), &identity{name: d.Username()}, nil
	}
	text, err := d.Step(string(token))
	if err != nil || d.AuthzID() != "" && d.AuthzID() != d.Username() {
		return nil, nil, errCredentials
	}
	d.clientFirst, d.serverFirst = string(token), text
	return []byte(text), nil, nil
}

// finish checks the client's final message, "c=HEADER,r=NONCE[,EXTENSIONS],p=PROOF", and
// returns the server's signature (RFC 5802 §3).
//
// librdkafka before 2.6.1, which the kcat of most distributions uses, repeats the client nonce
// in front of the combined nonce. Accepting that does not allow a replay, because the server's
// part of the nonce must still be present.
func (d *scramming) finish(final string) (signature []byte, ok bool) {
	first := strings.Split(d.clientFirst, ",") // flag, role, n=USER, r=NONCE: the library has checked that
	header := first[0] + "," + first[1] + ","
	nonce, _, _ := strings.Cut(strings.TrimPrefix(d.serverFirst, "r="), ",")
	signed, encoded, _ := strings.Cut(final, ",p=")
	fields := strings.SplitN(signed, ",", 3)
	proof, err := base64.StdEncoding.DecodeString(encoded)
	switch {
	case err != nil, len(proof) != len(d.verifier.StoredKey), len(fields) < 2,
		fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(header)),
		fields[1] != "r="+nonce && fields[1] != first[3]+nonce:
		return nil, false
	}
	sign := func(key []byte) []byte {
		mac := hmac.New(d.hash, key)
		mac.Write([]byte(d.clientFirst[len(header):] + "," + d.serverFirst + "," + signed))
		return mac.Sum(nil)
	}
	clientKey := sign(d.verifier.StoredKey)
	subtle.XORBytes(clientKey, clientKey, proof)
	stored := d.hash()
	stored.Write(clientKey)
	return sign(d.verifier.ServerKey), hmac.Equal(stored.Sum(nil), d.verifier.StoredKey)
}
