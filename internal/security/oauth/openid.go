package oauth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// OpenIDOptions describes an OpenID Connect provider, and how its identities become users.
type OpenIDOptions struct {
	Issuer, ClientID string
	// ClientSecret is empty for a public client.
	ClientSecret string
	// RedirectURL is where the provider sends the browser after a login.
	RedirectURL string
	// Scopes are requested in addition to "openid".
	Scopes []string
	// UserClaim, if not empty, is the claim whose value is the name of a user.
	UserClaim string
	// GroupUsers maps the groups in GroupsClaim to users, in order of precedence.
	GroupsClaim string
	GroupUsers  []GroupUser
	Clock       clock.Clock
}

// GroupUser lets the members of one of the provider's groups act as a user.
type GroupUser struct{ Group, User string }

// OpenID logs browsers in through an OpenID Connect provider, by the authorization code flow with
// PKCE. It keeps nothing about logins in progress, and is safe for concurrent use.
type OpenID struct {
	opts   OpenIDOptions
	client *http.Client

	mu       sync.Mutex
	provider *oidc.Provider // nil until discovery succeeds
	failure  error          // of the last discovery
	nextTry  time.Duration  // monotonic time
}

// NewOpenID does not contact the provider, so that one that is down does not keep the server from
// starting.
func NewOpenID(opts OpenIDOptions) *OpenID {
	return &OpenID{opts: opts, client: &http.Client{
		Timeout: fetchTime, Transport: boundedTransport{},
		// A redirect could lead away from TLS, or to a host that the provider did not name.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// boundedTransport limits the size of the provider's responses.
type boundedTransport struct{}

// RoundTrip implements http.RoundTripper.
func (boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxKeySet)
	}
	return response, err
}

// Attempt holds the secrets of one login in progress. Only the browser that started the login may
// know them all.
type Attempt struct{ State, Nonce, Verifier string }

// Identity is a person whom the provider has authenticated.
type Identity struct {
	// Name identifies the person in logs: the subject, and the email address if there is one.
	Name string
	// Users lists the users that the person may act as, in order of precedence. They need not exist.
	Users []string
}

// Secure reports whether browsers reach the redirect URL over TLS.
func (o *OpenID) Secure() bool { return strings.HasPrefix(o.opts.RedirectURL, "https://") }

// Start begins a login, and returns the provider's URL for the browser. It fails if the provider
// cannot be reached.
func (o *OpenID) Start(ctx context.Context) (string, Attempt, error) {
	p, err := o.discover(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	return o.config(p).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), a, nil
}

// Finish completes the login for which Start returned the given Attempt. The last two
// parameters are the state and code with which the provider has redirected the browser.
func (o *OpenID) Finish(ctx context.Context, a Attempt, state, code string) (Identity, error) {
	if a.State == "" || a.Nonce == "" || a.State != state {
		return Identity{}, errors.New("the login has expired, or was started in another browser or at another address")
	}
	p, err := o.discover(ctx)
	if err != nil {
		return Identity{}, err
	}
	ctx = oidc.ClientContext(ctx, o.client)
	tokens, err := o.config(p).Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return Identity{}, fmt.Errorf("redeeming the code: %w", err)
	}
	raw, _ := tokens.Extra("id_token").(string)
	token, err := p.Verifier(&oidc.Config{ClientID: o.opts.ClientID, Now: o.opts.Clock.Now}).Verify(ctx, raw)
	if err != nil {
		return Identity{}, fmt.Errorf("verifying the ID token: %w", err)
	}
	if token.Nonce != a.Nonce {
		return Identity{}, errors.New("the ID token belongs to another login")
	}
	var all map[string]any
	if err := token.Claims(&all); err != nil {
		return Identity{}, fmt.Errorf("reading the ID token: %w", err)
	}
	return o.identity(token.Subject, all), nil
}

func (o *OpenID) identity(subject string, all map[string]any) Identity {
	id := Identity{Name: subject}
	if email, ok := all["email"].(string); ok {
		id.Name += " <" + email + ">"
	}
	// Many providers let people enter any email address, so an unverified address proves
	// nothing.
	user, ok := all[o.opts.UserClaim].(string)
	if ok && o.opts.UserClaim != "" && (o.opts.UserClaim != "email" || all["email_verified"] == true) {
		id.Users = append(id.Users, user)
	}
	groups, isList := all[o.opts.GroupsClaim].([]any)
	if !isList {
		groups = []any{all[o.opts.GroupsClaim]}
	}
	for _, g := range o.opts.GroupUsers {
		if slices.Contains(groups, any(g.Group)) {
			id.Users = append(id.Users, g.User)
		}
	}
	return id
}

func (o *OpenID) config(p *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{
		ClientID: o.opts.ClientID, ClientSecret: o.opts.ClientSecret, Endpoint: p.Endpoint(), RedirectURL: o.opts.RedirectURL,
		Scopes: append([]string{oidc.ScopeOpenID}, o.opts.Scopes...),
	}
}

// discover fetches the provider's description once. After a failure it does not try again for
// reloadPause, because anybody can start a login.
func (o *OpenID) discover(ctx context.Context) (*oidc.Provider, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.provider == nil && o.opts.Clock.Mono() >= o.nextTry {
		o.provider, o.failure = oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), o.client), o.opts.Issuer)
		o.nextTry = o.opts.Clock.Mono() + reloadPause
	}
	if o.provider == nil {
		return nil, fmt.Errorf("reaching the OpenID Connect provider: %w", o.failure)
	}
	return o.provider, nil
}
