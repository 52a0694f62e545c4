package shard

import (
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A shard is remote on a node that has no replica of it (ADR 52). The Shard then has a loop, a
// proposal queue and all its components, but no Raft group, and its state stays empty. The node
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
}

// openRemote makes the shard a remote one, in place of Join.
func (s *Shard) openRemote() {
	s.loop = s.node.Host.Loop(s.id)
	s.remote.Store(true)
}

// opened reports whether functions can be posted to the group's loop.
func (m *Member) opened() bool { return m.group != nil || m.Remote() }

// hostClosed reports whether posted functions no longer run.
func (m *Member) hostClosed() bool {
	if m.Remote() {
		return m.loop.Closed()
	}
	return m.group.Closed()
}

// propose hands a proposal to the Raft group. A remote shard refuses it, as a follower does.
func (m *Member) propose(p replica.Proposal) {
	if !m.Remote() {
		m.group.Propose(p)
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
	if m.Remote() {
		return record.Index(m.seen.Load())
	}
	return m.group.Applied()
}

// NoteSeen raises the value of Seen for a remote shard.
func (m *Member) NoteSeen(i record.Index) {
	for {
		if old := m.seen.Load(); old >= uint64(i) || m.seen.CompareAndSwap(old, uint64(i)) {
			return
		}
	}
}

// gateways returns the other nodes that use the data shards without having replicas. A connected
// node that this node's metadata does not have yet may be one.
func (n *Node) gateways() (ids []record.NodeID) {
	s := n.level.members.Load()
	if s == nil || !s.AllowsGateways() {
		return nil
	}
	ids = slices.DeleteFunc(s.Gateways(), func(id record.NodeID) bool { return id == n.ID })
	n.connected.Range(func(key, _ any) bool {
		if id := key.(record.NodeID); s.Node(id) == nil {
			ids = append(ids, id)
		}
		return true
	})
	slices.Sort(ids)
	return ids
}

// startAnnouncing makes this node announce the shards that it leads: at once, and then regularly
// for as long as there are gateways.
func (n *Node) startAnnouncing() {
	if !n.Gateway && len(n.gateways()) > 0 {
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

// announce tells the gateways whether this node leads the shard. It is called on the shard's loop.
func (s *Shard) announce() {
	for _, to := range s.node.gateways() {
		s.node.send(to, s.id, &peerMessage{typ: msgLeader, number: uint64(s.Term()), body: codec.AppendBool(nil, s.Leads())})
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
	s.LeaderChanged(false, leader, term)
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
			if left := s.away.heardAt + announceTimeout - s.node.Clock.Mono(); left > 0 {
				s.watchLeader(left)
			} else if s.Leader() != 0 {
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
