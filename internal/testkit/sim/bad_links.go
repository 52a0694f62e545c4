package sim

import (
	"cmp"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

const (
	// A lost packet is sent again after firstRetransmission, which doubles with each further loss, as in TCP.
	firstRetransmission = 200 * time.Millisecond
	// As in package transport, a connection between brokers ends after stallTime without data, and one of Raft's
	// after silenceTime.
	stallTime   = 2 * time.Second
	silenceTime = 5 * time.Second
)

// badLinks is a lasting fault of all links of one node. Nodes talk over TCP, so a lost packet
// loses no message: it holds up its connection until it is sent again.
type badLinks struct {
	loss    float64
	latency time.Duration
	// bytesPerSecond limits entries and snapshots, and is 0 for no limit.
	bytesPerSecond int
	raft           map[raftConnection]*holdUp
}

// raftConnection identifies one of the connections that the real transport has for Raft's messages.
type raftConnection struct {
	from, to record.NodeID
	class    replica.Class
}

// holdUp is the latest period in which a connection delivers nothing.
type holdUp struct{ since, until time.Duration }

// badLinksBetween returns the fault of the link between two nodes, or nil.
func (w *world) badLinksBetween(from *node, to record.NodeID) *badLinks {
	if w.lasting == nil {
		return nil
	}
	if other := w.node(to); other != nil {
		return cmp.Or(from.links, other.links)
	}
	return nil
}

// sendPacket sends a packet on a connection that is not held up already, and holds the connection up if the packet is lost.
func (b *badLinks) sendPacket(h *holdUp, now time.Duration, rng *rand.Rand) {
	if now < h.until {
		return
	}
	h.since, h.until = now, now
	for wait := firstRetransmission; wait < silenceTime && rng.Float64() < b.loss; wait *= 2 {
		h.until += wait
	}
}

// raftDelay returns the time that the fault adds to a message of Raft, and false if the connection's queue has no room for it.
func (b *badLinks) raftDelay(from *node, to record.NodeID, m *replica.Message) (delay time.Duration, fits bool) {
	key, now := raftConnection{from.id, to, m.Class()}, from.w.clock.Mono()
	if b.raft == nil {
		b.raft = map[raftConnection]*holdUp{}
	}
	if b.raft[key] == nil {
		b.raft[key] = &holdUp{}
	}
	h := b.raft[key]
	b.sendPacket(h, now, from.w.net)
	if b.bytesPerSecond > 0 && key.class != replica.ClassUrgent {
		if h.until > now+silenceTime {
			return 0, false
		}
		h.until += time.Duration(messageSize(m)) * time.Second / time.Duration(b.bytesPerSecond)
	}
	return h.until - now + b.latency, true
}

// messageSize returns about the bytes that a message takes on a link.
func messageSize(m *replica.Message) int {
	size := proto.Size(m.Raft)
	if s := m.Snapshot; s != nil {
		size += len(s.Body)
		for _, page := range s.Pages {
			size += len(page.Key) + len(page.Value)
		}
	}
	return size
}

// quietFor returns how long a connection has delivered not even a heartbeat, because of lost packets or a frozen
// sender. Only the phase of lasting faults simulates that.
func (x *connection) quietFor() (quiet time.Duration) {
	now := x.w.clock.Mono()
	if x.w.lasting == nil {
		return 0
	}
	if now < x.held.until {
		quiet = now - x.held.since
	}
	return max(quiet, x.ends[0].n.pausedFor())
}

// isFrozenOut reports whether a node has been frozen for longer than its peers keep a silent connection.
func (w *world) isFrozenOut(n *node, timeout time.Duration) bool {
	return w.lasting != nil && n.pausedFor() > timeout
}
