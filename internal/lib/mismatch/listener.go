package mismatch

import (
	"errors"
	"io"
	"net"
)

// Listener returns l with Conn applied to each connection.
func (s *Screen) Listener(l net.Listener) net.Listener { return listener{l, s} }

type listener struct {
	net.Listener
	screen *Screen
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.screen.Conn(nc), nil
}

// Conn returns nc with Refuse applied to its first read. A refused connection reads as empty. Like
// a tls.Conn, the result has a method NetConn that returns nc.
func (s *Screen) Conn(nc net.Conn) net.Conn { return &conn{Conn: nc, screen: s} }

type conn struct {
	net.Conn
	screen  *Screen // nil once the first read has passed
	refused bool
	rest    []byte // the part of the first read that the caller's buffer did not hold
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	switch {
	case c.refused:
		return 0, io.EOF
	case c.screen != nil:
		return c.readFirst(b)
	case c.rest == nil:
		return c.Conn.Read(b)
	}
	n := copy(b, c.rest)
	c.rest = c.rest[n:]
	if len(c.rest) == 0 {
		c.rest = nil
	}
	return n, nil
}

// readFirst reads into its own buffer, because net/http starts with one that is too small to tell
// the protocols apart.
func (c *conn) readFirst(b []byte) (int, error) {
	head := make([]byte, patternBytes)
	n, err := c.Conn.Read(head)
	if n == 0 {
		return 0, err
	}
	c.refused = c.screen.Refuse(c.Conn, head[:n])
	c.screen, c.rest = nil, head[:n]
	return c.Read(b) // a socket repeats its error in the next read
}

// NetConn returns the wrapped connection.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets net/http end an answer without resetting the connection.
func (c *conn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(nc net.Conn) error {
	if half, ok := nc.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
