package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// begin creates the cluster, its clients and the fault schedule.
func (w *world) begin() error {
	w.note("%v", w.o)
	if w.o.Tiers {
		w.beginTiers()
	}
	w.every(time.Second, w.housekeeping)
	if w.o.Progress != nil {
		w.every(progressEvery, w.showProgress)
	}
	if err := w.form(); err != nil {
		return err
	}
	w.healAt = w.clock.Mono() + w.o.Safety
	w.every(10*time.Second, w.moveLeaders)
	if w.variant.cast == nil {
		w.variant.cast = w.makeActors
	}
	w.variant.cast()
	w.schedule()
	if w.o.Grows && w.o.Nodes == 1 {
		w.after(around(w.faults, 30*time.Second), w.grow)
	}
	if w.o.UnequalDisks && !w.o.Mute {
		w.varyDisks()
	}
	if w.o.scales() && w.o.scenario == "" {
		w.scaleNext()
	}
	if w.o.Upgrades {
		w.upgradeNext()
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

// alive calls f for every node with data that is up.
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
	for g := range w.groupCount() {
		if n := w.leader(g); n != nil && !n.paused && w.faults.IntN(3) == 0 {
			n.broker.HandOver(g, 0, func(error) {})
			n.touch()
		}
	}
}

// housekeeping is the background work of the stores.
func (w *world) housekeeping() {
	w.roster.audit()
	w.cover.sawSize(len(w.nodes), w.o.Nodes)
	for _, n := range w.members() {
		if n.down || n.paused || n.hung {
			continue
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
		for g := range w.groupCount() {
			if grp := n.host.Group(g); grp != nil {
				_, t := grp.Leader()
				w.cover.sawTerm(g, t)
			}
		}
	}
}

// heal ends all faults: every node that can still run is resumed or restarted, disks become
// healthy, and the network stops losing messages.
func (w *world) heal() {
	w.healed, w.loss = true, 0
	clear(w.cut)
	w.healApplicants()
	for _, n := range w.members() {
		n.heal()
	}
	if w.o.Upgrades {
		w.upgradeRest()
	}
	for _, a := range w.actors {
		a.finish()
	}
	if w.tiering != nil {
		w.tiering.heal()
	}
}

func (w *world) healApplicants() {
	for _, n := range w.applicants {
		n.cutOpening, n.disk.before = 0, nil
	}
}

// heal ends the faults of a node's disk and process.
func (n *node) heal() {
	n.slow, n.stalled, n.cutOpening, n.badOpening = 0, 0, 0, 0
	n.hung, n.lowOnMemory, n.keptDown = false, false, false
	n.disk.capacity, n.deafTo = 0, nil
	n.disk.before = nil
	n.free.Store(nil)
	n.resume()
	n.restart()
	n.touch()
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
	if what := w.changeUnfinished(); what != "" {
		return what
	}
	if w.growing {
		return "the cluster has not shrunk"
	}
	for g := range w.groupCount() {
		if w.leader(g) == nil {
			return fmt.Sprintf("group %d has no leader", g)
		}
		low, high := ^record.Index(0), record.Index(0)
		w.alive(func(n *node) {
			if grp := n.host.Group(g); grp != nil && w.shouldHold(n, g) {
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
	if what := w.unrepaired(); what != "" {
		return what
	}
	if what := w.roster.unfinished(); what != "" {
		return what
	}
	return w.remoteBehind() // last, because it asks every node for its status
}

// noteGroups writes every node's view of every group to the trace.
func (w *world) noteGroups() {
	w.alive(func(n *node) {
		for g := range w.groupCount() {
			if grp := n.host.Group(g); grp != nil {
				w.note("node %d, group %d: %+v", n.id, g, grp.Status())
			}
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
				if r := p.Replica(); r != nil && r.LastStable() != r.HighWatermark() && !t.Mirror.Phase.Closed() { // only the source ends a mirror's
					where = fmt.Sprintf("a transaction is open in %s/%d from %d on", t.Name, p.Number(), r.LastStable())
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
		if n == nil || n.down || !n.listened || c.over {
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
