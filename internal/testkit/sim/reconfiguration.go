package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// reconfiguration moves every group to the same voters, as the cluster's planner does: each
// group's current leader takes the next step.
type reconfiguration struct {
	w      *world
	voters []replica.MemberID
	// p.settled lists the groups whose voters already equal p.voters.
	settled map[record.ShardID]bool
	// The callback p.stepped, if set, is called after each step of a group.
	stepped func(g *replica.Group)
	then    func()
}

// reconfigure starts a reconfiguration, which replaces any that is under way.
func (w *world) reconfigure(p *reconfiguration) {
	p.w, p.settled = w, map[record.ShardID]bool{}
	w.planned = p
	w.after(200*time.Millisecond, p.step)
}

// step asks the leader of every group for the next step. Refused steps are retried.
func (p *reconfiguration) step() {
	w, done := p.w, true
	if w.planned != p {
		return // superseded by another reconfiguration
	}
	for g := range record.ShardID(w.o.Shards + 1) {
		if n := w.leader(g); n != nil && !n.paused && !p.settled[g] {
			p.ask(n, g)
		}
		done = done && p.settled[g]
	}
	if done {
		w.planned = nil
		p.then()
		return
	}
	w.after(500*time.Millisecond, p.step)
}

func (p *reconfiguration) ask(n *node, id record.ShardID) {
	g := n.host.Group(id)
	applied, before := g.Applied(), g.Status().Voters
	g.Place(replica.Place{Voters: p.voters}, func(settled bool, err error) {
		if err != nil {
			return
		}
		p.settled[id] = settled
		p.prepared(id, before, g.Status().Voters, applied)
		if p.stepped != nil {
			p.stepped(g)
		}
	})
	n.touch()
}

// prepared checks that each new voter had nearly caught up when it was promoted.
func (p *reconfiguration) prepared(g record.ShardID, before, now []record.NodeID, applied record.Index) {
	for _, v := range now {
		n := p.w.node(v)
		if n == nil || n.down || slices.Contains(before, v) {
			continue
		}
		if last := n.store.Log(g).LastIndex(); last+maxVoterLag < applied {
			p.w.fail("node %d has a vote in group %d, and of %d entries %d", v, g, applied, last)
		}
	}
}

// maxVoterLag is how many entries a new node may lack when it becomes a voter.
const maxVoterLag = 64

// add starts a node with a new id, which is in no group yet.
func (w *world) add() *node {
	w.newest++
	return w.join(&node{id: w.newest})
}

// join starts a node on an empty disk.
func (w *world) join(n *node) *node {
	n.w, n.disk = w, newDisk()
	for g := range record.ShardID(w.o.Shards) {
		n.joins = append(n.joins, g+1)
	}
	w.nodes = append(w.nodes, n)
	w.note("node %d joins, revision %d", n.id, n.revision)
	if err := n.start(); err != nil {
		w.fail("%v", err)
		return n
	}
	n.admit()
	return n
}

// forget removes a node permanently.
func (w *world) forget(n *node, why string) {
	n.powerOff()
	n.lost = why
	w.nodes = slices.DeleteFunc(w.nodes, func(o *node) bool { return o == n })
	w.note("node %d is gone: %s", n.id, why)
}

// ids lists the Raft ids of the nodes.
func (w *world) ids() (ids []replica.MemberID) {
	for _, n := range w.nodes {
		ids = append(ids, n.member())
	}
	return ids
}
