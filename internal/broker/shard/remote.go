package shard

import (
	"math"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A shard is remote on a node that has no usable replica of it (ADR 52, and locality.go). The Shard
// then has a loop, a proposal queue and all its components, but clients never see its state. The node
// learns the leader from announcements (announce.go), its partitions from the catalog
// (remote_partitions.go), and the results of its commands from the leader (results.go).

// remoteState is what a node keeps in place of a replica. The shard's loop owns all but the atomics.
type remoteState struct {
	// heardAt is the monotonic time of the leader's latest announcement. watching is set while a
	// timer checks it.
	heardAt  atomic.Int64
	watching bool
	// withoutEpoch holds the partitions whose epoch base the leader has yet to name. asking is set
	// while a request for them is posted, and lacksEpochs if there were any at the last request.
	withoutEpoch []*Partition
	asking       bool
	lacksEpochs  atomic.Bool
	// returning is set while the shard only waits for its replica to catch up before it is local.
	// rechecking is set while a timer checks that.
	returning, rechecking bool
	// starved is the last value seen of replica.Group.Starved.
	starved bool
}

// propose hands a proposal to the Raft group. A remote shard refuses it, as a follower does.
func (m *Member) propose(p replica.Proposal) {
	if g := m.localGroup(); g != nil {
		g.Propose(p)
		return
	}
	m.refuse(p.Done)
}

// proposeQuietly is propose without waking the loop of a local shard.
func (m *Member) proposeQuietly(p replica.Proposal) {
	if g := m.localGroup(); g != nil {
		g.ProposeQuietly(p)
		return
	}
	m.refuse(p.Done)
}

// refuse answers a request that needs the leader's replica, on the loop of a remote shard.
func (m *Member) refuse(done func(error)) {
	if !m.loop.Post(func() { done(replica.NotLeaderError{Leader: m.Leader()}) }) {
		done(replica.ErrStopped)
	}
}

// Seen returns the highest index of the shard's log that this node has applied or, if the shard is
// remote, has heard of in a result or a reply.
func (m *Member) Seen() record.Index {
	if g := m.localGroup(); g != nil {
		return g.Applied()
	}
	return record.Index(m.seen.Load())
}

// NoteSeen raises the value of Seen for a remote shard.
func (m *Member) NoteSeen(i record.Index) {
	for {
		if old := m.seen.Load(); old >= uint64(i) || m.seen.CompareAndSwap(old, uint64(i)) {
			return
		}
	}
}

// handleRemoteMessage handles a message between a replica and a node without one.
func (s *Shard) handleRemoteMessage(from record.NodeID, x *peerMessage) {
	r := codec.NewReader(x.body)
	switch remote := s.Remote(); {
	case x.typ == msgAskEpochs && !remote:
		s.sendEpochs(from, &r)
	case x.typ == msgAskIndex && !remote:
		s.sendIndex(from, x)
	case !remote: // the sender does not know yet that this node has a replica
	case x.typ == msgLeader:
		s.handleAnnouncement(from, record.Term(x.number), r.Bool())
	case x.typ == msgEpochs:
		s.handleEpochs(&r)
	case x.incarnation != s.Incarnation(): // a reply to an earlier process
	case x.typ == msgResults:
		s.handleResults(x.number, &r)
	case x.typ == msgIndex:
		s.NoteSeen(record.Index(x.number))
		s.indexRequests.finish(x.attachment, nil)
	}
	if r.Err() != nil {
		s.node.Log.Error("malformed message from another node", "node", uint64(from), "reason", r.Err())
	}
}

// AppendList encodes a list for another node: its length, then each element.
func AppendList[T any](dst []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for _, x := range list {
		dst = appendOne(dst, x)
	}
	return dst
}

// ReadList decodes what AppendList wrote. An empty list is nil.
func ReadList[T any](r *codec.Reader, readOne func(*codec.Reader) T) (list []T) {
	for range r.Count(math.MaxInt32, 1) {
		list = append(list, readOne(r))
	}
	return list
}

// ReadInt64 decodes a varint of any value.
func ReadInt64(r *codec.Reader) int64 { return r.Varint(math.MinInt64, math.MaxInt64) }
