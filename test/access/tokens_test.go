package access

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/polylog-mq/polylog/test/harness"
)

func TestOAuthBearer(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	encode := base64.RawURLEncoding.EncodeToString
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"1","use":"sig","alg":"RS256","e":"AQAB","n":%q}]}`, encode(key.N.Bytes()))
	}))
	defer provider.Close()
	s := harness.Start(t, "--kafka-oauth-jwks", provider.URL, "--kafka-oauth-issuer=idp",
		"--kafka-oauth-audience=polylog", "--kafka-oauth-user-claim=azp")
	run(t, s, "", "permission", "allow", "billing", "write", "create", "--topic", "own")
	header := encode([]byte(`{"alg":"RS256","kid":"1"}`))
	holder := func(audience string) *kgo.Client {
		text := header + "." + encode(fmt.Appendf(nil, `{"iss":"idp","aud":%q,"azp":"billing","exp":%d}`, audience, time.Now().Unix()+3600))
		sum := sha256.Sum256([]byte(text))
		signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])
		check(t, err)
		return client(t, s.Kafka(), kgo.SASL(oauth.Auth{Token: text + "." + encode(signature)}.AsMechanism()))
	}
	producesOnlyTo(t, holder("polylog"), "own")
	if err := holder("payroll").Ping(within(t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a token for another service: %v", err)
	}
	s.Stop()
	if log := s.Log(); !strings.Contains(log, "event=login-failed") || strings.Contains(log, header) {
		t.Error("the log lacks the failed login, or has a token")
	}
}

func TestHTTPTokens(t *testing.T) {
	s := harness.Start(t)
	run(t, s, "pw\n", "user", "create", "ci", "--tag", "management")
	run(t, s, "", "permission", "set", "ci", "--configure", "^ci-")
	token := strings.TrimSpace(run(t, s, "", "token", "create", "ci", "--lifetime", "1h", "--note", "pipeline"))
	s.Kill()
	s.Restart()
	expect := func(authorization, method, path string, want int) {
		t.Helper()
		r, err := http.NewRequestWithContext(within(t), method, s.HTTP()+path, strings.NewReader(`{"durable":true}`))
		check(t, err)
		r.Header.Set("Authorization", authorization)
		answer, err := http.DefaultClient.Do(r)
		check(t, err)
		_ = answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("%s %s: %s, want %d", method, path, answer.Status, want)
		}
	}
	as := func(user string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+token)) }
	expect("Bearer "+token, "PUT", "/api/queues/%2F/ci-jobs", 201)
	expect("Bearer "+token, "PUT", "/api/queues/%2F/other", 401)
	expect("Bearer "+token, "POST", "/v1/tokens", 403)
	expect("Bearer "+token+"x", "GET", "/v1/tokens", 401)
	expect(as("ci"), "GET", "/api/whoami", 200)
	expect(as("guest"), "GET", "/api/whoami", 401)

	parts := strings.Split(token, "_")
	id, secret := parts[1], parts[2]
	list := run(t, s, "", "token", "list")
	run(t, s, "", "token", "delete", id)
	expect("Bearer "+token, "GET", "/api/whoami", 401)
	s.Stop()
	if !strings.Contains(list, id) || !strings.Contains(list, "pipeline") || strings.Contains(list+s.Log(), secret) {
		t.Errorf("the list lacks the token, or it or the log has the secret:\n%s", list)
	}
}
