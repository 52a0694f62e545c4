package pubsub

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/glob"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Errors.
var (
	// ErrLimit is wrapped by the refusal of a name that is too long, or of too many subscriptions.
	ErrLimit = errors.New("limit exceeded")
	// ErrFull refuses a subscription for which its user has no memory left on this node.
	ErrFull = errors.New("subscriptions take as much memory as they may")
	// ErrUnconfirmed says that a connected node has not acknowledged a change of subscriptions.
	ErrUnconfirmed = errors.New("another node has not confirmed the subscription")
)

// Kind is what a name stands for. Each kind has its own namespace.
type Kind uint8

// The kinds. Their values are sent to other nodes.
const (
	Channel      Kind = iota
	Pattern           // matches channels, but no shard channels
	ShardChannel      // Redis' SSUBSCRIBE and SPUBLISH; reaches all nodes like a Channel
	numKinds
)

// String returns the kind as a metric's label.
func (k Kind) String() string { return [...]string{"channel", "pattern", "shard_channel"}[k] }

// Message is a published message. Its Kind is not Pattern.
type Message struct {
	Tenant  string // "" is the default
	Kind    Kind
	Channel string
	Payload []byte
}

func (m *Message) key() key { return key{m.Tenant, m.Kind, m.Channel} }

// Resource returns the resource whose permissions govern a channel: the topic of the same name,
// which need not exist.
func Resource(tenant, channel string) access.Resource {
	return access.Resource{Tenant: tenant, Type: access.Topic, Name: channel}
}

// Options holds a hub's dependencies. All but Budget are required. The functions must not block.
type Options struct {
	Clock  clock.Clock
	Logger *slog.Logger
	// Budget is charged for messages between nodes. By default the hub has a budget of its own.
	Budget *budget.Budget
	// Authorize checks a permission. Its answers change only when AccessVersion does.
	Authorize     func(access.Principal, access.Action, access.Resource) error
	AccessVersion func() uint64
	// IsCurrent returns false if the user that a client logged in as was deleted.
	IsCurrent func(access.Principal) bool
	// IsRetired reports whether a node has been removed permanently.
	IsRetired func(record.NodeID) bool
	// Others returns the cluster's other nodes, without the retired ones. The result is read only.
	Others func() []record.NodeID
	Marks  Marks
}

// Hub is one node's part of publish and subscribe. It is safe for concurrent use.
type Hub struct {
	o      Options
	memory *budget.Client
	inbox  inbox
	// acknowledged signals that a peer has confirmed more or has gone, and all progress during Leave.
	acknowledged shard.Signal

	mu       sync.Mutex
	entries  map[key]*entry
	patterns []*entry // the entries of kind Pattern, oldest first
	// version counts the changes of this node's subscriptions.
	version uint64
	// tableBytes is the memory that this node's subscriptions are counted as.
	tableBytes int
	shares     map[user]*share // of the users that have subscriptions
	stats      Stats

	// incarnation numbers this process, and previous the node's process before it, 0 for none.
	incarnation, previous uint64
	started               time.Duration                  // monotonic
	incarnations          map[record.NodeID]*incarnation // of the other nodes

	links Links
	peers []*peer // the connected nodes
	// disconnected holds what each node has missed since its connection failed.
	disconnected map[record.NodeID]*losses
	// sinceStart holds what a node has missed that connects for the first time.
	sinceStart losses
	// markings holds the mark for each node that is written, or being written, since the node was last connected.
	markings map[record.NodeID]*marking
	// active is set once a client or a peer has used the hub. Until then it sends nothing.
	active   bool
	sequence uint64 // of the latest batch, to any peer
	probing  clock.Timer
	leaving  bool
	closed   bool
}

// key names a channel or pattern.
type key struct {
	tenant string
	kind   Kind
	name   string
}

// entry is a channel or pattern. Invariant: len(local) + len(remote) > 0.
type entry struct {
	key
	pattern *glob.Pattern // nil unless the kind is Pattern
	local   []*subscription
	remote  []remoteCount
}

// remoteCount is the number of an entry's subscribers at one peer, at least 1.
type remoteCount struct {
	peer  *peer
	count int
}

// subscribers counts the entry's subscribers on all nodes.
func (e *entry) subscribers() int {
	n := len(e.local)
	for _, r := range e.remote {
		n += r.count
	}
	return n
}

