package replica

import (
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// MemberID is the Raft id of a node's replica of one group: the node in the low 32
// bits, and above them the revision of the plan that added the replica (0 for initial
// members). A node that is added again with empty state thus gets a new id; otherwise
// Raft would count on entries and votes that it no longer has.
type MemberID uint64

// MemberOf returns the id of a node's replica.
func MemberOf(node record.NodeID, revision uint32) MemberID {
	if fault.On(fault.ReuseRaftID) {
		return MemberID(node)
	}
	return MemberID(node) | MemberID(revision)<<32
}

// Node returns the node, from 1 to 2³¹-1.
func (m MemberID) Node() record.NodeID { return record.NodeID(uint32(m)) }

// Revision returns the revision of the plan that added the replica.
func (m MemberID) Revision() uint32 { return uint32(m >> 32) }

// nodes returns the nodes of members.
func nodes(ids []uint64) (out []record.NodeID) {
	for _, id := range ids {
		out = append(out, MemberID(id).Node())
	}
	return out
}
