package sim

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// diskBugs names the scenario that is written to catch each planted bug of full and slow disks.
var diskBugs = map[fault.Bug]string{
	fault.DiscardBeforeMark: "full-follower", fault.MarkedReplicaServes: "full-follower", fault.FullStaysLocal: "full-follower",
	fault.RepairFillsTarget: "full-among-four", fault.SlowLeaderFlaps: "slow-disk",
}

// fillingDisks makes producers fill several WAL files in ten seconds.
func fillingDisks(o *Options) {
	o.Safety, o.Pinned, o.WALFile, o.Tail, o.Checkpoint = 40*time.Second, false, 256<<10, 8<<10, 128<<10
	o.Pace, o.NetDelay, o.SyncTime, o.Queues = 40*time.Millisecond, time.Millisecond, time.Millisecond, 0
}

func (n *node) starved() bool { return !n.down && n.host.Group(1) != nil && n.host.Group(1).Starved() }

// seesSlowDisk reports whether the node's status shows any node as demoted for a slow disk.
func (n *node) seesSlowDisk() bool {
	return slices.ContainsFunc(n.members.Status().Nodes, func(s membership.NodeStatus) bool { return s.Verdict.Has(fitness.SlowDisk) })
}

// purgeLog stops the producers, and deletes all records of the topic "log".
func (w *world) purgeLog(producers []*producer) {
	for _, s := range producers {
		s.finish()
		n := w.leader(1)
		p := partitionAt(n.broker, s.topic.name, s.part)
		l := w.log(p.ID(), s.topic, s.part)
		l.deleted = p.Replica().HighWatermark()
		p.DeleteRecords(nil, l.deleted, func(_ record.Offset, err error) {
			if err != nil {
				w.fail("%s cannot be purged: %v", l.name, err)
			}
		})
		n.touch()
	}
}

// expectRelief fails the scenario unless all disks end with room and all replicas in sync.
func (w *world) expectRelief() {
	w.expect("the cluster is healthy again", func() bool {
		health, _ := new(w.nodes[0].members.Status()).Health()
		return health == membership.HealthOK && !slices.ContainsFunc(w.nodes, (*node).starved)
	})
}

// relieveFullFollower fills one of three disks, and purges the topic. The node must serve its clients
// meanwhile. It loses power when it has freed the records, before it has applied their deletion.
func (w *world) relieveFullFollower() {
	n, producers := w.nodes[2], w.writeToAll(w.topicPlans()[0])
	w.actors = append(w.actors, &viewer{w: w})
	w.every(100*time.Millisecond, w.checkDiscards)
	w.after(12*time.Second, func() { n.setQuota(-1) })
	w.after(20*time.Second, func() {
		status := n.members.Status()
		if !n.starved() || !n.broker.Remote(1) || n.broker.Alarm() != nil || status.Lag(n.id) != "" {
			w.fail("the full node %d does not serve its clients through the leader", n.id)
		}
		if status.SafeToStop(w.nodes[0].id) == "" {
			w.fail("a second node may stop beside the full one")
		}
		w.purgeLog(producers)
	})
	w.when(func() bool { return w.cover.Discarded > 0 }, func() {
		n.deafTo = []record.ShardID{1}
		w.after(time.Second, func() {
			n.powerOff()
			n.restart()
		})
		w.after(4*time.Second, func() { n.deafTo = nil })
	})
	w.expectRelief()
}

// relieveByTiering fills one disk while the bucket refuses uploads. The node must get room from uploads
// of which its own log knows nothing.
func (w *world) relieveByTiering() {
	n, producers := w.nodes[2], w.writeToAll(w.topicPlans()[0])
	w.tiering.impair(bucketFault{puts: "/data/", failures: 1}, 16*time.Second)
	w.after(12*time.Second, func() { n.setQuota(-2 * w.o.WALFile) }) // more than rewrites can free
	w.after(16*time.Second, func() {
		for _, s := range producers {
			s.finish()
		}
		if !n.starved() {
			w.fail("node %d follows its leader with a full disk", n.id)
		}
	})
	w.expectRelief()
}

// relieveFullMajority fills two of three disks. The leader must refuse records, and still commit a purge.
func (w *world) relieveFullMajority() {
	producers := w.writeToAll(w.topicPlans()[0])
	w.after(12*time.Second, func() {
		w.nodes[1].setQuota(-1)
		w.nodes[2].setQuota(-1)
	})
	w.after(18*time.Second, func() {
		if slices.ContainsFunc(w.nodes, func(n *node) bool { return n.broker.Alarm() == nil }) {
			w.fail("a node accepts records although most disks are full")
		}
		w.purgeLog(producers)
	})
	w.expectRelief()
}

// evacuateFullNode fills one of four disks permanently. Its replica must move, but only once the fourth
// node has room for it.
func (w *world) evacuateFullNode() {
	from, to := w.moveEnds()
	to.free.Store(new(func(int64) int64 { return fullBelow + 4<<10 }))
	w.after(4*time.Second, func() { from.setQuota(-1 << 30) })
	w.after(18*time.Second, func() {
		if w.cover.Moves > 0 || w.roster.latest.Placement(1).Has(to.id) {
			w.fail("shard 1 moves to node %d, which has no room for it", to.id)
		}
		to.free.Store(nil)
	})
	w.expect("the full node has given up its replica, and is still a member", func() bool {
		return from.store.Dropped(1) && !w.roster.latest.Node(from.id).Retired
	})
}

// demoteSlowDisk gives the preferred leader a disk that is slow unless the node is demoted. The node must
// lose its leadership, and stay demoted for longer the second time.
func (w *world) demoteSlowDisk() {
	w.writeTo("log")
	n := w.node(w.roster.latest.Placement(1).Preferred(1))
	var demotions []int // their lengths in seconds
	led := 0
	w.every(time.Second, func() {
		slow := n.seesSlowDisk()
		if slow && n.slow > 0 {
			demotions = append(demotions, 0)
		}
		n.slow = 0
		if slow {
			demotions[len(demotions)-1]++
			if w.leader(1) == n {
				led++
			}
		} else if !w.healed {
			n.slow = 400 * time.Millisecond
		}
	})
	w.expect("the slow node was demoted twice, and for longer the second time", func() bool {
		return len(demotions) > 1 && demotions[1] > demotions[0]+30 && led < 10
	})
}
