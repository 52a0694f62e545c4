package aws

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Two Query services that share the name of an action, as SQS and SNS do.
func TestQueryFindsItsService(t *testing.T) {
	service := func(name, version, subset string, actions ...string) Service {
		s := Service{Name: name, XMLNamespace: "urn:" + name, Version: version, Subset: subset}
		for _, a := range actions {
			s.Operations = append(s.Operations, On(a, func(*Call, *nothing) (*nothing, error) { return new(nothing), nil }))
		}
		return s
	}
	server := New(Options{Services: []Service{service("one", "1", "", "Both", "First"), service("two", "2", "Only some.", "Both", "Second")}})
	for _, c := range []struct{ query, signedFor, want string }{
		{"Action=Both", "", `<BothResponse xmlns="urn:one"`},
		{"Action=Second", "", `<SecondResponse xmlns="urn:two"`},
		{"Action=Both", "two", `<BothResponse xmlns="urn:two"`},
		{"Action=Both&Version=2", "", `<BothResponse xmlns="urn:two"`},
		{"Action=Both&Version=2", "one", `<BothResponse xmlns="urn:two"`},
		{"Action=Second&Version=1", "execute-api", `<SecondResponse xmlns="urn:two"`},
		{"Action=First", "two", `<FirstResponse xmlns="urn:one"`},
		{"Action=First&Version=2", "two", "First is not supported. Only some."},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?"+c.query, http.NoBody)
		if c.signedFor != "" {
			r.Header.Set("X-Amz-Date", "20260102T030405Z")
			r.Header.Set("Authorization",
				"AWS4-HMAC-SHA256 Credential=any/20260102/us-east-1/"+c.signedFor+"/aws4_request, SignedHeaders=host, Signature=00")
		}
		w := httptest.NewRecorder()
		server.ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s, signed for %q: %s", c.query, c.signedFor, w.Body)
		}
	}
}
