package shard

import (
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A shard is remote on a node that has no usable replica of it (ADR 52, and locality.go). The Shard
// then has a loop, a proposal queue and all its components, but clients never see its state. The node
// learns the leader from announcements (this file), its partitions from the catalog
// (remote_partitions.go), and the results of its commands from the leader (results.go).

const (
	// announceInterval is how often a leader repeats its announcement. A leader that has not
	// been heard for announceTimeout counts as gone.
	announceInterval = 500 * time.Millisecond
	announceTimeout  = 4 * time.Second
)

// remoteState is what a node keeps in place of a replica. The shard's loop owns it.
type remoteState struct {
	// heardAt is the monotonic time of the leader's latest announcement. watching is set while a
	// timer checks it.
	heardAt  time.Duration
	watching bool
	// withoutEpoch holds the partitions whose epoch base the leader has yet to name. asking is set
	// while a request for them is posted.
	withoutEpoch []*Partition
	asking       bool
	// returning is set while the shard only waits for its replica to catch up before it is local.
	// rechecking is set while a timer checks that.
	returning, rechecking bool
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

// startAnnouncing makes this node announce the shards that it leads: at once, and then regularly
// for as long as some node may lack a shard.
func (n *Node) startAnnouncing() {
	if l := n.layout.Load(); !n.Gateway && (l.partial || len(n.otherNodes()) > len(l.others)) {
		n.announceAll()
		if !n.announcing.Swap(true) {
			n.Clock.AfterFunc(announceInterval, n.repeatAnnouncements)
		}
	}
}

func (n *Node) repeatAnnouncements() {
	if n.announcing.Store(false); !n.Closed() {
		n.startAnnouncing()
	}
}

func (n *Node) announceAll() {
	for _, id := range n.Shards() {
		if s := n.Shard(id); s.Leads() {
			s.Post(s.announce)
		}
	}
}

// announce tells the nodes that may not hear it from Raft whether this node leads the shard. It is
// called on the shard's loop.
func (s *Shard) announce() {
	g, spread := s.Group(), s.node.layout.Load().spread
	for _, to := range s.node.otherNodes() {
		if spread || g == nil || !g.HasMember(to) {
			s.node.send(to, s.id, &peerMessage{typ: msgLeader, number: uint64(s.Term()), body: codec.AppendBool(nil, s.Leads())})
		}
	}
}

// handleAnnouncement follows the leader with the highest term.
func (s *Shard) handleAnnouncement(from record.NodeID, term record.Term, leads bool) {
	switch {
	case term < s.Term():
	case leads:
		if from != s.Leader() || term != s.Term() {
			s.followLeader(from, term)
		}
		s.away.heardAt = s.node.Clock.Mono()
		s.watchLeader(announceTimeout)
		s.askEpochs()
	case from == s.Leader():
		s.followLeader(0, s.Term())
	}
}

func (s *Shard) followLeader(leader record.NodeID, term record.Term) {
	s.changeLeader(false, leader, term)
	s.indexRequests.failAll(replica.ErrNotLeader)
}

// watchLeader forgets the leader after the given time, unless it has been heard again.
func (s *Shard) watchLeader(after time.Duration) {
	if s.away.watching {
		return
	}
	s.away.watching = true
	s.node.Clock.AfterFunc(after, func() {
		s.Post(func() {
			s.away.watching = false
			switch left := s.away.heardAt + announceTimeout - s.node.Clock.Mono(); {
			case !s.Remote() || s.Leader() == 0:
			case left > 0:
				s.watchLeader(left)
			case s.replicaHearsLeader():
				s.handleAnnouncement(s.Leader(), s.Term(), true)
			default:
				s.followLeader(0, s.Term())
			}
		})
	})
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
