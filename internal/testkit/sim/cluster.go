package sim

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
)

// begin creates the cluster, its clients and the fault schedule.
func (w *world) begin() error {
	w.note("%v", w.o)
	for i := range w.o.Nodes {
		w.nodes = append(w.nodes, &node{w: w, id: record.NodeID(i + 1), disk: newDisk()})
	}
	w.newest = record.NodeID(w.o.Nodes)
	if err := w.makeGenesis(); err != nil {
		return fmt.Errorf("beginning a cluster: %w", err)
	}
	if w.o.Tiers {
		w.beginTiers()
	}
	for _, n := range w.nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	w.every(10*time.Second, w.moveLeaders)
	w.every(time.Second, w.housekeeping)
	if w.variant.cast == nil {
		w.variant.cast = w.makeActors
	}
	w.variant.cast()
	w.schedule()
	if w.o.Grows {
		w.after(around(w.faults, 30*time.Second), w.grow)
	}
	return nil
}

// every runs f again and again, until the end of the run.
func (w *world) every(d time.Duration, f func()) {
	w.after(d, func() {
		f()
		w.every(d, f)
	})
}

// makeGenesis captures a cluster's initial state from a freshly bootstrapped single node.
func (w *world) makeGenesis() error {
	s, err := store.Open(store.Options{FS: newDisk(), Dir: "data", WALFileSize: w.o.WALFile, Salt: w.seeded(), Clock: w.clock})
	if err != nil {
		return err
	}
	defer s.Close() //nolint:errcheck // nothing of it is used any more
	h := replica.New(replica.Options{Node: 1, Store: s, Clock: w.clock, Loops: 1})
	b, err := broker.Open(broker.Options{Node: 1, Store: s, Host: h, Clock: w.clock, Rand: w.seeded(), Logger: slog.New(slog.DiscardHandler), Shards: w.o.Shards})
	if err != nil {
		return err
	}
	defer h.Close()
	w.meta.Cluster = b.ClusterID()
	for g := range record.ShardID(w.o.Shards + 1) {
		cut := store.GroupCut{Group: g}
		err := s.LoadPages(g, func(k, v []byte) error {
			cut.Pages = append(cut.Pages, store.Page{Key: append([]byte(nil), k...), Value: append([]byte(nil), v...)})
			return nil
		})
		if err != nil {
			return err
		}
		w.genesis = append(w.genesis, cut)
	}
	return nil
}

// bootstrap prepares an empty store. A founding member gets the cluster's initial state; a
// joining node gets only its identity.
func (n *node) bootstrap() error {
	if _, ok := n.store.Meta(); ok {
		return nil
	}
	if n.joins != nil {
		return n.join()
	}
	var voters []record.NodeID
	for i := range n.w.o.Nodes {
		voters = append(voters, record.NodeID(i+1))
	}
	var cuts []store.GroupCut
	for _, g := range n.w.genesis {
		cut, err := replica.Bootstrap(g.Group, voters...)
		if err != nil {
			return err
		}
		cut.Pages = g.Pages
		cuts = append(cuts, cut)
	}
	return n.store.Bootstrap(store.Meta{Cluster: n.w.meta.Cluster, Node: n.id}, cuts)
}

// join gives a newcomer its identity and, if it has been a member before, its new Raft ids.
func (n *node) join() error {
	err := n.store.Bootstrap(store.Meta{Cluster: n.w.meta.Cluster, Node: n.id}, nil)
	if err != nil || n.revision == 0 {
		return err
	}
	// The broker opens each group under the id that it finds in the store.
	h := replica.New(replica.Options{Node: n.id, Store: n.store, Clock: n.w.clock, Loops: 1})
	defer h.Close()
	for g := range record.ShardID(n.w.o.Shards + 1) {
		if _, err := h.Join(g, nil, n.revision); err != nil {
			return err
		}
	}
	return nil
}

// member returns the node's Raft id in every group.
func (n *node) member() replica.MemberID { return replica.MemberOf(n.id, n.revision) }

// alive calls f for every node that is up.
func (w *world) alive(f func(n *node)) {
	for _, n := range w.nodes {
		if !n.down {
			f(n)
		}
	}
}

// leader returns the node that leads a group in the highest term, nil if no node claims to
// lead.
func (w *world) leader(g record.ShardID) *node {
	var found *node
	var newest record.Term
	w.alive(func(n *node) {
		grp := n.host.Group(g)
		if grp == nil || !grp.IsLeader() {
			return
		}
		if _, term := grp.Leader(); found == nil || term > newest {
			found, newest = n, term
		}
	})
	return found
}

// moveLeaders transfers the leadership of random groups.
func (w *world) moveLeaders() {
	if w.healed {
		return
	}
	for g := range record.ShardID(w.o.Shards + 1) {
		if n := w.leader(g); n != nil && !n.paused && w.faults.IntN(3) == 0 {
			n.broker.HandOver(g, 0, func(error) {})
			n.touch()
		}
	}
}

