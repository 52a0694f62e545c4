package sim

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// In this file a single node grows to a cluster, and later shrinks to one node again, under client
// load and faults. A single member leads without Raft, and switches back to Raft when others join
// (internal/replica/alone.go). Sometimes a joining node is lost permanently, which must not block
// the cluster. In half of the runs the removed nodes return once, without their data and under new
// Raft ids, while messages for their former replicas may still be in flight.
//
// The product has no command that shrinks a cluster. The operator therefore holds the planner back
// and logs the placements, which the nodes carry out.

// grow adds nodes up to the largest size.
func (w *world) grow() {
	if w.healed {
		return // the run has no time left to grow and shrink again
	}
	w.growing = true
	victim := w.add(0)
	for range maxNodes - 2 {
		w.add(0)
	}
	if w.faults.IntN(2) == 0 {
		victim.promoted = func() { w.loseNewcomer(victim) }
	}
	w.change("growing", w.grown)
}

// loseNewcomer destroys a new node soon after it has become a voter, and replaces it.
func (w *world) loseNewcomer(n *node) {
	n.lost = "it has died on its way"
	w.after(upTo(w.faults, 300*time.Millisecond), func() {
		w.forget(n, n.lost)
		w.add(n.id)
	})
}

// grown schedules the cluster to shrink to a random one of its nodes.
func (w *world) grown() {
	w.after(around(w.faults, 20*time.Second), func() {
		w.shrinkTo(w.nodes[w.faults.IntN(len(w.nodes))], func(left []*node) {
			w.cover.Growths++
			if w.cover.Rejoins == 0 && !w.healed && w.faults.IntN(2) == 0 {
				w.rejoin(left)
			} else {
				w.retire(left)
			}
		})
	})
}

// shrinkTo places all groups on one node, switches the others off, and passes those to then.
func (w *world) shrinkTo(last *node, then func(left []*node)) {
	w.note("all but node %d are to leave", last.id)
	w.changing, w.withholds = "shrinking", func(*memberstate.Place) bool { return true }
	settled := map[record.ShardID]bool{}
	w.when(func() bool {
		for g := range record.ShardID(w.o.Shards + 1) {
			// The metadata goes last, because the other nodes need it to carry out placements.
			if !settled[g] && (g != record.MetadataShard || len(settled) == w.o.Shards) {
				w.placeAlone(g, last, func() { settled[g] = true })
			}
		}
		return settled[record.MetadataShard]
	}, func() {
		left := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == last })
		for _, n := range left {
			w.forget(n, "it has left")
			n.held = nil
		}
		then(left)
	})
}

// placeAlone logs that a group is to be on one node. Once that is carried out, it asks the group
// whether the other replicas may be destroyed, and calls settled if so.
func (w *world) placeAlone(id record.ShardID, n *node, settled func()) {
	now, want := w.roster.latest.Placement(id), []record.NodeID{n.id}
	if !now.Equal(&memberstate.Placement{Voters: want}) {
		w.propose(&memberstate.Place{Shard: id, After: now.Revision, Voters: want})
		return
	}
	if n.down || n.paused {
		return
	}
	g := n.host.Group(id)
	if s := g.Status(); slices.Equal(s.Voters, want) && len(s.Learners) == 0 {
		g.Place(replica.Place{Voters: []replica.MemberID{n.member(id)}}, func(done bool, _ error) {
			if done {
				settled()
			}
		})
		n.touch()
	}
}

// propose makes one attempt to log a command about members.
func (w *world) propose(cmd memberstate.Command) {
	if n := w.leader(record.MetadataShard); n != nil && !n.paused {
		n.broker.Metadata.ChangeMembers(cmd, func(memberstate.Result, error) {})
		n.touch()
	}
}

// retire retires the nodes that have left, and releases the planner.
func (w *world) retire(left []*node) {
	w.when(func() bool {
		i := slices.IndexFunc(left, func(n *node) bool { return !w.roster.latest.Node(n.id).Retired })
		if i >= 0 {
			w.propose(&memberstate.Retire{Node: left[i].id})
		}
		return i < 0
	}, func() {
		w.withholds = nil
		w.change("shrinking", func() { w.growing = false })
	})
}

// rejoin releases the planner, which adds the nodes that have left again, and starts them with
// nothing but their identity.
func (w *world) rejoin(left []*node) {
	w.changing, w.withholds = "returning", nil
	w.when(func() bool {
		for g := range record.ShardID(w.o.Shards + 1) {
			if len(w.roster.latest.Placement(g).Learners) < len(left) {
				return false
			}
		}
		return true
	}, func() {
		for _, old := range left {
			w.startEmptied(old)
			w.cover.Rejoins++
		}
		w.change("returning", w.grown)
	})
}

// startEmptied starts a node on a disk that has only the identity file of its former one.
func (w *world) startEmptied(old *node) {
	const identity = "data/cluster.json"
	n := w.newMachine()
	n.id, n.address, n.revisions = old.id, old.address, map[record.ShardID]uint32{}
	for g := range record.ShardID(w.o.Shards + 1) {
		n.revisions[g] = w.roster.latest.Placement(g).Added(n.id)
	}
	err := n.disk.MkdirAll("data", 0o700)
	if err == nil {
		err = vfs.CopyAcrossFS(old.disk, identity, n.disk, identity)
	}
	if err != nil {
		w.fail("emptying node %d: %v", n.id, err)
		return
	}
	w.applicants = append(w.applicants, n)
	n.restart()
}

// createReplicas gives a node that returns without its data its new Raft ids. The broker opens each
// group under the id that it finds in the store.
func (p *process) createReplicas() error {
	n := p.n
	if n.revisions == nil {
		return nil
	}
	h := replica.New(replica.Options{Node: n.id, Store: p.store, Clock: n.w.clock, Loops: 1})
	defer h.Close()
	for g := range record.ShardID(n.w.o.Shards + 1) {
		if _, err := h.Join(g, nil, n.revisions[g]); err != nil {
			return err
		}
	}
	return p.store.RaiseFormat(n.w.roster.latest.FeatureLevel())
}

// joinedShards returns the data shards of a node that has started without data. The folder of a
// founder does not list them.
func (p *process) joinedShards() (ids []record.ShardID) {
	if p.n.revisions == nil {
		return p.folder.Shards
	}
	for g := range record.ShardID(p.n.w.o.Shards) {
		ids = append(ids, g+1)
	}
	return ids
}

// member returns the node's Raft id in a group.
func (n *node) member(g record.ShardID) replica.MemberID {
	return replica.MemberOf(n.id, n.revisions[g])
}
