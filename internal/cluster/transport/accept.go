package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// The ALPN protocol names.
const (
	protocolPeer  = "polylog-peer"
	protocolJoin  = "polylog-join"
	protocolProbe = "polylog-probe"
)

// remoteProcess is the remote process that identifies as a node, with its inbound connections.
type remoteProcess struct {
	nonce uint64
	conns [classes]*inboundConn
}

// inboundConn is an inbound connection from another node.
type inboundConn struct {
	*tls.Conn
	hello *hello
	alive chan struct{} // signals a pong; closed when the connection ends
	past  *past
	guard *stallGuard // set for work connections only

	echoed time.Time // when a heartbeat was last answered
}

// Serve accepts connections from members and joining nodes until l or p is closed.
func (p *Peers) Serve(l net.Listener) error {
	stop := context.AfterFunc(p.ctx, func() { _ = l.Close() })
	defer stop()
	for {
		conn, err := l.Accept()
		switch {
		case p.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			p.o.Logger.Warn("accepting a node", "error", err) // e.g. too many open files
			if !pause(p.ctx, firstRedial) {
				return nil
			}
		case !p.enter(conn):
			_ = conn.Close()
		}
	}
}

// enter starts serving a new connection. It returns false if maxUnidentified is reached, or if
// Close has been called, since Close would not wait for this connection.
func (p *Peers) enter(conn net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unidentified >= maxUnidentified || p.ctx.Err() != nil {
		return false
	}
	p.unidentified++
	p.running.Go(func() { p.serveConn(conn) })
	return true
}

// serveConn serves an inbound connection until it ends.
func (p *Peers) serveConn(raw net.Conn) {
	known := sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unidentified--
	})
	defer known()
	stop := context.AfterFunc(p.ctx, func() { _ = raw.Close() })
	defer stop()
	defer func() { _ = raw.Close() }()
	if err := raw.SetDeadline(time.Now().Add(handshakeTime)); err != nil {
		return
	}
	socket := &bufferedSocket{Conn: raw, from: p.screen.Conn(raw)}
	conn := tls.Server(socket, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolProbe, protocolPeer, protocolJoin}, ClientAuth: tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if slices.Contains(hello.SupportedProtos, protocolPeer) || slices.Contains(hello.SupportedProtos, protocolJoin) {
				return nil, nil // keep this configuration
			}
			p.screen.Report(raw.RemoteAddr().String(), mismatch.TLS)
			return nil, errors.New("the client is not a node")
		},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if self := atomicptr.Load(&p.self); self != nil {
				return &self.shown, nil
			}
			return nil, reasons[notNow]
		},
	})
	if err := conn.HandshakeContext(p.ctx); err != nil {
		p.o.Logger.Debug("a connection for peers is refused", "from", raw.RemoteAddr().String(), "error", err)
		return
	}
	switch conn.ConnectionState().NegotiatedProtocol {
	case protocolJoin:
		p.admit(conn)
		return
	case protocolProbe:
		p.answerProbe(conn)
		return
	}
	v, err := p.readHello(conn)
	if err != nil {
		p.complain("a node is refused", "from", host(raw), err)
		return
	}
	known()
	socket.from = watched{bypassScheduler(raw)}
	if v.hello.class == work {
		v.guard = p.newStallGuard(v.hello.from, socket.from)
		socket.from = v.guard
		defer p.arrived(v)()
	}
	if v.hello.class != urgent {
		socket.from = bufio.NewReaderSize(socket.from, maxFrame)
	}
	err = v.read(p)
	close(v.alive)
	p.left(v)
	p.o.Logger.Debug("a node's connection has ended", "node", uint64(v.hello.from), "for", v.hello.class.String(), "reason", err)
}

// bufferedSocket is the socket below an accepted TLS connection. TLS reads one record at a
// time, so once the peer is identified, the reader c.from is replaced by a buffered one to save
// system calls.
type bufferedSocket struct {
	net.Conn
	from io.Reader
}

// Read implements net.Conn.
func (c *bufferedSocket) Read(b []byte) (int, error) { return c.from.Read(b) }

// host returns the remote address without the port, which varies.
func host(conn net.Conn) string {
	address, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		return conn.RemoteAddr().String()
	}
	return address
}

// readHello reads the dialling node's hello, checks it and sends the result.
func (p *Peers) readHello(conn *tls.Conn) (*inboundConn, error) {
	b, err := readBlock(conn, maxHello)
	if err != nil {
		return nil, err
	}
	h, err := parseHello(b)
	if err != nil {
		return nil, err
	}
	v := &inboundConn{Conn: conn, hello: h, alive: make(chan struct{}, 1)}
	answer := p.judge(v)
	if answer == welcome {
		answer = p.take(v)
	}
	if err := writeBlock(conn, []byte{byte(answer)}); err != nil {
		return nil, err
	}
	if answer != welcome {
		return nil, fmt.Errorf("node %d: %w", h.from, reasons[answer])
	}
	p.Know(map[record.NodeID]string{h.from: h.address})
	return v, conn.SetDeadline(time.Time{})
}