// New returns a hub without peers. It starts a goroutine when the first peer's message arrives.
func New(o Options) *Hub {
	if o.Budget == nil {
		o.Budget = budget.New(budget.DefaultLimit, o.Logger)
	}
	h := &Hub{o: o, disconnected: map[record.NodeID]*losses{}, entries: map[key]*entry{}, shares: map[user]*share{}}
	h.started, h.incarnations = o.Clock.Mono(), map[record.NodeID]*incarnation{}
	h.markings = map[record.NodeID]*marking{}
	h.memory = o.Budget.Open("messages of channels between nodes", nil, func() {}) // never stalls: it reports no transfers
	h.inbox.init(h.memory.Answers.NewReservation())
	return h
}

// Close ends the exchange with other nodes, and waits for the hub's goroutine.
func (h *Hub) Close() {
	h.inbox.close()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.probing != nil {
		h.probing.Stop()
	}
	for len(h.peers) > 0 {
		h.removePeer(h.peers[0])
	}
	for _, i := range h.incarnations {
		i.endAbsence()
	}
	h.memory.Close()
}

// admit refuses a client's request while the node leaves, and otherwise puts the hub in use. The caller holds h.mu.
func (h *Hub) admit() error {
	if h.leaving {
		return replica.ErrStopped
	}
	if !h.active {
		h.active = true
		h.flushAll()
	}
	return nil
}

func checkName(kind Kind, name string) error {
	switch {
	case kind == Pattern && len(name) > maxPattern:
		return fmt.Errorf("%w: a pattern may have %d bytes", ErrLimit, maxPattern)
	case len(name) > maxChannel:
		return fmt.Errorf("%w: a channel's name may have %d bytes", ErrLimit, maxChannel)
	}
	return nil
}

// Receipt is the outcome of Publish.
type Receipt struct {
	// Subscriptions counts the matching subscriptions on all connected nodes.
	Subscriptions int
	// Unconfirmed says that Confirm must succeed before the publisher is told of success.
	Unconfirmed bool
}

// Publish queues a message for its subscribers. The caller has checked the permission to produce. m is not retained.
func (h *Hub) Publish(m *Message) (receipt Receipt, err error) {
	if err := checkName(m.Kind, m.Channel); err != nil {
		return receipt, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.admit(); err != nil {
		return receipt, err
	}
	h.stats.Published++
	h.match(m.key(), func(e *entry) {
		h.deliver(e, m)
		receipt.Subscriptions += e.subscribers()
		for _, r := range e.remote {
			r.peer.wanted = true
		}
	})
	for _, p := range h.peers {
		if p.wanted || !p.known {
			p.wanted, receipt.Unconfirmed = false, true
			h.forward(p, m)
		}
	}
	h.sinceStart.add(m.key(), NodeDisconnected)
	for _, lost := range h.disconnected {
		lost.add(m.key(), NodeDisconnected)
	}
	receipt.Unconfirmed = receipt.Unconfirmed || h.unmarked() != 0
	return receipt, nil
}

// match calls visit with the entry of a channel, and with those of the patterns that match it.
func (h *Hub) match(k key, visit func(*entry)) {
	if e := h.entries[k]; e != nil {
		visit(e)
	}
	if k.kind != Channel {
		return
	}
	for _, e := range h.patterns {
		if e.tenant == k.tenant && e.pattern.Match(k.name) {
			visit(e)
		}
	}
}

// deliver hands a message to the local subscribers of an entry.
func (h *Hub) deliver(e *entry, m *Message) {
	version := h.o.AccessVersion()
	for _, x := range e.local {
		switch s := x.subscriber; {
		case s.dropped:
		case x.mayReceive(m.Channel, version):
			if !s.sink.Deliver(m, e.kind, e.name) {
				s.drop(TooSlow, 0)
			}
		case e.kind != Pattern:
			s.drop(Revoked, 0)
		}
	}
}

// entry returns the entry of a key, and creates it if necessary.
func (h *Hub) entry(k key) *entry {
	e := h.entries[k]
	if e == nil {
		e = &entry{key: k}
		h.entries[k] = e
		if k.kind == Pattern {
			e.pattern, h.patterns = glob.Compile(k.name), append(h.patterns, e)
		}
	}
	return e
}

// prune deletes an entry if it has no subscribers.
func (h *Hub) prune(e *entry) {
	if len(e.local)+len(e.remote) > 0 {
		return
	}
	delete(h.entries, e.key)
	if e.kind == Pattern {
		h.patterns = slices.DeleteFunc(h.patterns, func(other *entry) bool { return other == e })
	}
}
