package pubsub

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// inbox passes the messages of other nodes to the hub's goroutine, so that delivering to many
// subscribers does not hold up the transport's connection, which also carries proposals. A batch is
// acknowledged only once it is handled, so the senders' windows bound the inbox.
type inbox struct {
	wake    chan struct{}
	running sync.WaitGroup

	mu              sync.Mutex
	queue           []received
	memory          budget.Reservation
	connections     map[record.NodeID]uint64 // counts the calls of Linked for each node
	started, closed bool
}

// received is a peer message, and the connection on which it arrived.
type received struct {
	from       record.NodeID
	connection uint64
	body       []byte
}

func (in *inbox) init(memory budget.Reservation) {
	in.wake, in.memory, in.connections = make(chan struct{}, 1), memory, map[record.NodeID]uint64{}
}

// reconnected returns the number that a node's messages carry from now on.
func (in *inbox) reconnected(node record.NodeID) uint64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.connections[node]++
	return in.connections[node]
}

// take releases the memory of the messages that were handled, and returns the waiting ones.
func (in *inbox) take(handled []received) []received {
	in.mu.Lock()
	defer in.mu.Unlock()
	size := in.memory.Size()
	for _, x := range handled {
		size -= len(x.body)
	}
	in.memory.Resize(size)
	clear(handled)
	waiting := in.queue
	in.queue = handled[:0]
	return waiting
}

func (in *inbox) close() {
	in.mu.Lock()
	if !in.closed {
		in.closed = true
		close(in.wake)
	}
	in.mu.Unlock()
	in.running.Wait()
}

// Received queues a message from another node, and takes ownership of body. It never blocks. An
// error means that the message is malformed.
func (h *Hub) Received(from record.NodeID, body []byte) error {
	if len(body) < headerSize {
		return fmt.Errorf("message from node %d: %w: a header of %d bytes", from, codec.ErrMalformed, len(body))
	}
	in := &h.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return nil
	}
	if !in.started {
		in.started = true
		in.running.Go(h.receive)
	}
	in.queue = append(in.queue, received{from, in.connections[from], body})
	in.memory.Resize(in.memory.Size() + len(body))
	select {
	case in.wake <- struct{}{}:
	default:
	}
	return nil
}

// receive is the hub's goroutine.
func (h *Hub) receive() {
	var messages []received
	for range h.inbox.wake {
		for messages = h.inbox.take(messages); len(messages) > 0; messages = h.inbox.take(messages) {
			for _, x := range messages {
				h.handle(x)
			}
		}
	}
}

// handle handles a peer message. If a batch is from an earlier connection, its counts are out of
// date, and its sender no longer waits for an acknowledgement.
func (h *Hub) handle(x received) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.peer(x.from)
	if p != nil && p.connection != x.connection {
		p = nil
	}
	h.active = true
	if x.body[0] == msgBatch {
		if err := h.applyBatch(x.from, p, sequenceOf(x.body), x.body[headerSize:]); err != nil {
			h.o.Logger.Warn("cannot decode a message from another node", "node", uint64(x.from), "error", err)
			return
		}
	}
	if p == nil {
		return
	}
	if x.body[0] == msgAck {
		h.handleAck(p, sequenceOf(x.body))
		h.flush(p)
		return
	}
	h.flush(p) // first, so that a peer whose Sync returns also has the table that it asked for
	ack := newPeerMessage(msgAck, 0)
	setSequence(ack, sequenceOf(x.body))
	h.links.Work(p.id, 0, stream, ack) // if it is refused, the peer probes
}

// applyBatch carries out the operations of a batch. p is nil unless the batch arrived on its
// sender's present connection.
func (h *Hub) applyBatch(from record.NodeID, p *peer, sequence uint64, batch []byte) error {
	var m Message
	for r := codec.NewReader(batch); r.Len() > 0; {
		x := readOperation(&r)
		if err := r.Err(); err != nil {
			return err
		}
		switch {
		case x.op == opMessage:
			m = Message{x.key.tenant, x.key.kind, x.key.name, x.payload}
			h.match(x.key, func(e *entry) { h.deliver(e, &m) })
		case x.op == opLost:
			h.dropReceivers(x.key, x.why, from)
		case x.op == opLostAny:
			h.dropSubscribedBy(h.o.Clock.Mono(), x.why, from)
		case x.op == opHello:
			h.handleHello(from, x.incarnation, x.previous, x.age)
		case x.op == opStopped:
			h.incarnationOf(x.node).noteStop(x.incarnation, h.o.Clock.Mono()-x.age)
		case x.op == opLeave:
			last := h.incarnationOf(from)
			last.noteStop(last.number, h.o.Clock.Mono())
			last.running = false
			if p != nil {
				p.left = true
			}
		case p == nil:
		case x.op == opAskTable:
			p.sendTable = true
		case x.op == opTable:
			h.forgetTable(p)
			p.known = true
			last := h.incarnationOf(from)
			last.reported = Position{last.number, sequence}
			last.endAbsence()
		case x.op == opCount:
			h.setRemote(h.entry(x.key), p, x.count)
		}
	}
	return nil
}

// dropReceivers drops the subscribers that would have received a message of a channel.
func (h *Hub) dropReceivers(k key, why Reason, node record.NodeID) {
	version := h.o.AccessVersion()
	h.match(k, func(e *entry) {
		for _, x := range e.local {
			if x.mayReceive(k.name, version) {
				x.subscriber.drop(why, node)
			}
		}
	})
}

// dropSubscribedBy drops the subscribers that have had subscriptions since a monotonic time, or longer.
func (h *Hub) dropSubscribedBy(t time.Duration, why Reason, node record.NodeID) {
	for _, e := range h.entries {
		for _, x := range e.local {
			if x.subscriber.since <= t {
				x.subscriber.drop(why, node)
			}
		}
	}
}

// setRemote sets the number of an entry's subscribers at a peer.
func (h *Hub) setRemote(e *entry, p *peer, count int) {
	e.remote = slices.DeleteFunc(e.remote, func(r remoteCount) bool { return r.peer == p })
	if count > 0 {
		e.remote = append(e.remote, remoteCount{p, count})
	}
	h.prune(e)
}

// forgetTable removes all subscribers of a peer.
func (h *Hub) forgetTable(p *peer) {
	p.known = false
	for _, e := range h.entries {
		h.setRemote(e, p, 0)
	}
}
