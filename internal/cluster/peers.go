package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Host takes what other nodes say to the groups of this one: a *replica.Host.
type Host interface {
	// Receive takes a message and never blocks.
	Receive(from record.NodeID, m replica.Message)
	// Unreachable says that messages to a node were lost.
	Unreachable(node record.NodeID)
}

// Worker takes what the brokers of other nodes say to that of this one. Its methods are
// called from any goroutine, those of one connection one at a time, and must not block
// for long.
type Worker interface {
	// Linked says that there is a new connection to or from a node for Work, or (session 0)
	// that one of the two is missing: what was handed over may or may not have arrived.
	Linked(node record.NodeID, session uint64)
	// Received takes a message, which is the receiver's from then on. The session is
	// that of the sender's connection; a message of an earlier one never follows.
	Received(from record.NodeID, session uint64, body []byte)
}

// Gate lets new nodes in.
type Gate interface {
	// Admit answers who wants to join.
	Admit(ctx context.Context, r *Request) (*Admission, error)
}

// Options says what Peers stand on. All but Gate are required.
type Options struct {
	Logger *slog.Logger
	Host   Host
	Worker Worker
	Gate   Gate
	// Members returns the members as far as this node knows them.
	Members func() *member.Snapshot
	// Level is the highest that this program knows.
	Level uint32
	// Secret lets in who knows it too; empty: invitations alone do.
	Secret []byte
	// Refused is called, from any goroutine, when others turn this node away for good:
	// ErrRetired, ErrCloned, ErrOutdated, ErrLevel.
	Refused func(error)
}

// Self is who this node is.
type Self struct {
	Cluster [16]byte
	Node    record.NodeID
	// Key is its private key, Certificate what the Authority (a certificate) says of it.
	Key, Certificate, Authority []byte
	// Count and Nonce are those of this start; see member.Start.
	Count, Nonce uint64
	// Recovered is where its groups stood at this start.
	Recovered map[record.ShardID]replica.Position
	// Address is where others reach it.
	Address string
}

// identity is Self, ready to be shown.
type identity struct {
	Self
	shown tls.Certificate
}

// Peers are the connections to the other nodes. It implements replica.Transport. All
// methods may be called from any goroutine. A new one knows nobody, listens nowhere and
// costs nothing.
type Peers struct {
	o        Options
	self     atomic.Pointer[identity]
	sessions atomic.Uint64
	patience time.Duration   // answerTime, but for tests
	ctx      context.Context //nolint:containedctx // it is the life of the connections
	end      context.CancelFunc
	running  sync.WaitGroup

	known atomic.Pointer[map[record.NodeID]*peer] // replaced, never changed
	mu    sync.Mutex                              // for replacing it, and for what follows
	// addresses are kept also of nodes that nothing was said to.
	addresses map[record.NodeID]string
	incoming  map[record.NodeID]*visitor
	pasts     map[record.NodeID]*past
	strangers int
	// complaints are those of the last minute, and when they were logged.
	complaints map[string]time.Time
}

// peer is another node.
type peer struct {
	links   [lanes]*link
	contact contact
}

// New returns peers without anybody.
func New(o Options) *Peers {
	p := &Peers{o: o, patience: answerTime, addresses: map[record.NodeID]string{}, incoming: map[record.NodeID]*visitor{}, pasts: map[record.NodeID]*past{}, complaints: map[string]time.Time{}}
	p.ctx, p.end = context.WithCancel(context.Background())
	p.known.Store(&map[record.NodeID]*peer{})
	return p
}

// Become says who this node is. Only then it speaks to others.
func (p *Peers) Become(s Self) error {
	shown, err := ownCertificate(s.Key, s.Certificate, s.Authority)
	if err != nil {
		return err
	}
	p.self.Store(&identity{s, shown})
	return nil
}

