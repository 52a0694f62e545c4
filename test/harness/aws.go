package harness

import (
	"io"
	"net/http"
)

// AWSTransport adapts a RoundTripper to the HTTP client interface of Amazon's Go SDK.
type AWSTransport struct{ http.RoundTripper }

// Do hides the request body's WriteTo method. The SDK closes the body when the response starts,
// and WriteTo then fails. If net/http has not read the body to EOF by then, it drops the
// connection, and a retry would send or receive a second time.
func (h AWSTransport) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Body = struct{ io.ReadCloser }{r.Body}
	return h.RoundTrip(r)
}
