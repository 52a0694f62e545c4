package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Links carries messages between the shards of different nodes.
type Links interface {
	// Work queues a message, whose first byte is at least 16. Messages of one stream
	// arrive in order; after a loss, no later one arrives on the same connection. It
	// returns false if the message was not queued. It never blocks; any goroutine may
	// call it, and body is immutable from then on.
	Work(to record.NodeID, session uint64, stream uint32, body []byte) bool
}

// Connect sets the transport to other nodes. It must be called before any group gets
// other members that can lead it. life counts this node's starts, from 1.
func (n *Node) Connect(l Links, life uint64) {
	n.life.Store(life)
	n.links.Store(&l)
}

// Talker is a component that exchanges messages with its counterparts on other nodes.
// Its methods are called on the shard's loop.
type Talker interface {
	// Linked reports a new or lost connection to a node. Earlier messages may be lost.
	Linked(node record.NodeID, up bool)
	// Told handles a message from another node.
	Told(from record.NodeID, body []byte)
	// Pause prepares a planned leader change, and calls done when everything the next leader
	// needs is committed or sent. Resume follows the attempt, in case this node still leads.
	Pause(done func())
	Resume()
}

// Say hands a message to the Talker of the same shard on another node. Those to one node
// arrive in order. It reports false if there is no connection, and has done nothing.
func (s *Shard) Say(to record.NodeID, body []byte) bool {
	l := s.node.links.Load()
	return l != nil && (*l).Work(to, 0, uint32(s.id), append(codec.AppendUvarint([]byte{talk}, s.id), body...))
}

// Life counts the starts of this node.
func (s *Shard) Life() uint64 { return s.node.life.Load() }

// Linked says that there is a new connection to a node or, with session 0, none any
// more. Any goroutine may call it.
func (n *Node) Linked(node record.NodeID, session uint64) {
	n.linked.Store(node, session != 0)
	for _, m := range n.members() {
		m.lane.linked(node, session != 0)
		if session == 0 && m.group != nil {
			m.Post(func() { m.reach.excuse(node) })
		}
	}
	for _, id := range n.Shards() {
		if s := n.Shard(id); s.talker != nil && s.group != nil {
			s.Post(func() { s.talker.Linked(node, session != 0) })
		}
	}
}

// Reaches reports whether there is a connection to a node.
func (n *Node) Reaches(node record.NodeID) bool {
	up, ok := n.linked.Load(node)
	return ok && up.(bool)
}

// Received handles a message that another node sent through its Links. Any goroutine may call
// it.
func (n *Node) Received(from record.NodeID, body []byte) error {
	if len(body) > 0 && body[0] == talk {
		return n.told(from, body)
	}
	id, x, err := parseLaneMessage(body)
	if err != nil {
		return fmt.Errorf("node %d says: %w", from, err)
	}
	m := n.member(id)
	switch {
	case m == nil || m.group == nil: // the sender retries
	case x.what == laneNext:
		m.lane.answered(from, x)
	case x.what == reachAsk || x.what == reachTold:
		m.group.Post(func() { m.reached(from, x) })
	default:
		m.group.Post(func() { m.visited(from, x) })
	}
	return nil
}

// told hands a message to a Talker.
func (n *Node) told(from record.NodeID, body []byte) error {
	r := codec.NewReader(body[1:])
	id := record.ShardID(r.Uvarint(math.MaxUint32))
	if r.Err() != nil {
		return fmt.Errorf("node %d says: %w", from, r.Err())
	}
	if s := n.Shard(id); s != nil && s.group != nil && s.talker != nil {
		s.Post(func() { s.talker.Told(from, body[len(body)-r.Len():]) })
	}
	return nil
}

// member returns this node's part in a group, nil if it has none.
func (n *Node) member(id record.ShardID) *Member {
	if id == record.MetadataShard {
		return n.metadata
	}
	if s := n.Shard(id); s != nil {
		return &s.Member
	}
	return nil
}

// members returns this node's Member of every group, in order.
func (n *Node) members() (all []*Member) {
	if n.metadata != nil {
		all = append(all, n.metadata)
	}
	for _, id := range n.Shards() {
		all = append(all, n.member(id))
	}
	return all
}

// say hands a message to another node.
func (n *Node) say(to record.NodeID, id record.ShardID, x *laneMessage) bool {
	l := n.links.Load()
	return l != nil && (*l).Work(to, 0, uint32(id), x.appendTo(nil, id))
}

// laneMessage is a message between a lane and a group's leader, or one for AwaitMembers.
type laneMessage struct {
	what byte
	// life is the start count of the lane's node; attachment numbers its requests.
	life, attachment uint64
	number           uint64
	// Of a command.
	refusal refusal
	kind    Kind
	body    []byte
}

// The kinds of messages.
const (
	laneOpen    byte = 16 + iota // which number is next?
	laneNext                     // the reply to laneOpen
	laneCommand                  // the command of this number
	reachAsk                     // have you applied this entry?
	reachTold                    // the reply to reachAsk, once applied

	// talk is for a Talker.
	talk byte = 32
)

func (x *laneMessage) appendTo(dst []byte, id record.ShardID) []byte {
	dst = codec.AppendUvarint(append(dst, x.what), id)
	dst = codec.AppendUvarint(dst, x.life)
	dst = codec.AppendUvarint(dst, x.attachment)
	dst = codec.AppendUvarint(dst, x.number)
	if x.what != laneCommand {
		return dst
	}
	return append(append(dst, byte(x.refusal), byte(x.kind)), x.body...)
}

func parseLaneMessage(b []byte) (id record.ShardID, x *laneMessage, err error) {
	r := codec.NewReader(b)
	x = &laneMessage{what: r.Byte()}
	id = record.ShardID(r.Uvarint(math.MaxUint32))
	x.life, x.attachment, x.number = r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	switch x.what {
	case laneOpen, laneNext, reachAsk, reachTold:
		err = r.Close()
	case laneCommand:
		x.refusal, x.kind = refusal(r.Byte()), Kind(r.Byte())
		if x.refusal >= refusals || x.kind == KindLane {
			r.Fail("a command of kind %d, refused as %d", x.kind, x.refusal)
		}
		err = r.Err()
		x.body = b[len(b)-r.Len():]
	default:
		err = fmt.Errorf("%w: a message of kind %d", codec.ErrMalformed, x.what)
	}
	return id, x, err
}

// item returns the message with a command of this node's lane.
func (l *lane) item(p *carried) *laneMessage {
	x := &laneMessage{what: laneCommand, life: p.life, attachment: l.attachment, number: p.number, refusal: p.refusal, kind: p.kind, body: p.body}
	if pub := p.pub; pub != nil {
		var terms []byte
		if pub.terms != (Terms{}) {
			terms = pub.terms.appendTo(nil, pub.facts.Bytes)
		}
		x.kind = KindAppend
		x.body = append(appendPublish(make([]byte, 0, len(pub.batch)+64), pub.targets, &pub.facts, terms), pub.batch...)
	}
	return x
}

// Offline reports whether this node has no connection to another that keeps the partition.
func (p *Partition) Offline(node record.NodeID) bool {
	n := p.shard.node
	return node != n.ID && n.links.Load() != nil && !n.Reaches(node)
}
