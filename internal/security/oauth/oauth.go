// Package oauth verifies the access tokens of an OAuth 2 provider: JSON Web Tokens (RFC 7519)
// signed with a key from the provider's key set (RFC 7517).
//
// Only the configured key set is trusted. Keys and URLs in a token's header are ignored, and
// unsigned tokens and symmetric signatures are refused.
//
// OpenID logs people in to the console through an OpenID Connect provider.
package oauth

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// Options says which tokens are accepted. Every field is required.
type Options struct {
	// Keys is the file, or the http or https URL, of the key set.
	Keys string
	// Issuer must equal a token's iss claim, and Audience must be among its aud.
	Issuer, Audience string
	// UserClaim is the claim that holds the user's name.
	UserClaim string
	Clock     clock.Clock
	Logger    *slog.Logger
}

// Verifier checks tokens. It may be used from any goroutine.
type Verifier struct {
	opts Options
	keys keyCache
}

// New returns a verifier. A key file must be usable now. A URL is fetched at the first login,
// so that a provider that is down does not keep the server from starting.
func New(opts Options) (*Verifier, error) {
	v := &Verifier{opts: opts, keys: keyCache{source: opts.Keys, clock: opts.Clock, log: opts.Logger}}
	if !isURL(opts.Keys) {
		if err := v.keys.load(); err != nil {
			return nil, err
		}
		if len(v.keys.get().Keys) == 0 {
			return nil, errors.New(`reading the key set: its list "keys" has no public signing key`)
		}
	}
	return v, nil
}

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// Verify returns the user that a token stands for and when it expires. It may block for
// fetchTime while keys are fetched. Its errors contain no secret.
func (v *Verifier) Verify(token string) (user string, expires time.Time, err error) {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil {
		return "", time.Time{}, errors.New("the token is not a JWT signed with RSA, ECDSA or EdDSA")
	}
	set := v.keys.get()
	c, err := verifySignature(parsed, set)
	if err != nil {
		if newer := v.keys.reload(); newer != set {
			c, err = verifySignature(parsed, newer)
		}
	}
	if err == nil {
		err = v.check(&c.standard)
	}
	if err != nil {
		return "", time.Time{}, err
	}
	user, _ = c.all[v.opts.UserClaim].(string)
	if user == "" {
		return "", time.Time{}, fmt.Errorf("the token has no user name in its claim %q", v.opts.UserClaim)
	}
	return user, c.standard.Expiry.Time(), nil
}

// claims is the payload of a token.
type claims struct {
	standard jwt.Claims
	all      map[string]any
}

// verifySignature returns the claims of a token that a key of the set has signed.
func verifySignature(token *jwt.JSONWebToken, set *keySet) (*claims, error) {
	header := token.Headers[0]
	keys := set.named(header.KeyID)
	if len(keys) == 0 {
		return nil, errors.New("the key that the token names is not in the key set")
	}
	for i := range keys {
		c := &claims{}
		if k := &keys[i]; (k.Algorithm == "" || k.Algorithm == header.Algorithm) && token.Claims(k.Key, &c.standard, &c.all) == nil {
			return c, nil
		}
	}
	return nil, errors.New("the token's signature is wrong, or its claims are malformed")
}

// check validates the claims of a token whose signature is valid. No clock skew is allowed for
// the expiry, because a session with an expired token would end immediately anyway.
func (v *Verifier) check(c *jwt.Claims) error {
	switch now := v.opts.Clock.Now(); {
	case c.Issuer != v.opts.Issuer:
		return fmt.Errorf("the token's issuer is %q, not %q", c.Issuer, v.opts.Issuer)
	case !c.Audience.Contains(v.opts.Audience):
		return fmt.Errorf("the token's audience is %q, not %q", []string(c.Audience), v.opts.Audience)
	case c.Expiry == nil:
		return errors.New("the token has no expiry")
	case !now.Before(c.Expiry.Time()):
		return errors.New("the token has expired")
	case now.Add(clockSkew).Before(c.NotBefore.Time()):
		return errors.New("the token is not valid yet")
	}
	return nil
}
