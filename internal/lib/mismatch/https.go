package mismatch

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// HTTPS returns a listener for net/http that screens what clients send inside TLS. l must return a
// *tls.Conn for each client.
//
// net/http serves HTTP/2 only on a bare *tls.Conn, so the handshake must be complete before a
// connection can be wrapped. A client that has negotiated a version of HTTP in the handshake is
// not screened. Nor is one that arrives while maxHandshakes are running, so that stalled
// handshakes cannot keep others out.
func (s *Screen) HTTPS(l net.Listener) net.Listener {
	ctx, cancel := context.WithCancel(context.Background())
	h := &httpsListener{
		Listener: l,
		screen:   s,
		accepted: make(chan accepted),
		slots:    make(chan struct{}, maxHandshakes),
		closed:   ctx.Done(),
		cancel:   cancel,
	}
	h.start = sync.OnceFunc(func() { go h.run(ctx) })
	return h
}

type httpsListener struct {
	net.Listener
	screen   *Screen
	accepted chan accepted
	slots    chan struct{} // holds a value for each running handshake
	closed   <-chan struct{}
	// start is called by the first Accept, so that clients wait in the backlog until they are served.
	start, cancel func()
}

type accepted struct {
	nc  net.Conn
	err error
}

// Accept implements net.Listener.
func (h *httpsListener) Accept() (net.Conn, error) {
	h.start()
	select {
	case a := <-h.accepted:
		return a.nc, a.err
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close also closes the connections that Accept has not returned yet.
func (h *httpsListener) Close() error {
	h.cancel()
	return h.Listener.Close()
}

func (h *httpsListener) run(ctx context.Context) {
	for ctx.Err() == nil {
		nc, err := h.Listener.Accept()
		t, ok := nc.(*tls.Conn)
		if !ok {
			h.deliver(accepted{nc, err})
			continue
		}
		select {
		case h.slots <- struct{}{}:
			go func() {
				h.deliver(accepted{nc: h.handshake(ctx, t)})
				<-h.slots
			}()
		default:
			h.deliver(accepted{nc: t})
		}
	}
}

// handshake returns the connection to serve. net/http reports a failed handshake and closes it.
func (h *httpsListener) handshake(ctx context.Context, t *tls.Conn) net.Conn {
	ctx, cancel := context.WithTimeout(ctx, handshakeTime)
	defer cancel()
	if t.HandshakeContext(ctx) != nil || t.ConnectionState().NegotiatedProtocol != "" {
		return t
	}
	return &secureConn{conn{Conn: t, screen: h.screen}, t}
}

func (h *httpsListener) deliver(a accepted) {
	select {
	case h.accepted <- a:
	case <-h.closed:
		if a.nc != nil {
			_ = a.nc.Close()
		}
	}
}

// secureConn is a screened TLS connection.
type secureConn struct {
	conn
	secure *tls.Conn
}

// ConnectionState lets net/http set Request.TLS.
func (c *secureConn) ConnectionState() tls.ConnectionState { return c.secure.ConnectionState() }
