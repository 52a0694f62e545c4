package listen

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// HungUp reports whether the client has closed a TCP connection, even if bytes that it sent
// before are unread. It does not block. It is false for nil and where the system cannot tell.
func HungUp(nc net.Conn) bool {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	t, ok := nc.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return true
	}
	closed := false
	return raw.Control(func(fd uintptr) { closed = peerClosed(fd) }) != nil || closed
}

type connKey struct{}

// WithConn is an http.Server's ConnContext. It lets Abandoned see the connection.
func WithConn(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, nc)
}

// Abandoned reports whether the client of an HTTP request has disconnected. Unlike the
// request's context, it detects a disconnect even before the body has been read.
func Abandoned(r *http.Request) bool {
	nc, _ := r.Context().Value(connKey{}).(net.Conn)
	return r.Context().Err() != nil || HungUp(nc)
}
