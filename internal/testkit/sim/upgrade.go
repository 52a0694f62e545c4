package sim

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/replica"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// A program of level 1 is today's program with membership.Environment.Level set to 1. It could
// apply the commands of level 2, so this file checks that none is logged while such a node may run.

// upgradeAfter is how long all nodes run the new program before they finish the upgrade.
const upgradeAfter = 5 * time.Second

// upgradeNext restarts one more node with the new program after a while, until all have it. Half of
// the time the operator also asks to finish the upgrade, which is mostly too early.
func (w *world) upgradeNext() {
	w.after(around(w.faults, w.o.Safety/8), func() {
		old := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.level == memberstate.HighestLevel })
		if w.healed {
			return
		}
		if len(old) > 0 {
			w.upgrade(old[w.faults.IntN(len(old))])
		}
		if w.faults.IntN(2) == 0 {
			w.after(upTo(w.faults, upgradeAfter), func() { w.finishUpgrade(w.randomNode()) })
		}
		w.upgradeNext()
	})
}

// upgrade installs the new program on a node, and restarts the node if it runs.
func (w *world) upgrade(n *node) {
	w.note("node %d is upgraded", n.id)
	if n.installed = memberstate.HighestLevel; !n.down {
		w.drain(n, upTo(w.faults, 3*time.Second))
	}
}

// upgradeRest installs the new program everywhere, and stops the nodes that run the old one.
func (w *world) upgradeRest() {
	for _, n := range slices.Concat(w.nodes, w.applicants) {
		if n.installed = memberstate.HighestLevel; !n.down && n.level < n.installed {
			n.stop()
			n.restart()
		}
	}
}

func (w *world) finishUpgrade(n *node) {
	w.command(n, func(ctx context.Context, m *membership.Manager) error { return m.FinishUpgrade(ctx) }, func(err error) {
		w.note("finishing the upgrade at node %d: %v", n.id, err)
	})
}

// checkLevel checks that every member is prepared if the level has risen since the state old.
func (r *roster) checkLevel(old *memberstate.Snapshot) {
	w, level := r.w, r.latest.FeatureLevel()
	if level <= old.FeatureLevel() {
		return
	}
	w.note("the cluster is at level %d", level)
	w.cover.Upgrades++
	for _, m := range r.latest.Nodes() {
		n := w.machine(m.ID)
		if n == nil {
			continue // it is still joining, and is told the level with its admission
		}
		if n.noteDisk(); n.level < level || n.format < level {
			w.fail("level %d is logged while node %d supports level %d and has data format %d", level, n.id, n.level, n.format)
		}
	}
}

// checkOldLevel fails the run if a node sends anything of level 2 before that level is logged.
func (p *process) checkOldLevel(m *replica.Message) {
	w := p.n.w
	if w.roster.latest.FeatureLevel() > 1 || p.broker.FeatureLevel() > 1 {
		return
	}
	if len(m.History) > 0 {
		w.fail("node %d sends a history at level 1", p.n.id)
	}
	const entryHeader = 10 // see docs/format/replica.md
	for _, e := range m.Raft.GetEntries() {
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > entryHeader {
			p.checkOldCommands(e.GetData()[entryHeader:])
		}
	}
}

// oldKinds has the kinds of commands that level 1 knows. The values are the first bytes of the
// commands that level 2 has added to a kind.
var oldKinds = map[shard.Kind][]byte{
	shard.KindAppend: nil, shard.KindTopic: {6, 23}, shard.KindGroup: nil, shard.KindCatalog: {21, 22, 23, 24}, shard.KindTxn: nil, shard.KindMark: nil,
	shard.KindLease: nil, shard.KindMove: nil, shard.KindSchedule: nil, shard.KindSequenced: nil, shard.KindRedisStream: nil,
	shard.KindItem: {2, 3, 4, 5}, shard.KindShare: nil, shard.KindBundle: nil, shard.KindRoute: nil, shard.KindAccess: {19, 20},
	shard.KindParameter: nil, shard.KindMember: {9, 10, 11, 12, 13, 14, 15, 16}, shard.KindSetting: nil,
}

func (p *process) checkOldCommands(data []byte) {
	body, err := shard.OpenBody(data)
	for err == nil && body.More() {
		var kind shard.Kind
		var payload []byte
		if kind, payload, err = body.Next(); err != nil {
			break
		}
		added, known := oldKinds[kind]
		switch {
		case !known || len(payload) > 0 && slices.Contains(added, payload[0]):
			p.n.w.fail("node %d logs a command of kind %d, %x, at level 1", p.n.id, kind, payload[:min(len(payload), 4)])
		case kind == shard.KindBundle:
			p.checkOldCommands(payload)
		}
	}
	if err != nil {
		p.n.w.fail("node %d sends an entry that cannot be read: %v", p.n.id, err)
	}
}
