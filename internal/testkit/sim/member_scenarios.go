package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// memberBugs names the scenario that is written to catch each planted bug of membership.
var memberBugs = map[fault.Bug]string{
	fault.FlappingPlan: "grow-and-shrink", fault.VoteBeforeCopy: "replaced-node", fault.ForgetReplaces: "replaced-node",
	fault.WelcomeRetired: "replaced-node", fault.FlappingLeader: "reattach",
	fault.EarlyVote: "lagging-newcomer", fault.StalePlacement: "stale-placement", fault.TrustOldFolder: "old-folder",
	fault.DropBeforePlaced: "lost-target", fault.DropOnReplay: "away-and-back", fault.SameRack: "repair", fault.ReuseRaftID: "away-and-back",
	fault.LevelWithoutAbsent: "slow-upgrade", fault.LevelBeforeFormat: "slow-upgrade", fault.IgnoreLevel: "alarm-before-upgrade",
	fault.RecoverKeepsNumbers: "recover-shard",
}

// changingMembers adjusts the options for the scenarios in this file.
func changingMembers(o *Options) {
	o.Queues, o.Safety, o.Pace = 0, 35*time.Second, 100*time.Millisecond
}

// replaceUnderLoad replaces a node, which then returns and must be turned away.
func (w *world) replaceUnderLoad() {
	w.writeTo("log")
	w.after(10*time.Second, func() { w.replace(w.nodes[2], "it is lost") })
}

// restoreOldFolder restarts a node from an old copy of its disk. The node gets no message of Raft,
// which might show it its loss, so its peers must refuse it.
func (w *world) restoreOldFolder() {
	w.writeTo("log")
	w.after(10*time.Second, func() {
		n := w.leader(record.MetadataShard)
		w.after(5*time.Second, func() { n.deafTo = []record.ShardID{record.MetadataShard, 1} })
		w.rollBack(n, 5*time.Second)
	})
	w.expect("the node is replaced", func() bool { return w.cover.Replacements > 0 })
}

// replaceAndWithhold replaces the third node. It passes the first plan that gives the newcomer a
// vote in shard 1 to held, which must propose it. The planner cannot log such a plan itself.
func (w *world) replaceAndWithhold(held func(newcomer *node, propose func())) {
	w.writeTo("log")
	w.after(5*time.Second, func() {
		newcomer, holding := w.replace(w.nodes[2], "it is lost"), false
		w.withholds = func(p *memberstate.Place) bool {
			promotes := p.Shard == 1 && slices.Contains(p.Voters, newcomer.id)
			if promotes && !holding {
				holding = true
				held(newcomer, func() {
					w.when(func() bool {
						w.propose(p)
						return w.roster.latest.Placement(1).Revision > p.After
					}, func() { w.withholds = nil })
				})
			}
			return promotes
		}
	})
}

// lagNewcomer lets a newcomer fall behind between the plan that gives it a vote and the step that
// would carry it out.
func (w *world) lagNewcomer() {
	w.replaceAndWithhold(func(n *node, propose func()) {
		n.deafTo = []record.ShardID{1}
		w.after(15*time.Second, propose)
		w.after(20*time.Second, func() { n.deafTo = nil })
	})
}

// leadWithStalePlacement lets a node lead a shard while it has not heard that a member of the shard
// was replaced. It must not add that member again.
func (w *world) leadWithStalePlacement() {
	stale, gone := w.nodes[1], w.nodes[2].id
	votes := func(g record.ShardID, id record.NodeID) bool {
		s := stale.host.Group(g).Status()
		return !s.Joint && slices.Contains(s.Voters, id)
	}
	led := false
	w.replaceAndWithhold(func(newcomer *node, propose func()) {
		w.when(func() bool { return votes(record.MetadataShard, newcomer.id) }, func() {
			stale.deafTo = []record.ShardID{record.MetadataShard}
			propose()
		})
		w.when(func() bool { return votes(1, newcomer.id) }, func() {
			w.every(100*time.Millisecond, func() {
				if l := w.leader(1); l != nil && l != stale && !w.healed {
					l.broker.HandOver(1, stale.id, func(error) {})
					l.touch()
				}
				led = led || w.leader(1) == stale && stale.seen.Placement(1).Has(gone)
				if slices.Contains(stale.host.Group(1).Status().Learners, gone) {
					w.fail("node %d has added the replaced node %d again", stale.id, gone)
				}
			})
		})
	})
	w.expect("a node has led with an old placement", func() bool { return led })
}

// interruptFounding lets a node log the founding of its cluster but fail to note that in its folder.
// The node restarts after a checkpoint, so it never sees a log without the founding.
func (w *world) interruptFounding() {
	w.writeTo("log")
	n, refused := w.nodes[0], false
	n.disk.before = func(_ diskOp, name string) error {
		if strings.Contains(name, "cluster.json") && n.broker.Metadata.Members().Founded() {
			return syscall.ENOSPC
		}
		return nil
	}
	w.after(time.Second, func() {
		w.command(n, func(ctx context.Context, m *membership.Manager) error { return m.Found(ctx, n.addresses()) }, func(err error) {
			refused = errors.Is(err, syscall.ENOSPC)
		})
	})
	w.after(25*time.Second, func() {
		n.stop()
		n.restart()
	})
	w.expect("the founding was interrupted", func() bool { return refused })
}

func oldPrograms(o *Options) {
	o.Queues, o.Streams, o.Safety, o.Level = 0, true, 50*time.Second, memberstate.OldestLevel
}

// upgradeSlowly upgrades two nodes while the third is down with the old program. The third node follows much
// later. Meanwhile clients register schemas, and read in a Redis group.
func (w *world) upgradeSlowly() {
	r := newRegistrar(w)
	w.actors = append(w.actors, r)
	w.makeStreamActors()
	for _, a := range w.actors {
		a.begin()
	}
	first, second, last := w.nodes[0], w.nodes[1], w.nodes[2]
	w.after(2*time.Second, func() { w.upgrade(first) })
	w.after(10*time.Second, func() { w.upgrade(second) })
	w.after(20*time.Second, last.stop)
	w.after(26*time.Second, func() { w.finishUpgrade(first) })
	w.after(30*time.Second, func() {
		w.upgrade(last)
		last.restart()
	})
	w.expect("the level has risen", func() bool { return w.cover.Upgrades == 1 && len(r.kept) > 0 })
}

// alarmBeforeUpgrade gives an upgraded node a memory alarm, which its reports must not mention to the old programs.
func (w *world) alarmBeforeUpgrade() {
	n := w.nodes[0]
	w.after(2*time.Second, func() { w.upgrade(n) })
	w.after(10*time.Second, func() { n.lowOnMemory = true })
}

// watchHandOvers moves all shards from node to node. No node's health may show that as a fault.
func (w *world) watchHandOvers() {
	const first, apart, moves = 8 * time.Second, 2 * time.Second, 3
	w.writeTo("log")
	for i := range moves {
		w.after(first+time.Duration(i)*apart, func() { w.transfer(w.nodes[i].id) })
	}
	for at := first; at < first+moves*apart; at += 5 * time.Millisecond {
		w.after(at, func() {
			for _, n := range w.nodes {
				if health, why := new(n.members.Status()).Health(); health != membership.HealthOK {
					w.fail("node %d calls the cluster %s: %s", n.id, health, why)
				}
			}
		})
	}
}
