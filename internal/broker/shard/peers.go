package shard

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Links carries messages between the shards of different nodes.
type Links interface {
	// Work queues a message, whose first byte is at least 16. Messages of one stream
	// arrive in order; after a loss, no later one arrives on the same connection. It
	// returns false if the message was not queued. It never blocks; any goroutine may
	// call it, and body is immutable from then on.
	Work(to record.NodeID, session uint64, stream uint32, body []byte) bool
	// Silent reports whether nothing has arrived from a node for MaxDelay. Messages that arrive
	// after such a gap are dropped, and a new connection is reported instead.
	Silent(node record.NodeID) bool
	// Interrupted reports whether this node was recently frozen or cut off for AbandonDelay.
	Interrupted() bool
}

// Connect sets the transport to other nodes. It must be called before any group gets
// other members that can lead it. incarnation counts this node's starts, from 1.
func (n *Node) Connect(l Links, incarnation uint64) {
	n.incarnation.Store(incarnation)
	atomicptr.Store(&n.links, &l)
}

// PeerHandler is a component that exchanges messages with its counterparts on other nodes.
// Its methods are called on the shard's loop.
type PeerHandler interface {
	// PeerConnected reports a new or lost connection to a node. Earlier messages may be lost. It is also
	// called when Node.Sheds has changed for that node.
	PeerConnected(node record.NodeID, up bool)
	// HandlePeerMessage handles a message from another node.
	HandlePeerMessage(from record.NodeID, body []byte)
	// Pause prepares a planned leader change, and calls done when everything the next leader
	// needs is committed or sent. Resume follows the attempt, in case this node still leads.
	Pause(done func())
	Resume()
}

// SendToPeer sends a message to the PeerHandler of the same shard on another node.
// Messages to one node arrive in order. It reports false, and sends nothing, if there
// is no connection.
func (s *Shard) SendToPeer(to record.NodeID, body []byte) bool {
	l := atomicptr.Load(&s.node.links)
	return l != nil && (*l).Work(to, 0, uint32(s.id), append(codec.AppendUvarint([]byte{msgComponent}, s.id), body...))
}

// Incarnation counts the starts of this node.
func (s *Shard) Incarnation() uint64 { return s.node.incarnation.Load() }

// Linked reports a new connection to a node or, with session 0, its loss. Any goroutine
// may call it.
func (n *Node) Linked(node record.NodeID, session uint64) {
	if session != 0 {
		n.connected.Store(node, n.Clock.Mono())
	} else {
		n.connected.Delete(node)
	}
	for _, m := range n.members() {
		m.proposalQueue.connectionChanged(node, session != 0)
		if session == 0 {
			m.Post(func() { m.awaits.disconnected(node) })
		} else {
			m.Post(func() { m.repeatNext(node) })
		}
	}
	for _, id := range n.Shards() {
		if s := n.Shard(id); s.peerHandler != nil {
			s.Post(func() { s.peerHandler.PeerConnected(node, session != 0) })
		}
	}
	n.startAnnouncing()
	if session != 0 && n.announces() {
		n.announceAll(node)
	}
}

// Stalled reports that a node's connection was silent for AbandonDelay, so the clients of the
// requests that follow may have given up. It must be called before those messages are Received.
// Any goroutine may call it.
func (n *Node) Stalled(node record.NodeID) { n.stalledAt.Store(node, n.Clock.Mono()) }

// Interrupted is Links.Interrupted, and false for a node without peers.
func (n *Node) Interrupted() bool {
	l := atomicptr.Load(&n.links)
	return l != nil && (*l).Interrupted()
}

// Connected reports whether there is a connection to a node.
func (n *Node) Connected(node record.NodeID) bool {
	_, ok := n.connected.Load(node)
	return ok
}

// Hears reports whether there is a connection to a node, and it is not Links.Silent.
func (n *Node) Hears(node record.NodeID) bool {
	l := atomicptr.Load(&n.links)
	return l != nil && n.Connected(node) && !(*l).Silent(node)
}

// Received handles a message that another node sent through its Links. Any goroutine may call
// it.
func (n *Node) Received(from record.NodeID, body []byte) error {
	if len(body) > 0 && body[0] == msgComponent {
		return n.forwardToPeerHandler(from, body)
	}
	if len(body) > 0 && body[0] == msgLeaders {
		return n.receivedLeaders(from, body[1:])
	}
	if isQueryMessage(body) {
		return n.receivedQueryMessage(from, body)
	}
	id, x, err := parsePeerMessage(body)
	if err != nil {
		return fmt.Errorf("message from node %d: %w", from, err)
	}
	switch m := n.member(id); {
	case m == nil: // the sender retries
	case x.typ == msgProposalQueueCommand:
		m.postCommand(from, &x)
	default:
		m.postMessage(from, new(x))
	}
	return nil
}

// postMessage passes any message but a command to the group's loop.
func (m *Member) postMessage(from record.NodeID, x *peerMessage) {
	switch x.typ {
	case msgProposalQueueOpen:
		m.Post(func() { m.handleOpen(from, x) })
	case msgProposalQueueNext:
		m.Post(func() { m.proposalQueue.handleNext(from, x) })
	case msgAwaitApplied, msgApplied:
		m.Post(func() { m.handleAwaitMessage(from, x) })
	default:
		if s := m.node.Shard(m.id); s != nil {
			s.Post(func() { s.handleRemoteMessage(from, x) })
		}
	}
}

