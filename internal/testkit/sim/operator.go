package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// The operator starts and destroys machines and gives commands. All else is the work of package
// membership.

// joining holds the settings of a node that starts with an empty disk: an invitation or seeds.
type joining struct {
	token    *transport.Token
	seeds    []string
	replaces record.NodeID
	// refused is called when the node's process has given up.
	refused func(error)
}

// newMachine returns a machine with an empty disk and an address of its own. It is switched off.
func (w *world) newMachine() *node {
	i := len(w.machines) + 1
	n := &node{
		w:         w,
		disk:      newDisk(),
		down:      true,
		installed: w.o.Level,
		address:   fmt.Sprintf("10.0.%d.%d:%s", i/256, i%256, membership.DefaultPort),
	}
	if w.o.Racks > 0 {
		n.rack = string(rune('a' + i%w.o.Racks))
	}
	w.machines = append(w.machines, n)
	return n
}

// newApplicant returns a machine that is to join. A third of them lose their power while they do.
func (w *world) newApplicant(how *joining) *node {
	n := w.newMachine()
	n.joins, w.applicants = how, append(w.applicants, n)
	if !w.o.Mute && !w.healed && w.faults.IntN(3) == 0 {
		n.cutOpening = 1 + w.faults.IntN(joinOperations)
	}
	return n
}

// joinOperations is about the number of disk operations from a node's first start to its first vote.
const joinOperations = 80

// enlist makes an applicant that has got its id one of the cluster's nodes.
func (w *world) enlist(n *node) {
	if i := slices.Index(w.applicants, n); i >= 0 {
		w.applicants = slices.Delete(w.applicants, i, i+1)
		if n.gateway {
			w.gateways = append(w.gateways, n)
			return
		}
		w.nodes = append(w.nodes, n)
		slices.SortFunc(w.nodes, func(a, b *node) int { return int(a.id) - int(b.id) })
	}
}

// form starts the first nodes, and runs the world until they are a cluster. They are invited by the
// first one or, in even seeds, find each other as seeds.
func (w *world) form() error {
	if w.o.Nodes == 1 || w.o.Seed%2 == 1 {
		first := w.newMachine()
		first.listened, w.nodes = true, []*node{first}
		if err := first.start(); err != nil || w.o.Nodes == 1 {
			return err
		}
	}
	how := joining{refused: func(err error) { w.fail("a first node cannot join: %v", err) }}
	for range cmp.Or(w.o.Start, w.o.Nodes) - len(w.nodes) {
		if n := w.newApplicant(new(how)); len(how.seeds) < memberstate.Replicas {
			how.seeds = append(how.seeds, n.address)
		}
	}
	for _, n := range slices.Clone(w.applicants) {
		if len(w.nodes) > 0 {
			n.joins.seeds = nil
			w.invite(n)
		} else {
			n.joins.seeds = how.seeds
			n.restart()
		}
	}
	w.change("forming", func() {})
	if w.await(w.changeUnfinished) {
		w.addGateways()
	}
	return w.failure
}

// add lets a new machine join, and tries again after every refusal. replaces may be 0.
func (w *world) add(replaces record.NodeID) *node {
	n := w.newApplicant(&joining{replaces: replaces})
	n.joins.refused = func(error) { w.after(time.Second, func() { w.invite(n) }) }
	w.invite(n)
	return n
}

// invite asks random nodes for an invitation until it has one, and starts an applicant with it.
func (w *world) invite(n *node) {
	var token *transport.Token
	w.command(w.randomNode(), func(ctx context.Context, m *membership.Manager) (err error) {
		token, err = m.Invite(ctx, membership.Addresses{})
		return err
	}, func(err error) {
		w.note("an invitation for %s: %v", n.address, err)
		if err != nil {
			w.after(500*time.Millisecond, func() { w.invite(n) })
			return
		}
		n.joins.token = token
		n.restart()
	})
}

