package mismatch

import (
	"io"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Screen checks the clients of one protocol's listeners. It is safe for concurrent use.
type Screen struct {
	served Protocol
	log    *slog.Logger

	mu     sync.Mutex
	since  time.Time // the start of the current logPeriod
	logged map[sighting]bool
}

// sighting is a host that has spoken a protocol.
type sighting struct {
	host   string
	spoken Protocol
}

// NewScreen returns a Screen for listeners that serve the given protocol.
func NewScreen(served Protocol, log *slog.Logger) *Screen { return &Screen{served: served, log: log} }

// foreign returns the protocol of a client that must be refused.
func (s *Screen) foreign(head []byte) (spoken Protocol, ok bool) {
	if len(head) == 0 {
		return unknown, false
	}
	spoken = identify(head)
	if s.served == TLS || s.served == Peer {
		return spoken, head[0] != tlsHandshake
	}
	return spoken, spoken != unknown && spoken != s.served && !(isHTTP(spoken) && isHTTP(s.served))
}

// isHTTP reports whether a protocol starts with an HTTP request, which the listener itself can answer best.
func isHTTP(p Protocol) bool { return p == HTTP || p == WebSocket }

// Foreign reports whether Refuse would refuse a client. It never blocks.
func (s *Screen) Foreign(head []byte) bool {
	_, ok := s.foreign(head)
	return ok
}

// Refuse reports whether head, the first read of nc, is of another protocol. In that case it has
// logged and answered the client, which may block for lingerTime, and the caller must close nc.
func (s *Screen) Refuse(nc net.Conn, head []byte) bool {
	spoken, ok := s.foreign(head)
	if !ok {
		return false
	}
	s.Report(nc.RemoteAddr().String(), spoken)
	_ = nc.SetDeadline(time.Now().Add(lingerTime)) // on a closed socket all these calls fail
	_, _ = nc.Write(refusal(spoken, s.served, head, "this port speaks "+string(s.served)+", not "+string(spoken)+"; "+s.advise(spoken)))
	// Closing a socket with unread input resets it, which can discard the answer.
	if closeWrite(nc) == nil {
		_, _ = io.CopyN(io.Discard, nc, lingerBytes)
	}
	return true
}

// Note is like Refuse, but only logs. It is for a protocol that prescribes its own answer to
// all foreign bytes.
func (s *Screen) Note(client string, head []byte) {
	if spoken, ok := s.foreign(head); ok {
		s.Report(client, spoken)
	}
}

// Report logs that the client at an address has spoken another protocol, within the limits of
// logPeriod and maxLogged.
func (s *Screen) Report(client string, spoken Protocol) {
	host, _, _ := net.SplitHostPort(client) // clients without a host count as one
	switch count := s.count(sighting{host, spoken}, time.Now()); {
	case count == 0:
	case count <= maxLogged:
		s.log.Warn("refusing a client that speaks another protocol",
			"client", client, "spoke", string(spoken), "expected", string(s.served), "advice", s.advise(spoken))
	default:
		s.log.Warn("more clients speak another protocol; they are not logged for a while", "expected", string(s.served), "at most", logPeriod)
	}
}

// count returns the number of a new sighting in the current period, up to maxLogged+1. It returns
// 0 for a known or a later one.
func (s *Screen) count(seen sighting, now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.since) >= logPeriod {
		s.since, s.logged = now, map[sighting]bool{}
	}
	if s.logged[seen] || len(s.logged) > maxLogged {
		return 0
	}
	s.logged[seen] = true
	return len(s.logged)
}

func (s *Screen) advise(spoken Protocol) string {
	switch {
	case s.served == Peer && (spoken == TLS || spoken == unknown):
		return "this port is only for other nodes: connect to the port of the client's protocol"
	case s.served != TLS:
	case spoken == Kafka, spoken == AMQP, spoken == Redis, spoken == MQTT, spoken == STOMP, isHTTP(spoken), spoken == unknown:
		return "turn TLS on in the client, or connect to its protocol's port without TLS"
	}
	return advice[spoken]
}