// judge decides whether to accept a node's connection.
func (p *Peers) judge(v *inboundConn) helloResult {
	self, h, members := atomicptr.Load(&p.self), v.hello, p.o.Members()
	other, err := vouched(self.Authority, v.ConnectionState().PeerCertificates)
	if err != nil || other.node != h.from || h.cluster != self.Cluster {
		return otherCluster
	}
	if h.to != self.Node {
		return otherNode
	}
	n := members.Node(other.node)
	sameKey := n != nil && slices.Equal(n.Key, other.key)
	split := other.recovery != self.recovery && other.recovery != "" && (self.recovery != "" || n != nil && !sameKey)
	if split && (!sameKey || !n.Retired) {
		return otherCluster
	}
	c := Caller{Node: other.node, Key: other.key, Level: h.level, Count: h.count, Nonce: h.nonce}
	return c.judge(members, func() bool { return p.remembers(v) })
}

// Caller is a process that dials with a certificate of the cluster.
type Caller struct {
	Node record.NodeID
	// Key is its public key, and Level the highest feature level that it supports.
	Key   []byte
	Level uint32
	// Count and Nonce identify the process; see member.Start.
	Count, Nonce uint64
}

// Check returns ErrRetired, ErrLevel or ErrOutdated if a node that knows these members must refuse
// the caller. remembers reports whether the caller has recovered all that it acknowledged earlier.
func (c *Caller) Check(members *member.Snapshot, remembers func() bool) error {
	return reasons[c.judge(members, remembers)]
}

func (c *Caller) judge(members *member.Snapshot, remembers func() bool) helloResult {
	n := members.Node(c.Node) // nil: certified by the authority, but not yet known here
	switch {
	case n != nil && (n.Retired && !fault.On(fault.WelcomeRetired) || !slices.Equal(n.Key, c.Key)):
		return retired
	case members.Founded() && c.Level < members.FeatureLevel():
		return tooOld
	case n != nil && n.Outdates(c.Count, c.Nonce), !remembers():
		return outdated
	}
	return welcome
}

// take registers a node's connection, replacing the earlier one of the same traffic class. If
// another process is connected as that node and answers a ping, the new one is refused as a
// clone.
func (p *Peers) take(v *inboundConn) helloResult {
	h := v.hello
	p.mu.Lock()
	other := p.incoming[h.from]
	if other != nil && other.nonce != h.nonce {
		conns := other.conns
		p.mu.Unlock()
		if anyAnswers(conns[:], p.pingTimeout) {
			return cloned
		}
		for _, c := range conns {
			c.close()
		}
		p.mu.Lock()
	}
	now := p.incoming[h.from]
	if now == nil || now.nonce != h.nonce {
		now = &remoteProcess{nonce: h.nonce}
		p.incoming[h.from] = now
	}
	old := now.conns[h.class]
	now.conns[h.class], v.past.nonce = v, h.nonce
	p.mu.Unlock()
	old.close()
	return welcome
}

// anyAnswers pings a process over all its connections and reports whether it replies in time.
func anyAnswers(conns []*inboundConn, timeout time.Duration) bool {
	late := time.NewTimer(timeout)
	defer late.Stop()
	answers, asked := make(chan bool, classes), 0
	for _, v := range conns {
		if v != nil {
			asked++
			go func() { answers <- v.answers(timeout) }()
		}
	}
	for range asked {
		select {
		case yes := <-answers:
			if yes {
				return true
			}
		case <-late.C:
			return false
		}
	}
	return false // all connections have ended
}

// answers sends a ping over one connection and waits for the reply. It returns false if the
// connection has ended.
func (v *inboundConn) answers(timeout time.Duration) bool {
	if v.send(framePong, timeout) != nil {
		return false
	}
	_, lives := <-v.alive
	return lives
}

// echo answers a heartbeat, unless it has answered one within echoEvery. Only the connection's
// reader calls it.
func (v *inboundConn) echo(now time.Time) error {
	if now.Sub(v.echoed) < echoEvery {
		return nil
	}
	v.echoed = now
	return v.send(frameBeat, progressTime)
}

// send writes a frame of one byte.
func (v *inboundConn) send(kind byte, timeout time.Duration) error {
	if err := v.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := v.Write([]byte{kind})
	return err
}

// close closes the connection. v may be nil.
func (v *inboundConn) close() {
	if v != nil {
		_ = v.NetConn().Close()
	}
}

// left forgets a connection that has ended.
func (p *Peers) left(v *inboundConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := p.incoming[v.hello.from]; now != nil && now.conns[v.hello.class] == v {
		now.conns[v.hello.class] = nil
		if now.conns == ([classes]*inboundConn{}) {
			delete(p.incoming, v.hello.from)
		}
	}
}

// read dispatches incoming messages until the connection ends.
func (v *inboundConn) read(p *Peers) error {
	r := newReader(v.Conn)
	r.pools = v.hello.class == entries
	for {
		in, err := r.next()
		if err != nil {
			return err
		}
		if in.kind == frameBeat {
			if err := v.echo(time.Now()); err != nil {
				return err
			}
			continue
		}
		if in.kind == framePong {
			select {
			case v.alive <- struct{}{}:
			default:
			}
			continue
		}
		if v.hello.class == work {
			p.o.Worker.Received(v.hello.from, v.hello.session, in.body)
			continue
		}
		m, err := decode(in.body)
		if err != nil {
			return err
		}
		m.Buffer = in.buffer
		v.past.Note(&m)
		p.o.Host.Receive(v.hello.from, m)
	}
}
