package shard

import (
	"fmt"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file tells the nodes at which a shard is remote who leads it. A change of leadership is
// announced at once, for that shard. The repetitions are one message for all shards that a node
// leads, and a receiver that learns nothing from them does not wake its loops.

const (
	// announceInterval is how often a leader repeats its announcement. A leader that has not
	// been heard for announceTimeout counts as gone.
	announceInterval = 500 * time.Millisecond
	announceTimeout  = 4 * time.Second
)

// startAnnouncing makes this node announce the shards that it leads: at once, and then regularly for as
// long as some node may lack a shard. Meanwhile further calls do nothing, because a large cluster's
// members change many times a second.
func (n *Node) startAnnouncing() {
	if n.announces() && !n.announcing.Swap(true) {
		n.announceAll(n.otherNodes()...)
		n.Clock.AfterFunc(announceInterval, n.repeatAnnouncements)
	}
}

// announces reports whether some node may lack a shard that this node could lead.
func (n *Node) announces() bool {
	l := atomicptr.Load(&n.layout)
	return !n.Gateway && (l.partial || len(n.otherNodes()) > len(l.others))
}

func (n *Node) repeatAnnouncements() {
	n.announcing.Store(false)
	if !n.Closed() {
		n.startAnnouncing()
	}
}

// announceAll tells nodes which shards this node leads. Any goroutine may call it.
func (n *Node) announceAll(nodes ...record.NodeID) {
	set, links, message := atomicptr.Load(&n.shards), atomicptr.Load(&n.links), []byte{msgLeaders}
	for _, id := range set.ids {
		s := set.byID[id]
		if l := atomicptr.Load(&s.leadership); l.leader == n.ID && s.Leads() {
			message = codec.AppendUvarint(codec.AppendUvarint(message, id), l.term)
		}
	}
	if links == nil || len(message) == 1 {
		return
	}
	for _, to := range nodes {
		(*links).Work(to, 0, uint32(record.MetadataShard), message)
	}
}

// receivedLeaders is Received for the body of a msgLeaders.
func (n *Node) receivedLeaders(from record.NodeID, body []byte) error {
	for r := codec.NewReader(body); r.Len() > 0; {
		id, term := record.ShardID(r.Uvarint(math.MaxUint32)), record.Term(r.Uvarint(math.MaxUint64))
		if r.Err() != nil {
			return fmt.Errorf("message from node %d: %w", from, r.Err())
		}
		if s := n.Shard(id); s != nil && s.Remote() {
			s.renewLeader(from, term)
		}
	}
	return nil
}

// renewLeader handles a repeated announcement of a remote shard. Any goroutine may call it.
func (s *Shard) renewLeader(from record.NodeID, term record.Term) {
	if l := atomicptr.Load(&s.leadership); l.leader == from && l.term == term && !s.away.lacksEpochs.Load() {
		s.noteHeard()
		return
	}
	s.Post(func() {
		if s.Remote() {
			s.handleAnnouncement(from, term, true)
		}
	})
}

func (s *Shard) noteHeard() { s.away.heardAt.Store(int64(s.node.Clock.Mono())) }

// announce tells the nodes that may not hear it from Raft whether this node leads the shard. It is
// called on the shard's loop.
func (s *Shard) announce() {
	g, spread := s.Group(), atomicptr.Load(&s.node.layout).spread
	x := &peerMessage{typ: msgLeader, number: uint64(s.Term()), body: codec.AppendBool(nil, s.Leads())}
	for _, to := range s.node.otherNodes() {
		if spread || g == nil || !g.HasMember(to) {
			s.node.send(to, s.id, x)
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
		s.noteHeard()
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
			switch left := time.Duration(s.away.heardAt.Load()) + announceTimeout - s.node.Clock.Mono(); {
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
