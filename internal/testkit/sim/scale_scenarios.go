package sim

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// sized adjusts a scenario of the given length for a cluster that starts with a number of nodes.
func sized(nodes, racks int, lasts time.Duration) func(*Options) {
	return func(o *Options) {
		o.Nodes, o.Start, o.Racks, o.Safety = max(nodes, memberstate.Replicas+1), nodes, racks, lasts
		o.Pinned, o.RepairAfter, o.Shards = false, 8*time.Second, 2
	}
}

func manualMoves(o *Options) {
	sized(4, 0, 30*time.Second)(o)
	o.Manual, o.Shards, o.Checkpoint = true, 1, 64<<20
}

// growAndShrink adds two nodes to three, and then retires two of the first.
func (w *world) growAndShrink() {
	w.after(3*time.Second, func() {
		w.addNodes(2)
		w.change("growing", func() {
			w.retireNode(w.nodes[0], false)
			w.retireNode(w.nodes[1], false)
		})
	})
	w.expect("three nodes are left", func() bool { return len(w.nodes) == memberstate.Replicas && w.cover.Retirements == 2 })
}

// loseOneOfSix destroys a node. The cluster must return to three replicas by itself.
func (w *world) loseOneOfSix() {
	w.after(3*time.Second, func() { w.loseAndRepair([]*node{w.nodes[0]}, func() {}) })
}

// loseAndRepair destroys nodes, and retires them once the cluster has replaced all their replicas.
func (w *world) loseAndRepair(lost []*node, then func()) {
	for _, n := range lost {
		w.forget(n, "it is lost")
	}
	w.change("repairing", then)
	w.when(func() bool {
		for g := range w.groupCount() {
			p := w.roster.latest.Placement(g)
			if !p.Done() || slices.ContainsFunc(p.Voters, func(v record.NodeID) bool { return w.node(v) == nil }) {
				return false
			}
		}
		return true
	}, func() {
		w.note("the replicas of %d lost nodes are replaced", len(lost))
		for _, n := range lost {
			w.requestRetirement(n.id, func() {})
		}
	})
}

// moveReplica moves a replica of shard 1, and calls then once the cluster is settled again.
func (w *world) moveReplica(from, to *node, then func()) {
	w.persist(fmt.Sprintf("moving shard 1 to node %d", to.id), func(ctx context.Context, m *membership.Manager) error {
		return m.Move(ctx, 1, from.id, to.id)
	}, func() {
		w.when(func() bool { return !w.roster.latest.Placement(1).Keeps(from.id) }, func() { w.change("moving", then) })
	})
}

// moveEnds returns a follower of shard 1, and the node that has no replica of it.
func (w *world) moveEnds() (from, to *node) {
	for _, n := range w.nodes {
		if !w.roster.latest.Placement(1).Has(n.id) {
			to = n
		} else if n != w.leader(1) {
			from = n
		}
	}
	return from, to
}

// moveAwayAndBack moves a replica away and back. Its node then restarts from a checkpoint of the
// time in between, and replays the metadata slowly.
func (w *world) moveAwayAndBack() {
	restarted := false
	w.after(2*time.Second, func() {
		from, to := w.moveEnds()
		former := from.host.Group(1).Self()
		w.moveReplica(from, to, func() {
			from.host.StartCheckpoint()
			from.touch()
			w.after(time.Second, func() {
				w.moveReplica(to, from, func() {
					if from.host.Group(1).Self() == former { // that does harm only if an old message arrives late
						w.fail("node %d has returned without its data under its former Raft id", from.id)
					}
					from.stop()
					from.restart()
					restarted = true
				})
			})
		})
	})
	w.expect("the replica has returned", func() bool { return restarted && w.cover.Rejoins == 1 })
}

