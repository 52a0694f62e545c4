package oauth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

// The tests build tokens and key sets without the JOSE library that parses them.

var encode = base64.RawURLEncoding.EncodeToString

const good = `{"iss":"idp","aud":["x","polylog"],"sub":"ann","exp":9000}`

func keyOf(id string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte(id), ed25519.SeedSize))
}

func jwk(id string) string {
	return fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}`, id, encode(keyOf(id)[ed25519.SeedSize:]))
}

func unsigned(header, claims string) string {
	return encode([]byte(header)) + "." + encode([]byte(claims))
}

func signed(key, header, claims string) string {
	text := unsigned(header, claims)
	return text + "." + encode(ed25519.Sign(keyOf(key), []byte(text)))
}

func token(key, claims string) string {
	return signed(key, `{"alg":"EdDSA","kid":"`+key+`"}`, claims)
}

// stopwatch is a clock that the test moves. It starts 1000 s after the epoch.
type stopwatch struct {
	clock.Clock
	passed time.Duration
}

func (s *stopwatch) Mono() time.Duration { return s.passed }
func (s *stopwatch) Now() time.Time      { return time.Unix(1000, 0).Add(s.passed) }

func options(keys string, c clock.Clock) Options {
	return Options{Keys: keys, Issuer: "idp", Audience: "polylog", UserClaim: "sub", Clock: c, Logger: slog.New(slog.DiscardHandler)}
}

func fromFile(t *testing.T, text string) (*Verifier, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return New(options(file, new(stopwatch)))
}

func TestTokens(t *testing.T) {
	v, err := fromFile(t, "\ufeff{\"keys\":[\r\n"+`{"kty":"future"},`+jwk("a")+`,{"use":"enc",`+jwk("e")[1:]+`],"more":1}`)
	if err != nil {
		t.Fatal(err)
	}
	with := func(old, changed string) string { return token("a", strings.Replace(good, old, changed, 1)) }
	symmetric := unsigned(`{"alg":"HS256","kid":"a"}`, good)
	mac := hmac.New(sha256.New, keyOf("a")[ed25519.SeedSize:])
	mac.Write([]byte(symmetric))
	for name, c := range map[string]struct{ token, refusal string }{
		"good":                    {token("a", good), ""},
		"no key id":               {signed("a", `{"alg":"EdDSA"}`, good), ""},
		"one audience":            {with(`["x","polylog"]`, `"polylog"`), ""},
		"provider slightly ahead": {with(`"exp"`, `"nbf":1020,"exp"`), ""},
		"not valid yet":           {with(`"exp"`, `"nbf":1040,"exp"`), "not valid yet"},
		"expired":                 {with("9000", "1000"), "expired"},
		"no expiry":               {with(`"exp"`, `"x"`), "no expiry"},
		"other issuer":            {with("idp", "other"), "issuer"},
		"other audience":          {with("polylog", "other"), "audience"},
		"no user":                 {with(`"sub"`, `"name"`), "no user name"},
		"unknown key":             {token("b", good), "not in the key set"},
		"encryption key":          {token("e", good), "not in the key set"},
		"signed by another key":   {signed("b", `{"alg":"EdDSA","kid":"a"}`, good), "signature"},
		"brings its own key":      {signed("b", `{"alg":"EdDSA","jwk":`+jwk("b")+`}`, good), "signature"},
		"unsigned":                {unsigned(`{"alg":"none"}`, good) + ".", "not a JWT"},
		"public key as a secret":  {symmetric + "." + encode(mac.Sum(nil)), "not a JWT"},
		"empty":                   {"", "not a JWT"},
	} {
		user, expires, err := v.Verify(c.token)
		if c.refusal == "" && (err != nil || user != "ann" || expires.Unix() != 9000) ||
			c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: %q until %v, %v; want the refusal %q", name, user, expires, err, c.refusal)
		}
	}
}

func TestUselessFiles(t *testing.T) {
	for _, text := range []string{
		"", "<html>", jwk("a"), `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`, `{"keys":[` + jwk("a") + "]}" + strings.Repeat(" ", maxKeySet),
	} {
		if _, err := fromFile(t, text); err == nil {
			t.Errorf("%.60q is taken for a key set", text)
		}
	}
}

func TestKeyRotation(t *testing.T) {
	var published atomic.Value // the id of the provider's key, "" while it is down
	var fetches atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fetches.Add(1)
		if id := published.Load().(string); id == "none" {
			fmt.Fprint(w, `{"keys":[]}`)
			return
		} else if id != "" {
			fmt.Fprintf(w, `{"keys":[%s]}`, jwk(id))
			return
		}
		http.Redirect(w, r, "/maintenance", http.StatusFound)
	}))
	defer provider.Close()
	c := new(stopwatch)
	v, err := New(options(provider.URL, c))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		what           string
		after          time.Duration
		published, key string
		accepted       bool
		fetches        int64
	}{
		{"the provider is down at first", 0, "", "a", false, 1},
		{"it is up", reloadPause, "a", "a", true, 2},
		{"unknown keys do not flood it", 0, "a", "b", false, 2},
		{"keys are cached", reloadPause, "a", "a", true, 2},
		{"a new key is fetched", 0, "b", "b", true, 3},
		{"keys outlast an outage", maxKeyAge, "", "b", true, 4},
		{"a withdrawn key is dropped", reloadPause, "c", "b", false, 5},
		{"a token without a key id finds a new key", reloadPause, "d", "d?", true, 6},
		{"such tokens do not flood it", 0, "d", "e?", false, 6},
		{"an emptied set withdraws all keys", maxKeyAge, "none", "d", false, 7},
	} {
		c.passed += step.after
		published.Store(step.published)
		key, unnamed := strings.CutSuffix(step.key, "?")
		presented := token(key, good)
		if unnamed {
			presented = signed(key, `{"alg":"EdDSA"}`, good)
		}
		if _, _, err := v.Verify(presented); (err == nil) != step.accepted || fetches.Load() != step.fetches {
			t.Fatalf("%s: %v after %d fetches", step.what, err, fetches.Load())
		}
	}
}
