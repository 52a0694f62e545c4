package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// In this file the operator of a cluster that may have more than three nodes adds, retires and loses
// nodes and moves replicas, without waiting for the previous change to end.

// scaleEvery is the mean time between two of those changes.
const scaleEvery = 15 * time.Second

// scales reports whether the cluster may have more than three nodes.
func (o *Options) scales() bool { return o.Nodes > memberstate.Replicas }

// groupCount returns the number of groups, the metadata group among them.
func (w *world) groupCount() record.ShardID {
	return record.ShardID(max(w.o.Shards+1, w.roster.placed))
}

// progressEvery is the virtual time between two lines of Options.Progress.
const progressEvery = 5 * time.Second

func (w *world) showProgress() {
	fmt.Fprintf(w.o.Progress, "%6v: %d nodes, %d shards, %d moves, %d records acknowledged; %s\n",
		w.clock.Mono(), len(w.nodes), w.groupCount()-1, w.cover.Moves, w.cover.Acked, cmp.Or(w.changing, "no change under way"))
}

// scaleNext makes a random change after a while, until the faults are healed.
func (w *world) scaleNext() {
	w.after(around(w.faults, scaleEvery), func() {
		if w.healed {
			return
		}
		w.scaleNext()
		n, staying := w.nodes[w.faults.IntN(len(w.nodes))], len(w.staying(nil))
		switch room, choice := w.o.Nodes-len(w.nodes)-len(w.applicants), w.faults.IntN(8); {
		case choice == 0 && staying > memberstate.Replicas:
			w.lose(n)
		case choice <= 2 && w.o.Manual:
			w.moveRandomReplica()
		case room > 0 && w.faults.IntN(w.o.Nodes-2) < room:
			w.addNodes(1 + w.faults.IntN(min(room, 3)))
		default:
			w.retireNode(n, choice == 7)
		}
	})
}

// addNodes lets further machines join. Until the cluster's upgrade is final they are refused.
func (w *world) addNodes(count int) {
	for range count {
		w.add(0).installed = memberstate.HighestLevel
	}
	w.cover.Added += count
	w.change("adding nodes", func() {})
}

// staying returns the machines with data that are not meant to leave, except one.
func (w *world) staying(except *node) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n == except || n.mayLeave })
}

// countRacks returns the number of racks that machines are in. A machine without a rack counts as one.
func countRacks(machines []*node) int {
	racks := map[string]bool{}
	for _, n := range machines {
		if n.rack == "" {
			racks[n.address] = true
		} else {
			racks[n.rack] = true
		}
	}
	return len(racks)
}

// retireNode retires a running node if the others suffice, and may cancel that soon after.
func (w *world) retireNode(n *node, cancel bool) {
	rest := w.staying(n)
	racks := min(countRacks(slices.Concat(w.nodes, w.applicants)), memberstate.Replicas)
	if len(rest) < memberstate.Replicas || countRacks(rest) < racks || n.retiring {
		return
	}
	n.mayLeave, n.retiring = true, true
	w.change(fmt.Sprintf("retiring node %d", n.id), func() {})
	w.requestRetirement(n.id, func() {
		if !cancel {
			return
		}
		w.after(upTo(w.faults, 2*time.Second), func() {
			w.persist(fmt.Sprintf("keeping node %d", n.id), func(ctx context.Context, m *membership.Manager) error {
				if err := m.CancelRetire(ctx, n.id); !errors.Is(err, memberstate.ErrRetired) {
					return err
				}
				return nil
			}, func() {
				n.retiring = false
				if n.lost != "" { // this may have cancelled the retirement that abandon has asked for
					w.requestRetirement(n.id, func() {})
				}
			})
		})
	})
}

func (w *world) requestRetirement(id record.NodeID, then func()) {
	w.persist(fmt.Sprintf("retiring node %d", id), func(ctx context.Context, m *membership.Manager) error { return m.Retire(ctx, id) }, then)
}

// persist repeats an operator's command at random nodes until it succeeds.
func (w *world) persist(what string, do func(context.Context, *membership.Manager) error, then func()) {
	w.command(w.servingNode(), do, func(err error) {
		w.note("%s: %v", what, err)
		if err != nil {
			w.after(time.Second, func() { w.persist(what, do, then) })
		} else {
			then()
		}
	})
}

// lose destroys a node, unless the cluster has not recovered from an earlier loss.
func (w *world) lose(n *node) {
	if w.replaceable(n) {
		w.abandon(n, "it is lost")
	}
}

// abandon switches a node off permanently, and leaves the repair to the cluster. Much later the
// operator adds another machine to its rack, and retires it.
func (w *world) abandon(old *node, why string) {
	w.forget(old, why)
	w.cover.Losses++
	w.change(fmt.Sprintf("doing without node %d", old.id), func() {})
	w.after(upTo(w.faults, 2*w.o.RepairAfter), func() {
		n := w.add(0)
		n.rack, n.installed = old.rack, memberstate.HighestLevel
		// The new machine may itself be retired before it ever serves.
		w.when(func() bool { return n.listened || n.lost != "" }, func() { w.requestRetirement(old.id, func() {}) })
	})
}

// moveRandomReplica asks once for a random move, which the cluster may well refuse.
func (w *world) moveRandomReplica() {
	g := record.ShardID(w.faults.IntN(int(w.groupCount())))
	voters := w.roster.latest.Placement(g).Voters
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return slices.Contains(voters, n.id) })
	if len(others) == 0 {
		return
	}
	from, to := voters[w.faults.IntN(len(voters))], others[w.faults.IntN(len(others))].id
	w.command(w.servingNode(), func(ctx context.Context, m *membership.Manager) error { return m.Move(ctx, g, from, to) }, func(err error) {
		w.note("moving group %d from node %d to node %d: %v", g, from, to, err)
	})
}
