package kafka

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// session is a connection's protocol state: its principal, addresses and per-connection caches.
// Only the goroutine that handles a call modifies it; the reader and the writer each own some
// fields.
type session struct {
	server *Server
	// hungUp reports whether the client has closed the connection. It may block; see
	// listen.AwaitHungUp. gone is the same check without blocking.
	hungUp, gone func() bool
	// principal is the connection's user, and login its authentication state.
	principal access.Principal
	login     login
	muted     mute
	// client is the peer's address, as groups show it ("/10.0.0.7").
	client string
	// local is the address that the client connected to. It is advertised unless another is
	// configured.
	local netip.AddrPort
	// secure is set for a TLS connection.
	secure bool
	// internal is set for a connection to the internal listener.
	internal bool
	// memory is the connection's share of the memory budget. The budget calls s.abort to close
	// the connection if the client stalls.
	memory *budget.Client
	abort  func()

	// softwareName and softwareVersion are from ApiVersions v3, or "".
	softwareName, softwareVersion string
	// s.about is the connection's description for Server.Connections.
	about atomic.Pointer[ConnectionInfo]
	// crossRack counts the record bytes that were fetched from another rack.
	crossRack atomic.Int64
	// fetcher identifies the connection's fetches to the cache of recent records.
	fetcher shard.ReaderID

	// names are topic names that were seen in requests; nameMu lets the reader
	// and the writer share them.
	nameMu sync.Mutex
	names  map[string]string

	// These fields belong to the reader. s.run decides which goroutine is the reader; s.slow
	// holds, in order, the batches that the poller must not append, because that is slow or blocks.
	run  listen.Runner
	slow []*producePart
	met  bool // the client id was added to s.about
	// sequences follows the batches of idempotent producers.
	sequences sequences
	// incoming is the memory of the frame that is being read.
	incoming budget.Reservation

	// Owned by the writer, for its long polls, which run one at a time.
	waiter    *shard.Waiter
	interests []shard.Interest
	redirects redirects
	epochs    map[record.PartitionID]record.Epoch // see clientEpoch
	// member is the connection's latest JoinGroup or SyncGroup request, which may still be
	// waiting for its response.
	member *coordinator.GroupWait
	// sharing is the latest ShareFetch or ShareAcknowledge call, until its response is written.
	// shareFetches counts the connection's requests that asked for records.
	sharing      *shareCall
	shareFetches uint

	// shares are the share sessions that this connection opened. shareSessions.mu guards them.
	shares map[shareMember]*shareSession
}

func newSession(s *Server, remote, local netip.AddrPort) *session {
	x := &session{
		server:    s,
		fetcher:   shard.NewReaderID(),
		hungUp:    func() bool { return false },
		run:       listen.NewRunner(s.opts.Broker, maxLent),
		principal: access.Principal{Loopback: remote.Addr().Unmap().IsLoopback(), Host: remote.Addr().Unmap().String()},
		client:    "/" + remote.Addr().Unmap().String(),
		local:     netip.AddrPortFrom(local.Addr().Unmap(), local.Port()),
	}
	if s.opts.RequireLogin {
		x.principal = listen.AsRemote(x.principal)
	}
	x.memory = s.opts.Budget.Open(remote.String(), nil, func() { x.abort() })
	x.incoming = x.memory.Requests.NewReservation()
	return x
}

// open turns a frame into a call. An error closes the connection, as Kafka does for an unknown
// request.
func (s *session) open(p *pipeline, f *wire.Frame) (*call, error) {
	c := s.server.newCall()
	c.session, c.pipe, c.frame = s, p, f
	s.incoming.Move(&c.frameMemory, s.incoming.Size())
	if s.login.bare {
		c.api = &s.server.table.token
		return c, nil
	}
	key, version, _ := wire.Peek(f.B)
	row := s.server.table.lookup(key)
	if row == nil {
		return nil, fmt.Errorf("request with unknown key %d version %d", key, version)
	}
	if err := s.admits(key); err != nil {
		s.server.opts.Audit.Denied(s.entry(row.name, "", err.Error()))
		return nil, fmt.Errorf("%s: %w", row.name, err)
	}
	c.api = row
	var err error
	switch {
	case row.served.has(version):
		c.header, c.body, err = wire.ParseHeader(f.B, wire.Flexible(key, version))
	case key == keyAPIVersions:
		// A newer client learns from the answer which version to ask for.
		c.api = &s.server.table.fallback
		c.header, err = wire.ParseFallbackHeader(f.B)
	default:
		err = fmt.Errorf("%s request with version %d, which is not between %d and %d",
			row.name, version, row.served.min, row.served.max)
	}
	if err != nil {
		return nil, err
	}
	if !s.met && row.served.has(version) { // the fallback header has no client id
		s.met = true
		s.meet(c.header.ClientID)
	}
	return c, nil
}

// name returns b as a string, without allocating for a name that was seen
// before.
func (s *session) name(b []byte) string {
	s.nameMu.Lock()
	defer s.nameMu.Unlock()
	if n, ok := s.names[string(b)]; ok {
		return n
	}
	if s.names == nil || len(s.names) >= maxNames {
		s.names = make(map[string]string)
	}
	n := string(b)
	s.names[n] = n
	return n
}

// close releases the session's broker resources, after the reader and the writer have stopped.
func (s *session) close() {
	if s.waiter != nil {
		s.waiter.Cancel()
	}
	if s.member != nil {
		s.member.Cancel()
	}
	if s.sharing != nil {
		s.sharing.abandon()
	}
	s.server.shareSessions.disconnect(s)
}

// securityProtocol returns Kafka's name for the connection's security protocol.
func (s *session) securityProtocol() string {
	switch {
	case s.secure && s.login.done:
		return "SASL_SSL"
	case s.secure:
		return "SSL"
	case s.login.done:
		return "SASL_PLAINTEXT"
	}
	return "PLAINTEXT"
}

// protocolName is this protocol's name in logs and in the audit log.
const protocolName = "kafka"
