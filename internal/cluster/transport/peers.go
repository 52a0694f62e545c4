package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/mismatch"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Host receives other nodes' messages for this node's groups: a *replica.Host.
type Host interface {
	// Receive takes a message and never blocks.
	Receive(from record.NodeID, m replica.Message)
	// Unreachable says that messages to a node were lost.
	Unreachable(node record.NodeID)
}

// Worker receives the messages of other nodes' brokers. Its methods are called from any
// goroutine, serially for each connection, and must not block for long.
type Worker interface {
	// Linked reports a new work connection to or from a node. Session 0 means that the inbound
	// or the outbound connection is down. Earlier messages may or may not have arrived.
	Linked(node record.NodeID, session uint64)
	// Stalled reports that nothing has arrived from a node for lateTime, so the messages that
	// follow may be late.
	Stalled(node record.NodeID)
	// Received handles a message and takes ownership of body. session identifies the
	// sender's connection; no message of an earlier session follows.
	Received(from record.NodeID, session uint64, body []byte)
}

// Gate admits new nodes to the cluster.
type Gate interface {
	// Admit answers a join request.
	Admit(ctx context.Context, r *Request) (*Admission, error)
}

// Options holds the dependencies of Peers. All but Clock, Gate, Secret and Seeds are required.
type Options struct {
	Logger *slog.Logger
	Host   Host
	Worker Worker
	Gate   Gate
	// Clock measures how long connections are silent. Default: the system's.
	Clock clock.Clock
	// Members returns the members as far as this node knows them.
	Members func() *member.Snapshot
	// Level is the highest feature level that this program supports.
	Level uint32
	// Secret admits any node that knows it. If it is empty, joining needs an invitation.
	Secret []byte
	// Seeds are the addresses to try when a node does not answer at its known address.
	Seeds []string
	// Refused is called, from any goroutine, when a peer rejects this node permanently:
	// an error that wraps ErrRetired, ErrCloned, ErrOutdated or ErrLevel.
	Refused func(error)
}

// Self is this node's identity.
type Self struct {
	Cluster [16]byte
	Node    record.NodeID
	// Key and Certificate are the node's private key and certificate; Authority is the issuer's
	// certificate.
	Key, Certificate, Authority []byte
	// Count and Nonce identify this start of the node; see member.Start.
	Count, Nonce uint64
	// Recovered holds the log position of each group at this start.
	Recovered map[record.ShardID]replica.Position
	// Address is the address that other nodes dial.
	Address string
}

// identity is Self with its TLS certificate.
type identity struct {
	Self
	shown tls.Certificate
	// recovery is the recovery id in its certificate.
	recovery string
}

func newIdentity(s Self) (*identity, error) {
	shown, err := ownCertificate(s.Key, s.Certificate, s.Authority)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(shown.Certificate[0])
	if err != nil {
		return nil, fmt.Errorf("reading the node's certificate: %w", err)
	}
	return &identity{s, shown, leaf.Subject.SerialNumber}, nil
}

// Peers holds the connections to the other nodes. It implements replica.Transport. All
// methods may be called from any goroutine. A new Peers has no nodes, listeners or
// goroutines.
type Peers struct {
	o           Options
	self        atomicptr.Pointer[identity]
	sessions    atomic.Uint64
	pingTimeout time.Duration   // answerTime, except in tests
	ctx         context.Context //nolint:containedctx // it bounds the lifetime of the connections
	end         context.CancelFunc
	running     sync.WaitGroup
	screen      *mismatch.Screen
	began       time.Time // the origin of the links' heartbeats
	silence     silence   // of all work connections together

	known atomicptr.Pointer[map[record.NodeID]*peer] // copy-on-write
	mu    sync.Mutex                                 // guards stores to p.known, and the fields below
	// addresses includes nodes that were never dialled.
	addresses    map[record.NodeID]string
	incoming     map[record.NodeID]*remoteProcess
	pasts        map[record.NodeID]*past
	unidentified int
	// complaints holds the warnings of the last minute, and when they were logged.
	complaints map[string]time.Time
	// outsiders holds when each outsider was last seen.
	outsiders map[Outsider]time.Time
}

// peer is another node.
type peer struct {
	links   [classes]*link
	contact contact
}

// New returns a Peers that knows no other nodes.
func New(o Options) *Peers {
	if o.Clock == nil {
		o.Clock = clock.System()
	}
	p := &Peers{
		o:           o,
		pingTimeout: answerTime,
		addresses:   map[record.NodeID]string{},
		incoming:    map[record.NodeID]*remoteProcess{},
		pasts:       map[record.NodeID]*past{},
		complaints:  map[string]time.Time{},
	}
	p.outsiders, p.began = map[Outsider]time.Time{}, time.Now()
	p.screen = mismatch.NewScreen(mismatch.Peer, o.Logger)
	p.ctx, p.end = context.WithCancel(context.Background())
	atomicptr.Store(&p.known, &map[record.NodeID]*peer{})
	return p
}

// Become sets this node's identity. Until then it does not connect to other nodes.
func (p *Peers) Become(s Self) error {
	self, err := newIdentity(s)
	if err != nil {
		return err
	}
	atomicptr.Store(&p.self, self)
	return nil
}

// Recovery returns the recovery id for the certificates of nodes that join; see Vouch. It must be
// called after Become.
func (p *Peers) Recovery() string { return atomicptr.Load(&p.self).recovery }

