package aws

import (
	"cmp"
	"crypto/sha256"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Key is an access key.
type Key struct {
	Secret []byte
	// User owns the key. Tenant is the tenant of the key's account.
	User, Tenant string
}

// Keys knows the access keys. Its methods may be called from any goroutine.
type Keys interface {
	// Key returns the key of an id; ok is false if there is none.
	Key(id string) (k Key, ok bool)
	// Any reports whether any access key exists. If so, every request must be signed with one.
	Any() bool
}

// authenticate identifies the caller. If no access keys exist, signatures are not verified, and
// the access policy decides what remote clients may do.
func (s *Server) authenticate(c *Call, r *http.Request, body []byte) (*signature, error) {
	sig, err := signatureOf(r)
	if err != nil {
		return nil, err
	}
	c.Account, c.Region, c.Caller = DefaultAccount, DefaultRegion, s.caller(r)
	if sig != nil {
		c.Region, c.Key = sig.region, sig.key
	}
	if s.opts.Keys == nil || !s.opts.Keys.Any() {
		if isAccount(c.Key) {
			c.Account = c.Key
		}
		c.Caller.Tenant = TenantOf(c.Account)
		if c.Caller.Loopback && ofAnotherSite(r) {
			c.Caller.Loopback, c.Caller.NotLocal = false, "a request from a web page of another origin does not count as local"
		}
		return sig, nil
	}
	if sig == nil {
		return nil, ErrNoSignature.Say("Request is missing Authentication Token")
	}
	var key Key
	if !c.Find(func() (ok bool) { key, ok = s.opts.Keys.Key(sig.key); return ok }) {
		return nil, ErrUnknownKey.Say("The security token included in the request is invalid.")
	}
	if err := sig.verify(r, sha256.Sum256(body), key.Secret, s.opts.Clock.Now()); err != nil {
		return nil, err
	}
	c.Account = AccountOf(key.Tenant)
	c.Caller = access.Principal{Tenant: key.Tenant, Name: key.User, Host: c.Caller.Host, AccessKey: sig.key}
	return sig, nil
}

// caller returns the anonymous sender of a request.
func (s *Server) caller(r *http.Request) access.Principal {
	who := listen.Caller(r, s.opts.LocalHosts...)
	if s.opts.RequireLogin {
		return listen.AsRemote(who)
	}
	return who
}

// explain extends an access-denied error with the reason why a client without an access key is
// not trusted.
func (c *Call) explain(e *Error) *Error {
	if c.Caller.Name != "" || c.Caller.Loopback || !e.Is(ErrAccessDenied) {
		return e
	}
	why := cmp.Or(c.Caller.NotLocal, "the request comes from another machine")
	return e.Say("%s. Without an access key ('polylog access-key create') only local clients are trusted, and %s.", strings.TrimSuffix(e.Message, "."), why)
}

// isAccount reports whether an access key id is an account number, which is how a client that
// needs no key selects an account.
func isAccount(key string) bool {
	return len(key) == len(DefaultAccount) && strings.Trim(key, "0123456789") == ""
}

// ofAnotherSite reports whether a browser sent the request cross-origin. Any web page can send
// requests to this machine, even though it cannot read the responses.
func ofAnotherSite(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return r.Header.Get("Origin") != ""
	}
	return true
}
