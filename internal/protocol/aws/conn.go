package aws

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// Socket deadlines use the system clock. Errors are ignored: a connection that does not support
// deadlines, as in tests, does not need them.

// setReadDeadline gives the client d from now to send the request; 0 means no deadline.
func setReadDeadline(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetReadDeadline(after(d))
}

// setWriteDeadline gives the client d from now to read the response.
func setWriteDeadline(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(after(d))
}

func after(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return time.Now().Add(d)
}

// ConnectionInfo describes an open connection. It has no user, because each request is signed
// separately.
type ConnectionInfo struct {
	// Name is "client -> server", as the connections of the other protocols are named.
	Name   string
	Client string // host:port
	Since  time.Time
	TLS    bool
}

// track keeps s.open current. It is part of the HTTP server's ConnState hook.
func (s *Server) track(nc net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		client := nc.RemoteAddr().String()
		_, secure := nc.(interface{ ConnectionState() tls.ConnectionState })
		s.open.Store(nc, ConnectionInfo{Name: client + " -> " + nc.LocalAddr().String(), Client: client, Since: s.opts.Clock.Now(), TLS: secure})
	case http.StateClosed, http.StateHijacked:
		s.open.Delete(nc)
	case http.StateActive, http.StateIdle:
	}
}

// Connections returns the open connections, in no order.
func (s *Server) Connections() (all []ConnectionInfo) {
	for _, info := range s.open.Range {
		all = append(all, info.(ConnectionInfo))
	}
	return all
}

// CloseConnection closes the named connection, and reports whether it existed.
func (s *Server) CloseConnection(name string) bool {
	for nc, info := range s.open.Range {
		if info.(ConnectionInfo).Name == name {
			_ = nc.(net.Conn).Close() // fails only if the connection is already broken
			return true
		}
	}
	return false
}