// Know updates other nodes' addresses. Unlisted nodes keep their addresses. An empty address
// means that the node has left the cluster: its connections are closed, and it learns of its
// removal when its next connection is refused.
func (p *Peers) Know(addresses map[record.NodeID]string) {
	self := atomicptr.Load(&p.self)
	if self == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	known := *atomicptr.Load(&p.known)
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		address := addresses[id]
		p.addresses[id] = address
		if left := p.incoming[id]; left != nil && address == "" {
			for _, c := range left.conns {
				c.close()
			}
		}
		if id == self.Node || known[id] != nil || address == "" || p.ctx.Err() != nil {
			continue
		}
		known = maps.Clone(known)
		known[id] = p.newPeer(id)
		atomicptr.Store(&p.known, new(known))
		for _, l := range known[id].links {
			p.running.Go(func() { l.run(p.ctx) })
		}
	}
}

func (p *Peers) newPeer(id record.NodeID) *peer {
	n := &peer{}
	for i := range n.links {
		n.links[i] = &link{p: p, to: id, queue: newQueue(class(i)), hurry: make(chan struct{}, 1), graceEnds: time.Now().Add(startGrace)}
	}
	return n
}

// address returns where a node is, "" if that is not known.
func (p *Peers) address(id record.NodeID) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses[id]
}

// Close closes all connections and waits for their goroutines to exit.
func (p *Peers) Close() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.running.Wait()
}

// Send implements replica.Transport.
func (p *Peers) Send(to record.NodeID, m replica.Message) {
	n := (*atomicptr.Load(&p.known))[to]
	if n == nil {
		return
	}
	n.links[classOf(&m)].queue.add(uint32(m.Group), outgoing{m: m, size: m.Size() + overhead})
}

// Work queues a message for another node's broker. Messages of one stream arrive in order;
// after a loss, no later one arrives on the same connection. It returns false, without
// queueing, if the given session has ended or the queue is full. Session 0 stands for the
// current session, and fails if there is none. The caller must not change body afterwards.
func (p *Peers) Work(to record.NodeID, session uint64, stream uint32, body []byte) bool {
	n := (*atomicptr.Load(&p.known))[to]
	return n != nil && len(body) > 0 && n.contact.up.Load() &&
		n.links[work].queue.addTo(session, stream, outgoing{body: body, size: len(body)})
}

func classOf(m *replica.Message) class {
	switch m.Class() {
	case replica.ClassLog:
		return entries
	case replica.ClassBulk:
		return bulk
	default:
		return urgent
	}
}

// overhead is the approximate size of a message without its data.
const overhead = 128

// linked handles a new outbound connection.
func (p *Peers) linked(l *link, session uint64) {
	p.o.Logger.Debug("connected to a node", "node", uint64(l.to), "for", l.queue.class.String())
	if l.queue.class == work {
		p.changeContact(l.to, func(c *contact) bool {
			c.session = session
			c.refuses.Store(false)
			return true
		})
	}
}

// broken handles a failed or lost connection.
func (p *Peers) broken(l *link, why error) {
	if p.ctx.Err() != nil {
		return
	}
	if l.queue.class == work {
		p.changeContact(l.to, func(c *contact) bool {
			c.session = 0
			c.refuses.Store(syserr.Is(why, syscall.ECONNREFUSED))
			return true
		})
	} else {
		p.o.Host.Unreachable(l.to)
	}
	for _, final := range []error{ErrRetired, ErrCloned, ErrOutdated, ErrLevel} {
		if errors.Is(why, final) {
			p.o.Refused(why)
		}
	}
	switch members := p.o.Members(); {
	case errors.Is(why, errNoAddress): // the node has left the cluster
	case members.Departing(l.to), members.Departing(atomicptr.Load(&p.self).Node):
	case time.Now().Before(l.graceEnds):
		p.o.Logger.Debug("no connection to a node yet", "node", uint64(l.to), "for", l.queue.class.String(), "reason", why)
	default:
		p.complain("cannot reach a node", "node", l.to, why)
	}
}

// dropped handles a queue overflow. Only lost entries are reported: urgent messages are
// repeated anyway, and a node that fetches a snapshot asks again.
func (p *Peers) dropped(l *link) {
	if l.queue.class == entries {
		p.o.Host.Unreachable(l.to)
	}
}

// complain logs a warning about a peer. The same warning is logged at most once per
// complainEvery.
func (p *Peers) complain(what, key string, whom any, why error) {
	text := fmt.Sprint(what, whom, why)
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.complaints, func(_ string, at time.Time) bool { return now.Sub(at) > complainEvery })
	if _, said := p.complaints[text]; said || len(p.complaints) >= maxComplaints {
		return
	}
	p.complaints[text] = now
	if errors.Is(why, ErrRetired) { // that is how a node learns of its retirement
		p.o.Logger.Info(what, key, whom, "reason", why)
		return
	}
	p.o.Logger.Warn(what, key, whom, "reason", why)
}

// expect returns a function that checks that the answering node is the given member. The other
// side of a cluster split can have a node with the same id and another key.
func (p *Peers) expect(id record.NodeID) func(subject) error {
	return func(s subject) error {
		if n := p.o.Members().Node(id); s.node != id || n != nil && !slices.Equal(n.Key, s.key) {
			return reasons[otherNode]
		}
		return nil
	}
}

// client returns the TLS configuration for dialling a node of this cluster. The node's
// certificate must also pass check().
func (i *identity) client(check func(subject) error) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolPeer}, Certificates: []tls.Certificate{i.shown},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, //nolint:gosec // names and dates mean nothing here: VerifyConnection asks the cluster's own authority
		VerifyConnection: func(s tls.ConnectionState) error {
			other, err := vouched(i.Authority, s.PeerCertificates)
			if err != nil {
				return err
			}
			return check(other)
		},
	}
}
