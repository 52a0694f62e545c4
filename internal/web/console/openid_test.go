package console_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// provider is an OpenID Connect provider on loopback. It checks the client's secret and PKCE.
type provider struct {
	*httptest.Server
	key *ecdsa.PrivateKey

	mu     sync.Mutex
	grants map[string]grant // by code
}

// grant is a login at the provider whose code has not been redeemed.
type grant struct{ challenge, token string }

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func newProvider(t *testing.T) *provider {
	p := &provider{key: newKey(t), grants: map[string]grant{}}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var body any
		switch r.URL.Path {
		case "/.well-known/openid-configuration":
			body = map[string]any{
				"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
				"id_token_signing_alg_values_supported": []string{"ES256"},
			}
		case "/keys":
			body = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: &p.key.PublicKey}}}
		case "/token":
			p.mu.Lock()
			defer p.mu.Unlock()
			g := p.grants[r.FormValue("code")]
			delete(p.grants, r.FormValue("code"))
			body = map[string]string{"access_token": "unused", "token_type": "Bearer", "id_token": g.token}
			_, secret, _ := r.BasicAuth()
			if secret != "client-secret" || oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) != g.challenge {
				w.WriteHeader(http.StatusBadRequest)
				body = map[string]string{"error": "invalid_grant"}
			}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(p.Close)
	return p
}

// authorize starts a login in a new browser, and lets the provider issue a token with the given
// claims. It returns the parameters of the provider's redirect.
func (p *provider) authorize(w *world, key *ecdsa.PrivateKey, claims map[string]any) url.Values {
	w.t.Helper()
	w.http.Jar, _ = cookiejar.New(nil)
	client := w.http
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r, _ := http.NewRequestWithContext(w.t.Context(), http.MethodGet, w.base+"oidc-login?to=node", http.NoBody)
	r.Host = w.host
	response, err := client.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	target, err := response.Location()
	if err != nil || !strings.HasPrefix(target.String(), p.URL+"/authorize?") ||
		target.Query().Get("redirect_uri") != "http://broker.example/oidc-callback" {
		w.t.Fatalf("the browser is sent to %v, %v", target, err)
	}
	asked := target.Query()
	all := map[string]any{"iss": p.URL, "aud": "polylog", "sub": "u-17", "exp": time.Now().Add(time.Hour).Unix(), "nonce": asked.Get("nonce")}
	maps.Copy(all, claims)
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	token, err := jwt.Signed(signer).Claims(all).Serialize()
	if err != nil {
		w.t.Fatal(err)
	}
	code := rand.Text()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.grants[code] = grant{asked.Get("code_challenge"), token}
	return url.Values{"code": {code}, "state": {asked.Get("state")}}
}

func startWithProvider(t *testing.T) (*world, *provider) {
	p, secret := newProvider(t), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("client-secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	w := start(t, func(c *config.Config) {
		o := &c.HTTP.OIDC
		o.Issuer, o.ClientID, o.ClientSecretFile, o.ConsoleURL = p.URL, "polylog", secret, "http://broker.example/"
		o.UserClaim, o.GroupUsers = "email", "cn=sre=admins, dev=viewers, all=guest"
	})
	w.host = "broker.example"
	for name, tags := range map[string][]string{
		"admins":          {"administrator"},
		"viewers":         {"monitoring"},
		"ann@example.com": {"monitoring"},
		"app":             nil,
	} {
		_, err := broker.AwaitValue(func(done func(bool, error)) {
			w.s.Broker().Metadata.PutUser(nil, &metadata.UserSpec{Name: name, Tags: tags}, done)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return w, p
}

func TestOpenIDLogin(t *testing.T) {
	w, p := startWithProvider(t)
	w.see("node", `href="oidc-login?to=node"`)
	for user, claims := range map[string]map[string]any{
		"ann@example.com": {"email": "ann@example.com", "email_verified": true, "groups": []string{"cn=sre"}},
		"admins":          {"email": "new@example.com", "email_verified": true, "groups": []string{"dev", "cn=sre"}},
		"viewers":         {"groups": "dev"},
	} {
		callback := "oidc-callback?" + p.authorize(w, p.key, claims).Encode()
		w.see(callback, "Logged in as "+user, `href="node" aria-current`)
		if status, _ := w.ask(http.MethodGet, "users", nil); (status == http.StatusOK) != (user == "admins") {
			t.Errorf("%s gets status %d for the page of users", user, status)
		}
		w.refused(http.MethodGet, callback, nil, http.StatusUnauthorized, "could not be completed") // a replay
	}
}

func TestOpenIDRefusals(t *testing.T) {
	// Each refusal has its own server, because a server doubles its delay with every failed login.
	refused := func(text string, callback func(*world, *provider) url.Values) {
		t.Run(text, func(t *testing.T) {
			w, p := startWithProvider(t)
			w.refused(http.MethodGet, "oidc-callback?"+callback(w, p).Encode(), nil, http.StatusUnauthorized, text)
			w.see("node", "Log in with single sign-on")
		})
	}
	for _, claims := range []map[string]any{
		{}, {"groups": []string{"all", "other"}}, {"email": "ann@example.com"}, {"email": "app", "email_verified": true},
	} {
		refused("no access", func(w *world, p *provider) url.Values { return p.authorize(w, p.key, claims) })
	}
	const failed = "could not be completed"
	for claim, value := range map[string]any{"aud": "another", "iss": "https://another.example", "exp": 1, "nonce": "another"} {
		refused(failed, func(w *world, p *provider) url.Values {
			return p.authorize(w, p.key, map[string]any{"groups": "dev", claim: value})
		})
	}
	member := map[string]any{"groups": "dev"}
	refused(failed, func(w *world, p *provider) url.Values { return p.authorize(w, newKey(w.t), member) })
	for _, parameter := range []string{"state", "code"} { // taken from another browser's login
		refused(failed, func(w *world, p *provider) url.Values {
			other, own := p.authorize(w, p.key, member), p.authorize(w, p.key, member)
			own[parameter] = other[parameter]
			return own
		})
	}
	refused("refused the login", func(w *world, p *provider) url.Values {
		p.authorize(w, p.key, member)
		return url.Values{"error": {"access_denied"}}
	})
}

func TestOpenIDProviderIsDown(t *testing.T) {
	w, p := startWithProvider(t)
	p.Close()
	w.refused(http.MethodGet, "oidc-login", nil, http.StatusServiceUnavailable, "cannot be reached")
}
