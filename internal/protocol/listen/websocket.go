package listen

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// WebSocket describes how a protocol is carried over WebSocket.
type WebSocket struct {
	Paths []string
	// Subprotocols are in the order of preference. A client need not ask for any.
	Subprotocols []string
	// FrameLength returns the length of the first frame in the protocol's output. Each frame is sent as one
	// message: text if it is UTF-8, otherwise binary. If it is nil, the output is a stream of binary messages.
	FrameLength func(output []byte) int
	// RefusesText makes a text message from the client end the connection.
	RefusesText bool
	// LocalHosts are passed to Caller.
	LocalHosts []string
	// Screen refuses clients that do not speak HTTP.
	Screen *mismatch.Screen
}

// Listener returns l for a Gate, which then gives its protocol a *WebSocketConn for each client.
func (w *WebSocket) Listener(l net.Listener) net.Listener { return webSocketListener{l, w} }

type webSocketListener struct {
	net.Listener
	opts *WebSocket
}

// awaitingUpgrade is a connection whose handshakes the Gate has yet to run.
type awaitingUpgrade struct {
	net.Conn
	opts *WebSocket
}

// NetConn returns the wrapped connection.
func (c *awaitingUpgrade) NetConn() net.Conn { return c.Conn }

// Accept implements net.Listener.
func (l webSocketListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &awaitingUpgrade{nc, l.opts}, nil
}

// upgrade answers the client's HTTP request. It needs no http.Server, so a client counts against the
// Gate's limit from its first byte.
func (w *WebSocket) upgrade(nc net.Conn) (*WebSocketConn, error) {
	if err := nc.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return nil, err
	}
	c := newWebSocketConn(nc, w.FrameLength)
	c.refusesText = w.RefusesText
	c.input = bufio.NewReaderSize(io.LimitReader(nc, maxUpgradeRequest), webSocketBuffer)
	if _, err := c.input.Peek(1); err != nil {
		return nil, err
	}
	if head, _ := c.input.Peek(c.input.Buffered()); w.Screen.Refuse(nc, head) {
		return nil, io.EOF // the screen has logged it
	}
	answer := &upgradeAnswer{conn: c, header: http.Header{}}
	r, err := http.ReadRequest(c.input)
	switch {
	case err != nil: // its text may quote a password
		err = answer.refuse(http.StatusBadRequest, "expected an HTTP request of at most %d bytes within %s", maxUpgradeRequest, handshakeTime)
	case !slices.Contains(w.Paths, r.URL.Path):
		err = answer.refuse(http.StatusNotFound, "this port serves only WebSocket, at the path %s", strings.Join(w.Paths, " or "))
	case !w.servesSubprotocol(r):
		err = answer.refuse(http.StatusBadRequest, "this port serves only the WebSocket subprotocols %s; connect to the port of the client's protocol",
			strings.Join(w.Subprotocols, ", "))
	default:
		c.identify(r, w.LocalHosts)
		// Identify has judged the origin.
		c.ws, err = websocket.Accept(answer, r, &websocket.AcceptOptions{Subprotocols: w.Subprotocols, InsecureSkipVerify: true})
	}
	if err := errors.Join(err, answer.send(), nc.SetDeadline(time.Time{})); err != nil {
		return nil, err
	}
	c.ws.SetReadLimit(-1) // messages are never held whole, and the protocol bounds its frames
	return c, nil
}

func (w *WebSocket) servesSubprotocol(r *http.Request) bool {
	asked := strings.Fields(strings.ReplaceAll(strings.Join(r.Header.Values("Sec-WebSocket-Protocol"), " "), ",", " "))
	return len(asked) == 0 ||
		slices.ContainsFunc(asked, func(name string) bool { return slices.Contains(w.Subprotocols, strings.ToLower(name)) })
}

// identify decides what the client may claim without a password. Browsers let any page open a WebSocket
// to any host, from the user's machine and with the user's certificate.
func (c *WebSocketConn) identify(r *http.Request, localHosts []string) {
	r.RemoteAddr = c.RemoteAddr().String()
	c.caller = Caller(r, localHosts...)
	origin := r.Header.Get("Origin")
	_, secure := TLSState(c.Conn)
	// Some libraries send the server's own address as their origin.
	u, err := url.Parse(origin)
	if origin == "" || err == nil && u.Host != "" && strings.EqualFold(u.Host, r.Host) && (!secure || u.Scheme != "http") {
		return
	}
	c.otherOrigin, c.caller.Loopback = true, false
	c.caller.NotLocal = "a web page of another origin neither counts as local nor logs in with the browser's certificate; give it a user and a password"
}

// Caller returns the anonymous client. It is local by the rule of the function Caller, and only if it is
// not a page of another origin.
func (c *WebSocketConn) Caller() access.Principal { return c.caller }

// upgradeAnswer is the http.ResponseWriter for a connection's only request.
type upgradeAnswer struct {
	conn   *WebSocketConn
	status int
	header http.Header
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (a *upgradeAnswer) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *upgradeAnswer) WriteHeader(status int) { a.status = status }

// Write implements http.ResponseWriter.
func (a *upgradeAnswer) Write(b []byte) (int, error) { return a.body.Write(b) }

// Hijack implements http.Hijacker.
func (a *upgradeAnswer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	below := &a.conn.below
	return below, bufio.NewReadWriter(a.conn.input, bufio.NewWriterSize(below, maxControlFrame)), nil
}

func (a *upgradeAnswer) refuse(status int, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	http.Error(a, err.Error(), status)
	return err
}

func (a *upgradeAnswer) send() error {
	r := http.Response{StatusCode: a.status, ProtoMajor: 1, ProtoMinor: 1, Header: a.header}
	if a.status != http.StatusSwitchingProtocols {
		r.Body, r.ContentLength, r.Close = io.NopCloser(&a.body), int64(a.body.Len()), true
	}
	out := bufio.NewWriter(a.conn.Conn)
	return errors.Join(r.Write(out), out.Flush())
}
