package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// connection carries messages from one node's broker and manager to another's. Like TCP, it delivers
// messages in order, and once a message is lost no later message of that session arrives.
type connection struct {
	w        *world
	from, to record.NodeID
	dialer   *node // the machine that has the id from
	// x.ends are the two connected processes. The field x.session is 0 while they are
	// disconnected.
	ends    [2]*process
	session uint64
	latest  time.Duration // when the latest message arrives
	held    holdUp        // by lost packets
	// x.lost is when the last session ended. x.forgotten is when a session last started after a
	// gap of proxyTimeout or more.
	lost, forgotten time.Duration
}

// proxyTimeout is how long a leader keeps the leases of a disconnected node.
const proxyTimeout = 5 * time.Second

// silent reports whether, since the given time, some node was disconnected from n for long
// enough to revoke n's leases.
func (n *node) silent(since time.Duration) bool {
	if n.shedAt > since { // the leaders release its leases, because real clients would have been disconnected
		return true
	}
	lapsed := func(from, to *node) bool {
		x := n.w.connections[[2]record.NodeID{from.id, to.id}]
		return x != nil && (x.forgotten > since || x.session == 0 && n.w.clock.Mono()-x.lost >= proxyTimeout)
	}
	for _, o := range n.w.nodes {
		if lapsed(o, n) || n.w.o.twoWayLinks() && lapsed(n, o) {
			return true
		}
	}
	return false
}

// connections are keyed by sender and receiver.
type connections map[[2]record.NodeID]*connection

// connect returns the connection to a node, and dials that node unless this process has already
// done so.
func (p *process) connect(to record.NodeID) *connection {
	w, key := p.n.w, [2]record.NodeID{p.n.id, to}
	x := w.connections[key]
	if x == nil {
		x = &connection{w: w, from: p.n.id, to: to}
		w.connections[key] = x
		w.after(upTo(w.net, w.o.NetDelay), x.dial)
	}
	x.dialer = p.n
	if x.session != 0 && x.ends[0] != p { // the session of a previous process
		x.session = 0
		if w.o.twoWayLinks() {
			x.ends[1].tellLinked(x.from, 0)
		}
		w.after(upTo(w.net, w.o.NetDelay), x.dial)
	}
	return x
}

// Work implements broker.Links.
func (t *peers) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	if !t.known[to] || t.p.over() {
		return false
	}
	w, x := t.p.n.w, t.p.connect(to)
	if x.session == 0 || w.lasting != nil && x.back() == nil { // as in the real transport, a link that is half down carries nothing
		return false
	}
	t.p.checkOldMessage(body)
	w.cover.Forwarded++
	x.latest = max(x.latest+1, w.clock.Mono()+upTo(w.net, w.o.NetDelay))
	if dst := x.ends[1].n; dst.stalled >= x.latest {
		x.latest = dst.stalled + 1
	}
	session, sent := x.session, w.clock.Mono()
	if bad := w.badLinksBetween(t.p.n, to); bad != nil {
		bad.sendPacket(&x.held, sent, w.net)
		x.latest = max(x.latest, x.held.until+bad.latency)
		sent += bad.latency // the transport notices gaps, and not a steady delay
	}
	w.after(x.latest-w.clock.Mono(), func() { x.arrive(session, sent, body) })
	return true
}

// Silent implements broker.Links.
func (t *peers) Silent(node record.NodeID) bool { return t.SilentFor(node, stallTime) }

// SilentFor implements membership.Peers.
func (t *peers) SilentFor(node record.NodeID, d time.Duration) bool {
	p := t.p
	x := p.n.w.connections[[2]record.NodeID{node, p.n.id}]
	return x == nil || x.session == 0 || x.broken() || x.quietFor() > d
}

// Interrupted implements broker.Links.
func (t *peers) Interrupted() bool {
	p := t.p
	return p.n.resumed != 0 && p.n.w.clock.Mono()-p.n.resumed <= shard.MaxDelay
}

// arrive delivers a message, or breaks the connection instead. Like the real transport, it
// reports a stall before it delivers a late message.
func (x *connection) arrive(session uint64, sent time.Duration, body []byte) {
	switch {
	case session != x.session:
	case x.broken() || !x.w.healed && !x.w.steady && x.w.net.IntN(500) == 0:
		x.reset(time.Second)
	default:
		x.ends[1].run(func() {
			worker := x.ends[1].peers.o.Worker
			if x.w.clock.Mono()-sent > shard.AbandonDelay {
				worker.Stalled(x.from)
			}
			worker.Received(x.from, session, body)
		})
	}
}

