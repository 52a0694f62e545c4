package sim

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// rollBack copies the disk of a running node and later restarts the node from that copy, like
// an operator who restores a virtual machine. The cluster must refuse the node.
func (w *world) rollBack(n *node, after time.Duration) bool {
	if w.o.Grows || w.newest >= maxReplacements {
		return false
	}
	p, old := n.process, n.disk.killed()
	// Force a new term by moving the leaders: entries of a later term than the node has seen so
	// far cannot be in the copy.
	_, term := n.host.Group(record.MetadataShard).Leader()
	w.transfer(w.nodes[(slices.Index(w.nodes, n)+1)%len(w.nodes)].id)
	w.after(after, func() {
		if w.healed || p.over() || n.mayFail || n.damaged || n.acknowledged <= term || !w.replaceable(n) {
			return
		}
		w.note("node %d is rolled back", n.id)
		w.cover.RolledBack++
		old.capacity, n.cutOpening, n.badOpening = 0, 0, 0
		n.crash(old)
		n.rolledBack = true
		n.restart()
	})
	return true
}

// promises returns the acknowledgements sent under the node's Raft id, from any of its disks.
func (n *node) promises() *replica.Promises {
	id := n.member()
	if n.w.promises[id] == nil {
		n.w.promises[id] = &replica.Promises{}
	}
	return n.w.promises[id]
}

// promised records an outgoing message's acknowledgements, as real peers do.
func (n *node) promised(m *replica.Message) {
	n.promises().Note(m)
	if m.Group == record.MetadataShard && m.Raft.GetType() == raftpb.MsgAppResp && !m.Raft.GetReject() {
		n.acknowledged = record.Term(m.Raft.GetTerm())
	}
}

// admit checks a started node for lost acknowledgements, as real peers do. A crash alone must
// never make its disk look like an old copy.
func (n *node) admit() {
	switch {
	case n.dead || n.promises().Kept(n.host.Recovered()):
	case n.rolledBack:
		n.w.replace(n, "its folder is an old copy")
	case !n.damaged:
		n.w.fail("node %d has started with less than was acknowledged under its Raft id %x", n.id, n.member())
	}
}