// command runs an operator's command at a node, and passes its result to then.
func (w *world) command(n *node, do func(context.Context, *membership.Manager) error, then func(error)) {
	w.ask(n, 12*time.Second, func(_ *broker.Broker, reply func(func())) {
		p := n.process
		p.spawn(func() {
			err := do(context.Background(), p.members)
			reply(func() { then(err) })
		})
	}, func() { then(broker.ErrUnknownFate) })
}

// when calls then as soon as a condition holds.
func (w *world) when(holds func() bool, then func()) {
	w.after(100*time.Millisecond, func() {
		if holds() {
			then()
		} else {
			w.when(holds, then)
		}
	})
}

// change notes that the operator has begun to change the members, and calls then once every shard
// is in its place.
func (w *world) change(what string, then func()) {
	w.changing = what
	w.changes++
	w.when(func() bool { return w.roster.misplaced() == "" }, func() {
		w.note("%s is done", what)
		w.changes--
		if w.changes == 0 {
			w.changing = ""
		}
		then()
	})
}

// changeUnfinished says what the operator's change still waits for, "" if there is none.
func (w *world) changeUnfinished() string {
	if w.changing == "" {
		return ""
	}
	return w.changing + " does not end: " + w.roster.misplaced()
}

// forget switches a node off permanently.
func (w *world) forget(n *node, why string) {
	n.powerOff()
	n.lost = why
	w.nodes = slices.DeleteFunc(w.nodes, func(o *node) bool { return o == n })
	w.gateways = slices.DeleteFunc(w.gateways, func(o *node) bool { return o == n })
	w.note("node %d is gone: %s", n.id, why)
}

// replace destroys a node and returns the machine that joins in its place. It returns nil, and does
// nothing, while the members change or another node is lost or about to be. In a cluster that
// scales, a node that cannot start again is always replaced or abandoned.
func (w *world) replace(old *node, why string) *node {
	if !w.replaceable(old) && (!w.o.scales() || old.lost == "") {
		return nil
	}
	if old.mayLeave { // the cluster may retire it before a replacement has joined
		w.abandon(old, why)
		return nil
	}
	sound := !old.hurt() && !old.diverged
	w.forget(old, why)
	n := w.add(old.id)
	n.installed, n.rack = old.installed, old.rack
	w.change(fmt.Sprintf("replacing node %d", old.id), func() {
		w.cover.Replacements++
		if sound {
			w.startRetired(old)
		}
	})
	return n
}

func (w *world) replaceable(old *node) bool {
	return w.changing == "" && len(w.nodes) > 1 && !slices.ContainsFunc(w.nodes, func(o *node) bool { return o != old && o.hurt() })
}

// hurt reports whether the node's data is lost, or may turn out to be.
func (n *node) hurt() bool { return n.lost != "" || n.damaged || n.rolledBack }

// startRetired starts a node that has been replaced once more. The cluster must turn it away.
func (w *world) startRetired(old *node) {
	n := &node{
		w:         w,
		id:        old.id,
		disk:      old.disk,
		down:      true,
		installed: old.installed,
		address:   old.address,
		retired:   true,
		held:      old.held,
		gateway:   old.gateway,
		rack:      old.rack,
	}
	w.machines = append(w.machines, n)
	n.disk.capacity = 0
	n.restart()
}

// turnedAway handles a node that the cluster has refused, which must have a reason.
func (w *world) turnedAway(n *node, why error) {
	switch {
	case n.retired && errors.Is(why, transport.ErrRetired):
		w.cover.TurnedAway++
		w.forget(n, why.Error())
	case n.mayLeave && is(why, transport.ErrRetired, memberstate.ErrRetired):
		w.cover.Retirements++
		w.forget(n, why.Error())
	case n.rolledBack, n.damaged, n.stoppedAsDiverged():
		n.lost = why.Error()
		n.powerOff()
		w.replace(n, n.lost)
	default:
		w.fail("the sound folder of node %d is refused: %v", n.id, why)
	}
}