// housekeeping is the background work of the stores.
func (w *world) housekeeping() {
	w.alive(func(n *node) {
		if n.paused {
			return
		}
		n.store.LookAtDisk()
		for n.store.ReadAhead() {
		}
		for n.store.Fill() {
		}
		for n.store.GrowCache() {
		}
		if !n.lazy {
			if _, err := n.store.Rewrite(64 << 10); err != nil && !n.mayFail && !n.damaged && n.disk.capacity == 0 {
				w.fail("node %d cannot rewrite: %v", n.id, err)
			}
		}
		w.scrub(n)
		n.touch()
		for g := range record.ShardID(w.o.Shards + 1) {
			if grp := n.host.Group(g); grp != nil {
				_, t := grp.Leader()
				w.cover.sawTerm(g, t)
			}
		}
	})
}

// heal ends all faults: every node that can still run is resumed or restarted, disks become
// healthy, and the network stops losing messages.
func (w *world) heal() {
	w.healed, w.loss = true, 0
	clear(w.cut)
	for _, n := range w.nodes {
		n.slow, n.stalled, n.cutOpening, n.badOpening = 0, 0, 0, 0
		n.disk.capacity, n.deafTo = 0, nil
		n.disk.before = nil
		n.resume()
		n.restart()
		n.touch()
	}
	for _, a := range w.actors {
		a.finish()
	}
	if w.tiering != nil {
		w.tiering.heal()
	}
}

// actor is a simulated client.
type actor interface {
	// begin starts the client.
	begin()
	// finish tells the client to complete its requests and start no more.
	finish()
	// busy describes what the client is still waiting for, "" if nothing.
	busy() string
}

// quiescent reports whether, after healing, all requests are answered and the nodes agree.
func (w *world) quiescent() bool { return w.unfinished() == "" }

func (w *world) unfinished() string {
	for _, a := range w.actors {
		if what := a.busy(); what != "" {
			return what
		}
	}
	if w.tiering != nil {
		if what := w.tiering.unfinished(); what != "" {
			return what
		}
	}
	if w.planned != nil {
		return fmt.Sprintf("the voters are not yet %x everywhere", w.planned.voters)
	}
	if w.growing {
		return "the cluster has not shrunk"
	}
	for g := range record.ShardID(w.o.Shards + 1) {
		if w.leader(g) == nil {
			return fmt.Sprintf("group %d has no leader", g)
		}
		low, high := ^record.Index(0), record.Index(0)
		w.alive(func(n *node) {
			if grp := n.host.Group(g); grp != nil {
				low, high = min(low, grp.Applied()), max(high, grp.Applied())
			}
		})
		if low != high {
			return fmt.Sprintf("group %d is at %d on one node and at %d on another", g, low, high)
		}
	}
	if what := w.undecided(); what != "" {
		return what
	}
	return w.unrepaired()
}

// noteGroups writes every node's view of every group to the trace.
func (w *world) noteGroups() {
	w.alive(func(n *node) {
		for g := range record.ShardID(w.o.Shards + 1) {
			w.note("node %d, group %d: %+v", n.id, g, n.host.Group(g).Status())
		}
	})
}

// undecided describes a partition with an open transaction, "" if there is none. The producer
// may already have its answer, because a slow commit or abort is answered as soon as the
// decision is durable.
func (w *world) undecided() (where string) {
	w.alive(func(n *node) {
		for t := range n.broker.Metadata.Topics() {
			for _, p := range t.Partitions {
				if s := p.LastStable(); s != p.HighWatermark() {
					where = fmt.Sprintf("a transaction is open in %s/%d from %d on", t.Name, p.Number(), s)
				}
			}
		}
	})
	return where
}

// call is a client's request to a node.
type call struct {
	w    *world
	p    *process
	over bool
	lost func()
}

// clientLatency is how long a request or an answer travels.
const clientLatency = time.Millisecond

// ask sends a request to a node. The callback "do" runs on the node, and responds by passing
// "reply" a function to run at the client. If no response arrives in time, or the node goes
// down, the callback "lost" runs instead: the outcome is unknown.
func (w *world) ask(n *node, timeout time.Duration, do func(b *broker.Broker, reply func(func())), lost func()) {
	c := &call{w: w, lost: lost}
	// Every request has the same latency, so one client's requests arrive in order, as on a
	// connection.
	w.after(clientLatency, func() {
		if n == nil || n.down || !n.listens() || c.over {
			w.after(upTo(w.clients, 20*time.Millisecond), c.lose)
			return
		}
		c.p = n.process
		c.p.calls = append(c.p.calls, c)
		c.p.run(func() {
			do(c.p.broker, func(f func()) {
				if !c.over && !c.p.over() {
					w.after(clientLatency, func() { c.answer(f) })
				}
			})
		})
	})
	w.after(cmp.Or(timeout, 3*time.Second), c.lose)
}

func (c *call) answer(f func()) {
	if c.over || c.p.over() {
		return
	}
	c.end()
	f()
}

func (c *call) lose() {
	if !c.over {
		c.end()
		c.lost()
	}
}

func (c *call) end() {
	c.over = true
	if c.p == nil {
		return
	}
	for i, o := range c.p.calls {
		if o == c {
			c.p.calls = append(c.p.calls[:i], c.p.calls[i+1:]...)
			return
		}
	}
}
