package pubsub

import (
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file sends to other nodes. A few batches may be unacknowledged; while that many are, messages
// gather in the next batch. A single message thus leaves at once, and a burst in large batches,
// without a goroutine or a delay.

// Links carries messages to other nodes; see shard.Links.
type Links interface {
	Work(to record.NodeID, session uint64, stream uint32, body []byte) bool
}

// peer is a connected node. Hub.mu guards it.
type peer struct {
	id record.NodeID
	// connection tells the peer's messages on the present connection from earlier ones.
	connection uint64
	// known is set once the peer's table has arrived on the present connection.
	known bool
	// wanted marks the peer during Publish.
	wanted bool
	// leaveSent and left are set once this node and the peer have sent opLeave on the present connection.
	leaveSent, left bool

	// What the next control batch must say. p.changed is unused while p.sendTable is set.
	askTable, sendTable bool
	changed             map[key]struct{}
	lost                losses
	// confirmed is the Hub.version up to which the peer knows this node's subscriptions.
	confirmed uint64

	// Messages are numbered by Stats.Published. queued is the latest one for the peer. The peer has acknowledged all
	// of its messages up to received, or the reports of their loss.
	queued, received int64

	backlog  []batch // of messages, not sent yet
	inFlight []batch
	// Invariant: memory.Size() = backlogBytes + inFlightBytes.
	backlogBytes, inFlightBytes int
	memory                      budget.Reservation
	// progressed is set if the peer has acknowledged a batch since the last probe.
	progressed bool
}

// batch is a peer message with operations, until it is acknowledged.
type batch struct {
	sequence uint64 // 0 until it is sent
	body     []byte
	version  uint64 // the Hub.version that a control batch brings the peer to, otherwise 0
	covers   int64  // the peer.received that the batch brings the peer to, or 0
}

// Connect sets the transport. It must be called before Linked. incarnation is positive, and rises by 1 with
// each start.
func (h *Hub) Connect(l Links, incarnation uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.links, h.incarnation, h.previous = l, incarnation, incarnation-1
}

// MarkFirstStart declares that this node has never run before, whatever its incarnation. It must be called between
// Connect and Linked.
func (h *Hub) MarkFirstStart() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.previous = 0
}

// Linked reports a new connection to a node, or its loss. Either way, earlier messages in both
// directions may be lost, so the nodes exchange their tables and their losses.
func (h *Hub) Linked(node record.NodeID, up bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	connection, p := h.inbox.reconnected(node), h.peer(node)
	if p != nil {
		for _, b := range p.inFlight {
			p.lost.addBatch(b.body)
		}
	}
	if !up || h.closed {
		if p != nil {
			h.removePeer(p)
			h.startAbsence(node)
		}
		return
	}
	if p == nil {
		p = &peer{id: node, changed: map[key]struct{}{}, memory: h.memory.Answers.NewReservation(), queued: h.stats.Published}
		h.peers = append(h.peers, p)
		delete(h.markings, node)
		if lost := h.disconnected[node]; lost != nil {
			p.lost = *lost
			delete(h.disconnected, node)
		} else {
			p.lost = losses{maps.Clone(h.sinceStart.channels), h.sinceStart.all, h.sinceStart.why}
		}
	}
	h.forgetTable(p)
	p.connection, p.confirmed, p.askTable, p.sendTable = connection, 0, true, true
	p.inFlight, p.inFlightBytes, p.leaveSent, p.left = nil, 0, false, false
	p.memory.Resize(p.backlogBytes)
	h.flush(p)
}

// peer returns a connected node, or nil.
func (h *Hub) peer(node record.NodeID) *peer {
	for _, p := range h.peers {
		if p.id == node {
			return p
		}
	}
	return nil
}

func (h *Hub) removePeer(p *peer) {
	for _, b := range p.backlog {
		p.lost.addBatch(b.body)
	}
	h.disconnected[p.id] = new(p.lost)
	h.forgetTable(p)
	p.memory.Release()
	h.peers = slices.DeleteFunc(h.peers, func(other *peer) bool { return other == p })
	h.acknowledged.Notify()
}

// countChanged notes that the number of a key's local subscribers has changed.
func (h *Hub) countChanged(k key) {
	h.version++
	for _, p := range h.peers {
		if p.sendTable {
			continue
		}
		p.changed[k] = struct{}{}
		if len(p.changed) > h.stats.Names.Total()+maxChanged {
			p.sendTable = true
		}
	}
}

// forward queues a message for a peer. If there is no room, the peer is told instead.
func (h *Hub) forward(p *peer, m *Message) {
	defer h.flush(p)
	p.queued = h.stats.Published
	size := headerSize + len(m.Tenant) + len(m.Channel) + len(m.Payload)
	limit := min(maxBacklog, h.o.Budget.Limit()/backlogDivisor)
	if p.backlogBytes > 0 && int64(p.backlogBytes+size) > limit || !p.memory.Overdraw(p.memory.Size()+size) {
		p.lost.add(m.key(), NodeSlow)
		if n := len(p.backlog); n > 0 {
			p.backlog[n-1].covers = p.queued // the report overtakes that batch
		}
		return
	}
	if n := len(p.backlog); n == 0 || len(p.backlog[n-1].body)+size > batchBytes {
		p.backlog = append(p.backlog, batch{body: newPeerMessage(msgBatch, size)})
		p.backlogBytes += headerSize
	}
	b := &p.backlog[len(p.backlog)-1]
	before := len(b.body)
	b.body, b.covers = appendMessage(b.body, m), p.queued
	p.backlogBytes += len(b.body) - before
	p.memory.Resize(p.backlogBytes + p.inFlightBytes)
}

