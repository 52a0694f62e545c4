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
	if w.o.Grows {
		return false
	}
	p, old := n.process, n.disk.killed()
	// Force a new term by moving the leaders: entries of a later term than the node has seen so
	// far cannot be in the copy.
	_, term := n.host.Group(record.MetadataShard).Leader()
	w.transfer(w.nodes[(slices.Index(w.nodes, n)+1)%len(w.nodes)].id)
	w.after(after, func() {
		if w.healed || p.over() || n.mayFail || n.hurt() || n.acknowledged <= term || !w.replaceable(n) {
			return
		}
		w.note("node %d is rolled back", n.id)
		w.cover.RolledBack++
		old.capacity, n.cutOpening, n.badOpening = 0, 0, 0
		n.crash(old)
		n.rolledBack, n.listened = true, false
		n.restart()
	})
	return true
}

// promised records an outgoing message's acknowledgements. Unlike real peers, which know only what
// they have received since their own start, the simulated ones know all of them.
func (n *node) promised(m *replica.Message) {
	id := n.id
	if n.w.promises[id] == nil {
		n.w.promises[id] = &replica.Promises{}
	}
	n.w.promises[id].Note(m)
	if m.Group == record.MetadataShard && m.Raft.GetType() == raftpb.MsgAppResp && !m.Raft.GetReject() {
		n.acknowledged = record.Term(m.Raft.GetTerm())
	}
}

// keeps reports whether the given positions cover all that was acknowledged by the node, from any
// of its disks.
func (n *node) keeps(recovered map[record.ShardID]replica.Position) bool {
	made := n.w.promises[n.id]
	return made == nil || made.Kept(recovered)
}
