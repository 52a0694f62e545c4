package kafka

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
)

// roleService answers in memory, so that no request leaves the test. Its first keys have expired.
type roleService struct{ requests int }

func (s *roleService) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/role" {
		return nil, fmt.Errorf("a request for %s", r.URL)
	}
	w, year := httptest.NewRecorder(), 2000+200*s.requests
	s.requests++
	fmt.Fprintf(w, `{"AccessKeyId":"key%d","SecretAccessKey":"secret","Token":"token%[1]d","Expiration":"%d-01-01T00:00:00Z"}`, s.requests, year)
	return w.Result(), nil
}

// login returns the access key and the session token of a new connection's first SASL message.
func login(t *testing.T, a *source.Address, role *Role) string {
	t.Helper()
	m, err := mechanism(a, role)
	if err != nil {
		t.Fatal(err)
	}
	_, message, err := m.Authenticate(t.Context(), "broker.invalid:9098")
	if err != nil {
		t.Fatal(err)
	}
	var fields map[string]string
	if err := json.Unmarshal(message, &fields); err != nil {
		t.Fatal(err)
	}
	key, _, _ := strings.Cut(fields["x-amz-credential"], "/")
	return key + " " + fields["x-amz-security-token"]
}

func TestIAMTakesTemporaryKeys(t *testing.T) {
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE",
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
	} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/role")
	t.Setenv("AWS_REGION", "eu-west-1")
	service := new(roleService)
	role := NewRole(service)
	for password, want := range map[string]string{"secret": "own ", "secret:session": "own session"} {
		got := login(t, &source.Address{Mechanism: "AWS_MSK_IAM", User: "own", Password: password}, role)
		if got != want || service.requests != 0 {
			t.Errorf("the login is %q after %d requests for the role, want %q", got, service.requests, want)
		}
	}
	keyless := &source.Address{Mechanism: "aws_msk_iam"}
	for _, want := range []string{"key1 token1", "key2 token2", "key2 token2"} {
		if got := login(t, keyless, role); got != want {
			t.Errorf("the role's login is %q, want %q", got, want)
		}
	}
	if _, err := mechanism(keyless, nil); err == nil || !strings.Contains(err.Error(), "connect.node-credentials") {
		t.Errorf("without a role: %v", err)
	}
}