// Know says where other nodes are. Those that are not named stay where they were; an
// empty address is that of a node that has left.
func (p *Peers) Know(addresses map[record.NodeID]string) {
	self := p.self.Load()
	if self == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	known := *p.known.Load()
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		address := addresses[id]
		p.addresses[id] = address
		if id == self.Node || known[id] != nil || address == "" || p.ctx.Err() != nil {
			continue
		}
		known = maps.Clone(known)
		known[id] = p.newPeer(id)
		p.known.Store(new(known))
		for _, l := range known[id].links {
			p.running.Go(func() { l.run(p.ctx) })
		}
	}
}

func (p *Peers) newPeer(id record.NodeID) *peer {
	n := &peer{}
	for i := range n.links {
		n.links[i] = &link{p: p, to: id, queue: newQueue(lane(i)), hurry: make(chan struct{}, 1)}
	}
	return n
}

// address returns where a node is, "" if that is not known.
func (p *Peers) address(id record.NodeID) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addresses[id]
}

// Close ends all connections and returns when they have.
func (p *Peers) Close() {
	p.mu.Lock()
	p.end()
	p.mu.Unlock()
	p.running.Wait()
}

// Send implements replica.Transport.
func (p *Peers) Send(to record.NodeID, m replica.Message) {
	n := (*p.known.Load())[to]
	if n == nil {
		return
	}
	n.links[laneOf(&m)].queue.add(uint32(m.Group), outgoing{m: m, size: m.Size() + overhead})
}

// Work hands a message to the broker of another node. Those of one stream arrive in
// order, or no later one of the same connection does. It reports false, and has done
// nothing, if that session is over (0: if there is none) or too much waits. The body is
// immutable from then on.
func (p *Peers) Work(to record.NodeID, session uint64, stream uint32, body []byte) bool {
	n := (*p.known.Load())[to]
	return n != nil && len(body) > 0 && n.contact.up.Load() && n.links[work].queue.addTo(session, stream, outgoing{body: body, size: len(body)})
}

func laneOf(m *replica.Message) lane {
	switch m.Lane() {
	case replica.LaneLog:
		return entries
	case replica.LaneBulk:
		return bulk
	default:
		return urgent
	}
}

// overhead is about what a message takes beside its data.
const overhead = 128

// linked notes a new connection.
func (p *Peers) linked(l *link, session uint64) {
	p.o.Logger.Debug("connected to a node", "node", uint64(l.to), "for", l.queue.lane.String())
	if l.queue.lane == work {
		p.changeContact(l.to, func(c *contact) bool {
			c.session = session
			c.refuses.Store(false)
			return true
		})
	}
}

// broken notes that there is no connection, and why.
func (p *Peers) broken(l *link, why error) {
	if p.ctx.Err() != nil {
		return
	}
	if l.queue.lane == work {
		p.changeContact(l.to, func(c *contact) bool {
			c.session = 0
			c.refuses.Store(errors.Is(why, syscall.ECONNREFUSED))
			return true
		})
	} else {
		p.o.Host.Unreachable(l.to)
	}
	for _, final := range []error{ErrRetired, ErrCloned, ErrOutdated, ErrLevel} {
		if errors.Is(why, final) {
			p.o.Refused(final)
		}
	}
	p.complain("cannot reach a node", "node", l.to, why)
}

// dropped notes that something did not fit. What is urgent is repeated anyway, and who
// asks for a snapshot asks again.
func (p *Peers) dropped(l *link) {
	if l.queue.lane == entries {
		p.o.Host.Unreachable(l.to)
	}
}

// complain logs what is wrong with whom, the same once in a while.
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
	p.o.Logger.Warn(what, key, whom, "reason", why)
}

// client is how another node is dialled.
func (i *identity) client(to record.NodeID) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocolPeer}, Certificates: []tls.Certificate{i.shown},
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, //nolint:gosec // names and dates mean nothing here: VerifyConnection asks the cluster's own authority
		VerifyConnection: func(s tls.ConnectionState) error {
			node, _, err := vouched(i.Authority, s.PeerCertificates)
			if err == nil && node != to {
				err = reasons[otherNode]
			}
			return err
		},
	}
}
