package server

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// connLimiter limits the HTTP connections. One address other than loopback may hold half of them,
// so that a single client cannot shut out probes and operators.
type connLimiter struct {
	limit int
	log   *slog.Logger

	mu     sync.Mutex
	open   map[net.Conn]string // the address of each admitted connection
	from   map[string]int      // number of open connections, by address
	warned time.Time
}

func newConnLimiter(limit int, log *slog.Logger) *connLimiter {
	return &connLimiter{limit: limit, log: log, open: map[net.Conn]string{}, from: map[string]int{}}
}

// note is the callback for http.Server.ConnState. It closes a connection that exceeds a limit.
func (c *connLimiter) note(nc net.Conn, is http.ConnState) {
	switch is {
	case http.StateNew:
		if !c.enter(nc) {
			_ = nc.Close()
		}
	case http.StateClosed, http.StateHijacked:
		c.leave(nc)
	}
}

func (c *connLimiter) enter(nc net.Conn) bool {
	who := listen.Peer(nc.RemoteAddr().String())
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) >= c.limit || !who.Loopback && 2*c.from[who.Host] >= c.limit {
		if time.Since(c.warned) > time.Minute {
			c.warned = time.Now()
			c.log.Warn("refusing HTTP connections: see http.max-connections",
				"limit", c.limit, "open", len(c.open), "client", who.Host, "held by it", c.from[who.Host])
		}
		return false
	}
	c.open[nc] = who.Host
	c.from[who.Host]++
	return true
}

func (c *connLimiter) leave(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	host, admitted := c.open[nc]
	if !admitted {
		return
	}
	delete(c.open, nc)
	c.from[host]--
	if c.from[host] == 0 {
		delete(c.from, host)
	}
}

// paced ends requests whose body arrives too slowly: each httpBodyStep bytes must arrive within
// timeout. http.Server.ReadTimeout would also cut off large imports and event streams.
func paced(h http.Handler, timeout time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			h.ServeHTTP(w, r)
			return
		}
		body := &pacedBody{ReadCloser: r.Body, control: http.NewResponseController(w), timeout: timeout}
		inner := *r // net/http must still find its own body in r
		inner.Body = body
		if r.ProtoMajor == 1 { // net/http drains a body that the handler leaves unread
			body.extend()
			defer body.extend()
		}
		h.ServeHTTP(w, &inner)
	})
}

// pacedBody moves the read deadline of its connection as bytes arrive.
type pacedBody struct {
	io.ReadCloser
	control *http.ResponseController
	timeout time.Duration
	due     int // bytes that must arrive before the deadline moves again
	ended   bool
}

func (b *pacedBody) extend() {
	if !b.ended {
		_ = b.control.SetReadDeadline(time.Now().Add(b.timeout)) // fails only on a closed connection
	}
}

func (b *pacedBody) Read(p []byte) (int, error) {
	if b.due <= 0 {
		b.due = httpBodyStep
		b.extend()
	}
	n, err := b.ReadCloser.Read(p)
	b.due -= n
	b.ended = err != nil // at the end net/http lifts the deadline itself
	return n, err
}

// Unwrap is for a handler that reads an endless body, and sets its deadlines itself.
func (b *pacedBody) Unwrap() io.ReadCloser { return b.ReadCloser }
