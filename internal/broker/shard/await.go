package shard

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
)

// awaits tracks the requests that ask whether a member has applied an entry. It belongs
// to the group's loop.
type awaits struct {
	// outgoing holds this node's requests, by id. incoming holds other nodes' requests,
	// which wait until their entry is applied here.
	outgoing map[uint64]*outgoingAwait
	lastID   uint64
	incoming []incomingAwait
}

// outgoingAwait is a call of AwaitMembers.
type outgoingAwait struct {
	missing []record.NodeID
	done    func()
}

type incomingAwait struct {
	from  record.NodeID
	index record.Index
	id    uint64
}

// awaitTimeout is how long to wait for a member that does not answer. After that time the
// member knows that it is cut off from the majority, and has stopped routing publishes.
const awaitTimeout = 5500 * time.Millisecond

// AwaitMembers calls done when all other connected members of the group have applied an entry,
// or after awaitTimeout. It does not wait for nodes without clients. It must be called on the group's loop, and done runs there.
func (m *Member) AwaitMembers(i record.Index, done func()) {
	m.awaitNodes(slices.DeleteFunc(slices.Clone(m.Others()), m.node.Sheds), i, done)
}

// awaitNodes is AwaitMembers for the given members.
func (m *Member) awaitNodes(nodes []record.NodeID, i record.Index, done func()) {
	r := &m.awaits
	a := &outgoingAwait{done: done}
	if atomicptr.Load(&m.node.links) != nil {
		r.lastID++
		for _, n := range nodes {
			if m.node.send(n, m.id, &peerMessage{typ: msgAwaitApplied, attachment: r.lastID, number: uint64(i)}) {
				a.missing = append(a.missing, n)
			}
		}
	}
	if len(a.missing) == 0 {
		done()
		return
	}
	if r.outgoing == nil {
		r.outgoing = map[uint64]*outgoingAwait{}
	}
	id := r.lastID
	r.outgoing[id] = a
	m.node.Clock.AfterFunc(awaitTimeout, func() { m.Post(func() { r.finish(id) }) })
}

func (r *awaits) finish(id uint64) {
	if a := r.outgoing[id]; a != nil {
		delete(r.outgoing, id)
		a.done()
	}
}

// handleAwaitMessage handles another member's msgAwaitApplied or msgApplied.
func (m *Member) handleAwaitMessage(from record.NodeID, x *peerMessage) {
	r := &m.awaits
	if x.typ == msgAwaitApplied {
		r.incoming = append(r.incoming, incomingAwait{from, record.Index(x.number), x.attachment})
		m.replyApplied(m.Seen())
		return
	}
	r.acknowledge(x.attachment, from)
}

// disconnected ends the waits for a node whose connection has ended.
func (r *awaits) disconnected(node record.NodeID) {
	for _, id := range SortedKeys(r.outgoing) {
		r.acknowledge(id, node)
	}
}

func (r *awaits) acknowledge(id uint64, from record.NodeID) {
	a := r.outgoing[id]
	if a == nil {
		return
	}
	a.missing = slices.DeleteFunc(a.missing, func(n record.NodeID) bool { return n == from })
	if len(a.missing) == 0 {
		r.finish(id)
	}
}

// replyApplied replies to the members whose awaited entries are now applied.
func (m *Member) replyApplied(applied record.Index) {
	r := &m.awaits
	if len(r.incoming) == 0 {
		return
	}
	r.incoming = slices.DeleteFunc(r.incoming, func(q incomingAwait) bool {
		if q.index > applied {
			return false
		}
		m.node.send(q.from, m.id, &peerMessage{typ: msgApplied, attachment: q.id})
		return true
	})
}