func (h *Hub) flushAll() {
	for _, p := range h.peers {
		h.flush(p)
	}
}

func (p *peer) needsControl() bool {
	return p.askTable || p.sendTable || !p.lost.empty() || len(p.changed) > 0
}

// flush sends as much as the window allows. Control batches overtake the backlog, so a
// subscription does not wait for it, and no message is delivered after an earlier one was lost.
func (h *Hub) flush(p *peer) {
	if !h.active {
		return
	}
	for len(p.inFlight) < windowBatches && p.inFlightBytes < windowBytes {
		if p.needsControl() {
			control := batch{body: h.controlBatch(p), version: h.version}
			if len(p.backlog) == 0 {
				control.covers = p.queued
			}
			if !h.send(p, control) {
				break
			}
			p.askTable, p.sendTable, p.lost = false, false, losses{}
			clear(p.changed)
			continue
		}
		if len(p.backlog) == 0 || !h.send(p, p.backlog[0]) {
			break
		}
		p.backlogBytes -= len(p.backlog[0].body)
		p.backlog[0], p.backlog = batch{}, p.backlog[1:]
	}
	if h.leaving {
		if !p.leaveSent && p.drained() {
			p.leaveSent = h.send(p, batch{body: append(newPeerMessage(msgBatch, 1), opLeave)})
		}
		h.acknowledged.Notify()
	}
	p.memory.Resize(p.backlogBytes + p.inFlightBytes)
	if h.probing == nil && !p.drained() {
		h.probing = h.o.Clock.AfterFunc(probeInterval, h.probe)
	}
}

// controlBatch encodes everything but messages.
func (h *Hub) controlBatch(p *peer) []byte {
	b := newPeerMessage(msgBatch, 0)
	if p.askTable {
		b = append(b, opAskTable)
	}
	b = p.lost.appendTo(b)
	if p.sendTable {
		b = appendHello(b, h.incarnation, h.previous, h.o.Clock.Mono()-h.started)
		b = append(h.appendStops(b, p.id), opTable)
		for k, e := range h.entries {
			if len(e.local) > 0 {
				b = appendCount(b, k, len(e.local))
			}
		}
		return b
	}
	for k := range p.changed {
		n := 0
		if e := h.entries[k]; e != nil {
			n = len(e.local)
		}
		b = appendCount(b, k, n)
	}
	return b
}

// send numbers a batch and reports whether the transport has taken it.
func (h *Hub) send(p *peer, b batch) bool {
	h.sequence++
	b.sequence = h.sequence
	setSequence(b.body, b.sequence)
	if !h.links.Work(p.id, 0, stream, b.body) {
		return false
	}
	p.inFlight = append(p.inFlight, b)
	p.inFlightBytes += len(b.body)
	return true
}

// probe retries what the transport has held back, and sends an empty batch to
// each peer that has stopped acknowledging: a peer cannot send its acknowledgement if it learns of a
// connection later than this node does.
func (h *Hub) probe() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.probing = nil
	for _, p := range h.peers {
		if len(p.inFlight) > 0 && !p.progressed {
			h.send(p, batch{body: newPeerMessage(msgBatch, 0)})
		}
		p.progressed = false
		h.flush(p)
	}
}

// handleAck frees the window up to a batch.
func (h *Hub) handleAck(p *peer, sequence uint64) {
	n := 1 + slices.IndexFunc(p.inFlight, func(b batch) bool { return b.sequence == sequence })
	confirmed, received := p.confirmed, p.received
	for _, b := range p.inFlight[:n] {
		p.inFlightBytes -= len(b.body)
		p.confirmed, p.received, p.progressed = max(p.confirmed, b.version), max(p.received, b.covers), true
	}
	p.inFlight = slices.Delete(p.inFlight, 0, n)
	if p.confirmed != confirmed || p.received != received {
		h.acknowledged.Notify()
	}
}

// Sync blocks until every connected node knows the present subscriptions of this node. It returns
// ErrUnconfirmed if that takes too long, or if cancel is closed first.
func (h *Hub) Sync(cancel <-chan struct{}) error {
	h.mu.Lock()
	version := h.version
	h.mu.Unlock()
	if !h.awaitPeers(syncTimeout, cancel, func(p *peer) bool { return p.confirmed >= version }) {
		return ErrUnconfirmed
	}
	return nil
}

// awaitPeers blocks until done is true of every peer. It returns false after the timeout, or if cancel is closed first.
func (h *Hub) awaitPeers(timeout time.Duration, cancel <-chan struct{}, done func(*peer) bool) bool {
	return h.await(timeout, cancel, func() bool { return h.allPeers(done) })
}

// await is awaitPeers for any condition, which is called with h.mu held.
func (h *Hub) await(timeout time.Duration, cancel <-chan struct{}, done func() bool) bool {
	var expired chan struct{}
	for {
		changed := h.acknowledged.Watch()
		h.mu.Lock()
		isDone := done()
		h.mu.Unlock()
		if isDone {
			return true
		}
		if expired == nil {
			expired = make(chan struct{})
			defer h.o.Clock.AfterFunc(timeout, func() { close(expired) }).Stop()
		}
		select {
		case <-changed:
		case <-expired:
			return false
		case <-cancel:
			return false
		}
	}
}

func (h *Hub) allPeers(done func(*peer) bool) bool {
	return !h.active || !slices.ContainsFunc(h.peers, func(p *peer) bool { return !done(p) })
}