// forwardToPeerHandler hands a message to a PeerHandler.
func (n *Node) forwardToPeerHandler(from record.NodeID, body []byte) error {
	r := codec.NewReader(body[1:])
	id := record.ShardID(r.Uvarint(math.MaxUint32))
	if r.Err() != nil {
		return fmt.Errorf("message from node %d: %w", from, r.Err())
	}
	if s := n.Shard(id); s != nil && s.peerHandler != nil {
		s.Post(func() { s.peerHandler.HandlePeerMessage(from, body[len(body)-r.Len():]) })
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

// send hands a message to another node.
func (n *Node) send(to record.NodeID, id record.ShardID, x *peerMessage) bool {
	return n.sendEncoded(to, id, x.appendTo(make([]byte, 0, peerHeaderBytes+len(x.body)), id))
}

func (n *Node) sendEncoded(to record.NodeID, id record.ShardID, message []byte) bool {
	l := atomicptr.Load(&n.links)
	return l != nil && (*l).Work(to, 0, uint32(id), message)
}

// peerHeaderBytes is the usual size of an encoded peerMessage without its body, and
// publishHeaderBytes that of an append command without its targets, conditions and batch.
const (
	peerHeaderBytes    = 24
	publishHeaderBytes = 24
)

// peerMessage is a message between two members of a group: between a proposal queue and the
// leader, or for AwaitMembers.
type peerMessage struct {
	typ byte
	// incarnation is the start count of the proposal queue's node, attachment identifies a
	// request to open the proposal queue, and the field number is a sequence number. In the
	// messages of AwaitMembers, attachment is the request's id and number is the index of the
	// entry. docs/format/remote.md has their use in the messages from msgLeader on.
	incarnation, attachment uint64
	number                  uint64
	// The remaining fields describe a command.
	refusal refusal
	kind    Kind
	body    []byte
}

// The kinds of messages.
const (
	msgProposalQueueOpen    byte = 16 + iota // asks for the next expected sequence number
	msgProposalQueueNext                     // the reply to msgProposalQueueOpen
	msgProposalQueueCommand                  // a command with its sequence number
	msgAwaitApplied                          // requests a reply once an entry is applied
	msgApplied                               // the reply to msgAwaitApplied, once applied

	// msgComponent is for a PeerHandler.
	msgComponent byte = 32

	// Package pubsub uses the kinds 48 and 49.
)

// The kinds of messages between a shard's replicas and the nodes without one.
const (
	msgLeader    byte = 40 + iota // announces whether the sender leads, and its term
	msgResults                    // the results of commands, from a sequence number on
	msgAskEpochs                  // asks for the epoch bases of partitions
	msgEpochs                     // the reply to msgAskEpochs
	msgAskIndex                   // asks for a read barrier
	msgIndex                      // the reply to msgAskIndex: the index that the barrier has reached
	msgLeaders                    // announces all shards that the sender leads; not a peerMessage
)

func (x *peerMessage) appendTo(dst []byte, id record.ShardID) []byte {
	dst = codec.AppendUvarint(append(dst, x.typ), id)
	dst = codec.AppendUvarint(dst, x.incarnation)
	dst = codec.AppendUvarint(dst, x.attachment)
	dst = codec.AppendUvarint(dst, x.number)
	if x.typ == msgProposalQueueCommand {
		dst = append(dst, byte(x.refusal), byte(x.kind))
	}
	return append(dst, x.body...)
}

func parsePeerMessage(b []byte) (id record.ShardID, x peerMessage, err error) {
	r := codec.NewReader(b)
	x.typ = r.Byte()
	id = record.ShardID(r.Uvarint(math.MaxUint32))
	x.incarnation, x.attachment, x.number = r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	switch x.typ {
	case msgProposalQueueOpen, msgProposalQueueNext, msgAwaitApplied, msgApplied:
		err = r.Close()
	case msgProposalQueueCommand:
		x.refusal, x.kind = refusal(r.Byte()), Kind(r.Byte())
		if x.refusal >= numRefusals || x.kind == KindSequenced {
			r.Fail("a command of kind %d, refused as %d", x.kind, x.refusal)
		}
		err = r.Err()
		x.body = b[len(b)-r.Len():]
	case msgLeader, msgResults, msgAskEpochs, msgEpochs, msgAskIndex, msgIndex:
		err = r.Err()
		x.body = b[len(b)-r.Len():]
	default:
		err = fmt.Errorf("%w: a message of kind %d", codec.ErrMalformed, x.typ)
	}
	return id, x, err
}

// commandMessage returns the encoded message that forwards a command to the leader.
func (l *proposalQueue) commandMessage(p *sequencedCommand) []byte {
	x := peerMessage{
		typ:         msgProposalQueueCommand,
		incarnation: p.incarnation,
		attachment:  l.attachment,
		number:      p.seq,
		refusal:     p.refusal,
		kind:        p.kind,
		body:        p.body,
	}
	pub := p.pub
	if pub == nil {
		return x.appendTo(make([]byte, 0, peerHeaderBytes+len(x.body)), l.m.id)
	}
	conds := make([]byte, 0, 64)
	if pub.conds != (Conditions{}) {
		conds = pub.conds.appendTo(conds, pub.info.Bytes)
	}
	x.kind = KindAppend
	size := peerHeaderBytes + publishHeaderBytes + len(pub.targets)*TargetSize + len(conds) + len(pub.batch)
	return append(appendPublish(x.appendTo(make([]byte, 0, size), l.m.id), pub.targets, &pub.info, conds), pub.batch...)
}

// Offline reports whether this node has no connection to the given replica's node.
func (p *Partition) Offline(node record.NodeID) bool {
	n := p.shard.node
	return node != n.ID && atomicptr.Load(&n.links) != nil && !n.Connected(node)
}
