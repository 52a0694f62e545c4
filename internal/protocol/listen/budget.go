package listen

import (
	"io"
	"net"
	"net/http"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// OpenRequest returns the memory budget's client for one HTTP request; the caller must close
// it. If the request stalls, the budget closes its connection, which requires the http.Server
// to use WithConn.
func OpenRequest(b *budget.Budget, r *http.Request) *budget.Client {
	return b.Open(r.RemoteAddr, r.Context().Done(), func() { Disconnect(r) })
}

// Disconnect closes the connection of a request, if its http.Server uses WithConn.
func Disconnect(r *http.Request) {
	if nc, ok := r.Context().Value(connKey{}).(net.Conn); ok {
		Reset(nc)
		_ = nc.Close()
	}
}

// ReadRequest reads once from the body of a request, and reports the progress to c.
func ReadRequest(c *budget.Client, body io.Reader, p []byte) (int, error) {
	c.Requests.BeginTransfer()
	n, err := body.Read(p)
	c.Requests.EndTransfer(n)
	return n, err
}

// WriteAnswer writes a part of an HTTP answer, and reports the progress to c.
func WriteAnswer(c *budget.Client, w io.Writer, p []byte) (written int, err error) {
	c.Requests.Park()
	defer c.Requests.Unpark(0)
	for {
		c.Answers.BeginTransfer()
		n, err := w.Write(p[written:min(len(p), written+httpWriteStep)])
		c.Answers.EndTransfer(n)
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}