// loseTargetOfMove cuts a move's target off just before it would vote. The source must have kept
// its replica, and takes its place again.
func (w *world) loseTargetOfMove() {
	reverted := false
	w.after(2*time.Second, func() {
		from, to := w.moveEnds()
		w.withholds = func(p *memberstate.Place) bool {
			if p.Shard != 1 || !slices.Contains(p.Voters, to.id) {
				return false
			}
			w.withholds = nil
			to.powerOff()
			w.after(2500*time.Millisecond, func() { w.propose(p) }) // by then the leader misses the target
			return true
		}
		w.moveReplica(from, to, func() {})
		w.when(func() bool {
			return w.roster.latest.Placement(1).Keeps(from.id) && !w.roster.latest.Placement(1).Has(from.id)
		}, func() {
			w.when(func() bool { return w.roster.latest.Placement(1).Has(from.id) }, func() {
				reverted = w.roster.latest.Placement(1).Added(from.id) == 0
			})
		})
	})
	w.expect("the source has its place again", func() bool { return reverted })
}

// lostRack returns the scenario of 100 nodes in five racks, whose 16 shards the planner doubles to 256.
// It takes too long for the tests, and runs only by name.
func lostRack(progress io.Writer) scenario {
	return scenario{"hundred-nodes", func(o *Options) {
		sized(100, 5, 50*time.Second)(o)
		o.Shards, o.Liveness, o.KeepLog, o.Progress = 16, 3*time.Minute, 256<<10, progress
		o.SyncTime = 5 * time.Millisecond // each of a thousand placements waits for the disk
	}, (*world).loseRack}
}

// loseRack destroys a fifth of the nodes as soon as every node calls that safe, waits for the repair,
// and then adds ten nodes. The random resets pause until then: they keep about a hundred of the 9,900
// connections broken, so that the answer would rightly be no.
func (w *world) loseRack() {
	rack, safe := w.nodes[0].rack, false
	w.steady = true
	w.when(func() bool {
		safe = !slices.ContainsFunc(w.nodes, func(n *node) bool {
			why, err := n.members.SafeToStopRack(rack)
			return why != "" || err != nil
		})
		return safe && w.cover.Acked > 0
	}, func() {
		w.steady = false
		w.loseAndRepair(slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.rack != rack }), w.growToNinety)
	})
	w.after(15*time.Second, func() {
		if !safe {
			w.fail("not all nodes say that rack %s can be lost", rack)
		}
	})
}

// growToNinety adds ten nodes. The run cannot end before it has checked the result, because some change
// is under way from the loss of the rack until then.
func (w *world) growToNinety() {
	w.addNodes(10)
	w.change("growing", func() {
		if len(w.nodes) != 90 || w.groupCount() != 257 {
			w.fail("%d nodes have %d shards, not 90 and 256", len(w.nodes), w.groupCount()-1)
		}
	})
}

// viewer asks random nodes for the bounds of a topic's partitions, whether or not they have the
// replicas. A fresh answer has every acknowledged record, and no answer of one process goes back.
type viewer struct {
	w      *world
	ending bool
}

func (v *viewer) begin()       { v.w.after(around(v.w.clients, 300*time.Millisecond), v.ask) }
func (v *viewer) finish()      { v.ending = true }
func (v *viewer) busy() string { return "" }

func (v *viewer) ask() {
	if v.ending {
		return
	}
	v.begin()
	w := v.w
	n, plan, fresh := w.servingNode(), w.topicPlans()[0], w.clients.IntN(3) == 0
	part := w.clients.Int32N(plan.partitions)
	w.ask(n, 0, func(b *broker.Broker, _ func(func())) {
		p, process := partitionAt(b, plan.name, part), n.process
		if p == nil {
			return
		}
		least, freshness := process.viewed[p.ID()], shard.Recent
		if l := w.logs[p.ID()]; fresh && l != nil {
			least, freshness = max(least, l.high), shard.Fresh
		}
		b.Views([]*shard.Partition{p}, freshness, func(views []shard.View, err error) {
			if err != nil || process.over() {
				return
			}
			w.cover.Views++
			if views[0].High < least {
				w.fail("at node %d %s/%d ends at offset %d, after it had reached %d (fresh: %v)", n.id, plan.name, part, views[0].High, least, fresh)
			}
			process.viewed[p.ID()] = max(process.viewed[p.ID()], views[0].High)
		})
	}, func() {})
}
