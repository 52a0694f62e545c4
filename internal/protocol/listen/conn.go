package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// Conn is a connection of a protocol.
type Conn interface {
	// Serve serves the connection until it ends, closes the socket and calls ended. It may return
	// earlier, and go on in another goroutine, so that an idle connection needs none.
	Serve(ended func())
	// Drain ends the connection once the requests in flight are answered. Any goroutine
	// may call it, even before Serve.
	Drain()
	// Shed tells the client, as far as the protocol can, that it must go to another node, and
	// ends the connection. It must not block, nor wait for the broker before it tells the client.
	// Any goroutine may call it, even before Serve. Abort follows after shedTime.
	Shed(why error)
	// Abort ends the connection at once. Any goroutine may call it.
	Abort()
}

// Gate admits the connections of a protocol. All methods may be called from any
// goroutine.
type Gate[C Conn] struct {
	open func(net.Conn) C
	room *Room
	log  *slog.Logger

	mu      sync.Mutex
	conns   map[net.Conn]*admitted[C]
	closing bool
	running sync.WaitGroup
}

// admitted is the gate's entry for an accepted socket. Its Conn is set once the TLS handshake,
// if any, is complete.
type admitted[C Conn] struct {
	conn  C
	ready bool
}

// New returns a gate that admits connections up to the Room's limit. After the TLS handshake,
// the gate calls the given function to wrap each socket in a Conn.
func New[C Conn](room *Room, log *slog.Logger, open func(net.Conn) C) *Gate[C] {
	return &Gate[C]{open: open, room: room, log: log, conns: make(map[net.Conn]*admitted[C])}
}

// Serve accepts connections from l. It returns nil after Shutdown or when l is closed.
// If the process or system runs out of sockets, it backs off and retries.
func (g *Gate[C]) Serve(l net.Listener) error { return g.ServeWith(l, g.open) }

// ServeWith is like Serve, but wraps the sockets of l with the given function instead of the
// gate's own. It is for a protocol that must know through which listener a client came.
func (g *Gate[C]) ServeWith(l net.Listener, open func(net.Conn) C) error {
	source, _ := l.(portListener)
	for {
		nc, err := l.Accept()
		switch {
		case err == nil && g.room.acquire(g.log):
			g.admit(nc, open, source.port, g.room.release)
		case err == nil:
			_ = nc.Close()
		case g.stopping() || errors.Is(err, net.ErrClosed):
			return nil
		case syserr.Is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED):
			g.log.Warn("cannot accept connections; retrying", "error", err)
			time.Sleep(acceptPause)
		default:
			return fmt.Errorf("accepting connections on %s: %w", l.Addr(), err)
		}
	}
}

// Admit serves an in-process connection on a new goroutine, or closes it after
// Shutdown. It does not count against the connection limit, and no Shedder ends it.
func (g *Gate[C]) Admit(nc net.Conn) { g.admit(nc, g.open, nil, func() {}) }

// admit serves a connection on a new goroutine, and calls leave when the
// connection has ended. port may be nil.
func (g *Gate[C]) admit(nc net.Conn, open func(net.Conn) C, port *Port, leave func()) {
	g.mu.Lock()
	ok := !g.closing
	if ok {
		g.conns[nc] = new(admitted[C])
		g.running.Add(1)
	}
	g.mu.Unlock()
	if !ok {
		_ = nc.Close()
		leave()
		return
	}
	go g.serve(nc, open, port, leave)
}

func (g *Gate[C]) serve(nc net.Conn, open func(net.Conn) C, port *Port, leave func()) {
	stopWatching, refusal := port.watch(func(ended *period) { g.shed(nc, ended.cause()) })
	ended := func() {
		stopWatching()
		g.unregister(nc)
		leave()
		g.running.Done()
	}
	if refusal != nil {
		Sever(nc)
		_ = nc.Close()
		ended()
		return
	}
	ready, lacking, err := establish(nc)
	if err != nil {
		if !g.stopping() && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) { // do not log port probes and shed clients
			g.log.Info("refusing a client: no "+lacking, "client", nc.RemoteAddr().String(), "error", err)
		}
		_ = nc.Close()
		ended()
		return
	}
	if c := open(ready); g.register(nc, c) {
		c.Serve(ended)
		return
	}
	_ = ready.Close()
	ended()
}

// establish runs the handshakes, and returns the connection for the protocol. With an error it
// names the layer that has failed.
func establish(nc net.Conn) (ready net.Conn, layer string, err error) {
	web, isWeb := nc.(*awaitingUpgrade)
	if isWeb {
		nc = web.Conn
	}
	if err := handshake(nc); err != nil {
		return nil, "TLS", err
	}
	ready = established(nc)
	if isWeb {
		if ready, err = web.opts.upgrade(ready); err != nil {
			return nil, "WebSocket", err
		}
	}
	return ready, "", nil
}

// handshake runs the handshake if nc is a TLS connection.
func handshake(nc net.Conn) error {
	t, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTime)
	defer cancel()
	return t.HandshakeContext(ctx)
}

// register records the Conn of a socket. It returns false if Shutdown has begun.
func (g *Gate[C]) register(nc net.Conn, c C) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closing {
		return false
	}
	*g.conns[nc] = admitted[C]{c, true}
	return true
}

func (g *Gate[C]) unregister(nc net.Conn) {
	g.mu.Lock()
	delete(g.conns, nc)
	g.mu.Unlock()
}

// stopping reports whether Shutdown was called.
func (g *Gate[C]) stopping() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closing
}

// Open returns the connections that are served, in no order.
func (g *Gate[C]) Open() []C {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := make([]C, 0, len(g.conns))
	for _, s := range g.conns {
		if s.ready {
			all = append(all, s.conn)
		}
	}
	return all
}

// Shutdown drains all connections, aborts the remaining ones when ctx is done, and
// waits for them to end. The caller must close the listeners first.
func (g *Gate[C]) Shutdown(ctx context.Context) {
	g.mu.Lock()
	g.closing = true
	for nc, s := range g.conns {
		if s.ready {
			s.conn.Drain()
		} else {
			_ = nc.Close()
		}
	}
	g.mu.Unlock()
	done := make(chan struct{})
	go func() {
		g.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return
	case <-ctx.Done():
	}
	for _, c := range g.Open() {
		c.Abort()
	}
	<-done
}

// Reset makes the next Close of nc send a TCP reset. Otherwise a peer that only writes
// would notice only on its second write, and unsent data would linger for minutes for a
// peer that does not read.
func Reset(nc net.Conn) {
	if t, ok := tcpBelow(nc); ok {
		_ = t.SetLinger(0)
	}
}

// tcpBelow returns the socket below TLS and the wrappers of package mismatch.
func tcpBelow(nc net.Conn) (*net.TCPConn, bool) {
	if wrapper, ok := nc.(interface{ NetConn() net.Conn }); ok {
		return tcpBelow(wrapper.NetConn())
	}
	t, ok := nc.(*net.TCPConn)
	return t, ok
}