// reset drops the connection and its in-flight messages, and redials within the given time.
func (x *connection) reset(within time.Duration) {
	x.session, x.lost = 0, x.w.clock.Mono()
	x.tell(0)
	x.w.after(upTo(x.w.net, within), x.dial)
}

// broken reports whether the network or one of the ends is gone.
func (x *connection) broken() bool {
	return x.w.cut[[2]record.NodeID{x.from, x.to}] || x.ends[0].over() || x.ends[1].over() ||
		x.w.isFrozenOut(x.ends[0].n, stallTime) || x.w.isFrozenOut(x.ends[1].n, stallTime)
}

// twoWayLinks reports whether the run has key locks, MQTT sessions or lasting faults, which rely on more of the real transport.
func (o Options) twoWayLinks() bool { return o.Multi || o.MQTT || o.Lasting > 0 }

// tell notifies the sending node of a new session. A session of 0 means that the previous
// session has ended. With Options.twoWayLinks both nodes are
// notified, and see a link only while both of its connections exist.
func (x *connection) tell(session uint64) {
	x.w.disturb(0)
	if x.w.o.twoWayLinks() {
		if back := x.back(); session == 0 || back == nil {
			x.ends[1].tellLinked(x.from, 0)
			session = 0
		} else {
			x.ends[1].tellLinked(x.from, back.session)
		}
	}
	x.ends[0].tellLinked(x.to, session)
}

// back returns the connection between the same processes in the other direction, nil if there is none.
func (x *connection) back() *connection {
	back := x.w.connections[[2]record.NodeID{x.to, x.from}]
	if back == nil || back.session == 0 || back.ends != [2]*process{x.ends[1], x.ends[0]} {
		return nil
	}
	return back
}

func (p *process) tellLinked(node record.NodeID, session uint64) {
	if p != nil {
		p.run(func() { p.peers.o.Worker.Linked(node, session) })
	}
}

// resetBroken stands for the transport's heartbeats. Without it an idle connection to a dead node would last, and with it
// that node's key locks. Under lasting faults a heartbeat can be held up, and a connection that stays quiet is reset too.
func (w *world) resetBroken() {
	for _, ends := range slices.SortedFunc(maps.Keys(w.connections), func(a, b [2]record.NodeID) int { return slices.Compare(a[:], b[:]) }) {
		x := w.connections[ends]
		if x.session == 0 {
			continue
		}
		if bad := w.badLinksBetween(x.dialer, x.to); bad != nil {
			bad.sendPacket(&x.held, w.clock.Mono(), w.net)
		}
		if x.quietFor() > stallTime {
			x.held, x.latest = holdUp{}, 0 // the next session does not wait for the lost packet
			x.reset(time.Second)
		} else if x.broken() {
			x.reset(time.Second)
		}
	}
}

// dial retries until it is connected.
func (x *connection) dial() {
	a, b := x.dialer, x.w.node(x.to)
	if a.down && a.lost != "" || b == nil {
		delete(x.w.connections, [2]record.NodeID{x.from, x.to})
		return
	}
	x.ends = [2]*process{a.process, b.process}
	if a.down || b.down || x.broken() || !a.peers.greet(x.to) {
		x.w.after(around(x.w.net, 200*time.Millisecond), x.dial)
		return
	}
	if now := x.w.clock.Mono(); now-x.lost >= proxyTimeout {
		x.forgotten = now
	}
	x.w.sessions++
	x.session = x.w.sessions
	x.tell(x.session)
}

// linked returns a node's outgoing connections, with their sessions.
func (w *world) linked(n *node) map[*connection]uint64 {
	all := map[*connection]uint64{}
	for _, o := range w.members() {
		if x := w.connections[[2]record.NodeID{n.id, o.id}]; x != nil && x.session != 0 {
			all[x] = x.session
		}
	}
	return all
}

// awaitTimeout is how long a change of definitions waits for a node that does not apply it.
const awaitTimeout = 5500 * time.Millisecond

// known checks that a topic whose creation a node has just confirmed exists on every node that
// stayed connected to the confirming node.
func (w *world) known(linked map[*connection]uint64, topic string) {
	for _, o := range w.members() {
		for x, session := range linked {
			if x.to == o.id && x.session == session && !o.paused && !x.broken() && o.broker.Metadata.Topic(topic) == nil {
				w.fail("node %d does not know %s, of which node %d has said that it is there", o.id, topic, x.from)
			}
		}
	}
}
