package harness

import (
	"io"
	"net/http"
)

// AWSTransport sends the requests of Amazon's Go SDK by a transport.
type AWSTransport struct{ http.RoundTripper }

// Do hides the WriteTo of the request's body. The SDK closes that body when the answer begins,
// after which WriteTo fails; if net/http has not looked for its end by then, it drops the
// connection, and a retry would send or receive a second time.
func (h AWSTransport) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Body = struct{ io.ReadCloser }{r.Body}
	return h.RoundTrip(r)
}
