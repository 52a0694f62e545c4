package aws

import (
	"crypto/sha256"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Key is an access key.
type Key struct {
	Secret []byte
	// User is whose it is, Tenant the one that its account stands for.
	User, Tenant string
}

// Keys knows the access keys. Its methods may be called from any goroutine.
type Keys interface {
	// Key returns the key of an id; ok is false if there is none.
	Key(id string) (k Key, ok bool)
	// Any reports whether there is a key at all. Then every request must be signed
	// with one.
	Any() bool
}

// authenticate finds out who asks. Without any access keys nobody is asked to prove
// it, and the access policy decides what those may do who come from elsewhere.
func (s *Server) authenticate(c *Call, r *http.Request, body []byte) (*signature, error) {
	sig, err := signatureOf(r)
	if err != nil {
		return nil, err
	}
	c.Account, c.Region, c.Caller = DefaultAccount, defaultRegion, listen.Caller(r)
	if sig != nil {
		c.Region, c.Key = sig.region, sig.key
	}
	if s.opts.Keys == nil || !s.opts.Keys.Any() {
		if isAccount(c.Key) {
			c.Account = c.Key
		}
		c.Caller.Tenant, c.Caller.Loopback = TenantOf(c.Account), c.Caller.Loopback && !ofAnotherSite(r)
		return sig, nil
	}
	if sig == nil {
		return nil, ErrNoSignature.Say("Request is missing Authentication Token")
	}
	key, ok := s.opts.Keys.Key(sig.key)
	if !ok {
		return nil, ErrUnknownKey.Say("The security token included in the request is invalid.")
	}
	if err := sig.verify(r, sha256.Sum256(body), key.Secret, s.opts.Clock.Now()); err != nil {
		return nil, err
	}
	c.Account = AccountOf(key.Tenant)
	c.Caller = access.Principal{Tenant: key.Tenant, Name: key.User, Host: c.Caller.Host, AccessKey: sig.key}
	return sig, nil
}

// isAccount reports whether the id of an access key is the number of an account: who
// needs no key chooses an account so.
func isAccount(key string) bool {
	return len(key) == len(DefaultAccount) && strings.Trim(key, "0123456789") == ""
}

// ofAnotherSite reports whether a page in a browser has sent the request that was not
// loaded from here. Any page may send one to this machine; it only cannot read the
// answer.
func ofAnotherSite(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return r.Header.Get("Origin") != ""
	}
	return true
}
