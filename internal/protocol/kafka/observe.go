package kafka

import (
	"cmp"
	"slices"
	"time"
)

// ConnectionInfo describes an open connection. It is immutable.
type ConnectionInfo struct {
	// Name is "client -> server", as AMQP's connections are named.
	Name     string
	Client   string // host:port
	ClientID string // "" before the first request
	// Software is the name and version that the client library reported, or "".
	Software string
	// User is "" for an unauthenticated client.
	User  string
	Since time.Time
	TLS   bool
	// Rack is the rack that the client's latest Fetch named, or "". CrossRack is the record bytes that
	// it has fetched while that differed from the node's.
	Rack      string
	CrossRack int64
}

// Connections returns the open connections, sorted by name.
func (s *Server) Connections() []ConnectionInfo {
	var all []ConnectionInfo
	for _, c := range s.gate.Open() {
		if about := c.session.about.Load(); about != nil {
			info := *about
			info.CrossRack = c.session.crossRack.Load()
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b ConnectionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// CloseConnection ends the connection of this name at once. It reports whether the connection
// existed.
func (s *Server) CloseConnection(name string) bool {
	for _, c := range s.gate.Open() {
		if about := c.session.about.Load(); about != nil && about.Name == name {
			c.Abort()
			return true
		}
	}
	return false
}

// introduce publishes a new connection's ConnectionInfo.
func (s *session) introduce(client, server string) {
	s.about.Store(&ConnectionInfo{
		Name: client + " -> " + server, Client: client,
		User: s.principal.Name, Since: s.server.opts.Clock.Now(), TLS: s.secure,
	})
}

// meet adds the client id to the ConnectionInfo.
func (s *session) meet(id []byte) {
	if old := s.about.Load(); old != nil {
		about := *old
		about.ClientID = string(id)
		s.about.CompareAndSwap(old, &about) // a concurrent update is newer
	}
}

// noteRack adds the client's rack to the ConnectionInfo, and returns it. It allocates only if the
// rack has changed.
func (s *session) noteRack(rack []byte) string {
	old := s.about.Load()
	if old == nil {
		return string(rack)
	}
	if old.Rack == string(rack) {
		return old.Rack
	}
	about := *old
	about.Rack = string(rack)
	s.about.CompareAndSwap(old, &about) // the next Fetch tries again
	return about.Rack
}

// known updates the ConnectionInfo with client id, user and software.
func (c *call) known() {
	if old := c.about.Load(); old != nil {
		about := *old
		about.ClientID, about.User = string(c.header.ClientID), c.principal.Name
		about.Software = c.softwareName
		if c.softwareVersion != "" {
			about.Software += " " + c.softwareVersion
		}
		c.about.Store(&about)
	}
}
