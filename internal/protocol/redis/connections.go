package redis

import (
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// ConnectionInfo describes an open connection.
type ConnectionInfo struct {
	// Name is "client -> server", as the connections of the other protocols are named.
	Name   string
	Client string // host:port
	// ClientName and Software are what CLIENT SETNAME and CLIENT SETINFO have set.
	ClientName, Software string
	// User is "" for a client that has not logged in.
	User  string
	Since time.Time
	TLS   bool
}

func (a *about) info() ConnectionInfo {
	a.mu.Lock()
	defer a.mu.Unlock()
	return ConnectionInfo{
		Name: a.address + " -> " + a.local, Client: a.address, ClientName: a.name,
		Software: strings.TrimSpace(a.lib + " " + a.ver), User: a.user, Since: a.since,
	}
}

// Connections returns the open connections, in no order.
func (s *Server) Connections() (all []ConnectionInfo) {
	for _, c := range s.gate.Open() {
		info := c.session.about.info()
		_, info.TLS = listen.TLSState(c.nc)
		all = append(all, info)
	}
	return all
}

// CloseConnection ends the connection of a name, and reports whether there was one.
func (s *Server) CloseConnection(name string) bool {
	for _, c := range s.gate.Open() {
		if c.session.about.info().Name == name {
			c.Abort()
			return true
		}
	}
	return false
}
