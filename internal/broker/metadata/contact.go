package metadata

import (
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A node routes and authorizes by its own copy of the definitions, so it must know when that
// copy may be out of date. To find out, it periodically asks a majority of the metadata group
// to confirm that the copy is current.

const (
	// contactInterval is the polling interval.
	contactInterval = 500 * time.Millisecond
	// delayedAfter is the time without confirmation after which a client with a short timeout
	// may have given up on this node.
	delayedAfter = 2 * contactInterval
	// staleAfter is how long a node may go without a confirmation before it counts as CutOff.
	// It is longer than an election, and shorter than the time that other nodes wait for this
	// node before they acknowledge a change of definitions.
	staleAfter = 4 * time.Second
	// IncarnationTimeout is how long a node may be silent before the others delete its exclusive
	// queues. The node gives up its sessions after sessionLapse, which is sooner.
	IncarnationTimeout = 30 * time.Second
	sessionLapse       = 25 * time.Second
)

// contact tracks when a majority last confirmed that this node's definitions are current.
type contact struct {
	// confirmed is the monotonic time at which the latest successful ReadIndex began.
	confirmed atomic.Int64
	// regained is the monotonic time at which contact last returned after shard.MaxDelay or more.
	regained atomic.Int64
	// resumed is the monotonic time at which contact last returned after a gap of delayedAfter
	// or more.
	resumed atomic.Int64
	lapsed  shard.Signal
}

// KeepContact starts polling the majority. It is called once, when the node gets a transport.
func (h Hooks) KeepContact() {
	h.meta.contact.confirmed.Store(int64(h.meta.node.Clock.Mono()))
	h.Post(h.meta.pollMajority)
}

func (x *Metadata) pollMajority() {
	c, m, asked := &x.contact, x.machine, x.node.Clock.Mono()
	if x.sinceContact() > sessionLapse {
		c.lapsed.Notify()
	}
	if x.node.Closed() {
		m.failWaiters(replica.ErrUnknown)
	} else if m.Unavailable() || x.sinceContact() > changeTimeout {
		m.failWaiters(shard.UnavailableError(true))
	} else {
		m.releaseStuckWaiters()
	}
	m.Group().Poll(func(err error) {
		if err == nil {
			x.confirmContact(asked)
		}
	})
	x.node.Clock.AfterFunc(contactInterval, func() { m.Post(x.pollMajority) })
}

// confirmContact records a successful ReadIndex that began at the given monotonic time.
func (x *Metadata) confirmContact(asked time.Duration) {
	c := &x.contact
	if x.sinceContact() > delayedAfter {
		c.resumed.Store(int64(x.node.Clock.Mono()))
	}
	if x.OutOfContact() {
		c.regained.Store(int64(x.node.Clock.Mono()))
	}
	c.confirmed.Store(max(c.confirmed.Load(), int64(asked)))
}

// OutOfContact reports whether this node has not heard from a majority for shard.MaxDelay,
// because it is cut off, was frozen, or an election takes long.
func (x *Metadata) OutOfContact() bool { return x.sinceContact() > shard.MaxDelay }

// Interrupted reports whether this node is OutOfContact, or regained contact so recently that
// requests sent during the gap may still be unread. It takes no lock.
func (x *Metadata) Interrupted() bool {
	if x.OutOfContact() { // checked first: contact.regained is stored before contact.confirmed
		return true
	}
	regained := time.Duration(x.contact.regained.Load())
	return regained != 0 && x.node.Clock.Mono()-regained < shard.MaxDelay
}

// Delayed is like Interrupted, but also reports gaps as short as delayedAfter, and the still
// shorter ones that the transport notices. It takes no lock.
func (x *Metadata) Delayed() bool {
	if x.node.Interrupted() {
		return true
	}
	if x.sinceContact() > delayedAfter { // checked first: contact.resumed is stored before contact.confirmed
		return true
	}
	resumed := time.Duration(x.contact.resumed.Load())
	return resumed != 0 && x.node.Clock.Mono()-resumed < shard.MaxDelay
}

func (x *Metadata) sinceContact() time.Duration {
	if !x.machine.Shared() {
		return 0
	}
	return x.node.Clock.Mono() - time.Duration(x.contact.confirmed.Load())
}

// CutOff reports whether this node has not heard from a majority for so long that it may
// have missed definitions. It must route no messages then.
func (x *Metadata) CutOff() bool { return x.sinceContact() > staleAfter }

// WatchLapse returns a channel that is closed when this node's sessions must end, because the
// other nodes consider this node dead. The signal repeats while the node stays cut off.
func (x *Metadata) WatchLapse() <-chan struct{} { return x.contact.lapsed.Watch() }

// EndIncarnation deletes the resources tied to another node's process, mainly its exclusive
// queues. It fails with ErrNotLeader unless this node leads the metadata group.
func (x *Metadata) EndIncarnation(node record.NodeID, done func(error)) {
	cmd := route.StartNode{Node: node}
	x.machine.ProposeOwn(shard.KindRoute, cmd.AppendTo(nil), func(_ any, err error) { done(err) })
}

// transientOwner returns the owner of a transient exchange or non-exclusive queue; the object
// is deleted when its owner ends. On a single node the owner is the node's incarnation. In a
// cluster there is no owner, because clients of other nodes keep using the object while this
// node restarts.
func (x *Metadata) transientOwner() route.Owner {
	if x.machine.Shared() {
		return route.Owner{}
	}
	return x.owner(0)
}

// retryIfOwnerUnreachable reports whether a declaration conflicts with an exclusive queue of an
// unreachable node, and if so retries it shortly. The declaring client has probably reconnected
// from that node, and the queue is about to be deleted.
func (m *machine) retryIfOwnerUnreachable(d *declaration, t *topic.Topic) bool {
	q, n := DefinitionOf(t), m.meta.node
	if !q.Exclusive || q.Owner.Node == n.ID || n.Connected(q.Owner.Node) || d.waited > IncarnationTimeout+staleAfter || n.Closed() {
		return false
	}
	d.waited += contactInterval
	n.Clock.AfterFunc(contactInterval, func() { m.Post(func() { m.declare(d) }) })
	return true
}
