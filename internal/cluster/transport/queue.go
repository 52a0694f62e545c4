package transport

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
)

// queue holds a connection's outgoing messages. Streams are served round-robin, and
// each keeps its order.
type queue struct {
	class class
	wake  chan struct{} // a message was queued or dropped

	mu       sync.Mutex
	closed   bool   // messages are dropped until q.open is called
	session  uint64 // of the current connection, 0 if none
	streams  map[uint32]*stream
	turns    []*stream // streams with messages to send
	messages int
	bytes    int
	lost     bool // something was dropped
}

// stream holds the queued messages of one Raft group or one stream of broker messages.
type stream struct {
	id      uint32
	waiting []outgoing
	// sending holds the unsent rest of the first message, once a part of that message has been
	// sent.
	sending [][]byte
	left    int
}

// outgoing is a queued message: a replica.Message or raw bytes.
type outgoing struct {
	m    replica.Message
	body []byte
	size int
}

func newQueue(l class) *queue {
	return &queue{class: l, wake: make(chan struct{}, 1), streams: map[uint32]*stream{}}
}

// add queues a message, or drops it and returns false.
func (q *queue) add(id uint32, o outgoing) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	full := q.bytes > 0 && q.bytes+o.size > maxQueued
	switch q.class {
	case urgent:
		full = q.messages >= maxUrgent
	case work:
		full = q.bytes >= maxWork
	default:
	}
	if q.closed || full {
		q.lost = true
		q.signal()
		return false
	}
	s := q.streams[id]
	if s == nil {
		s = &stream{id: id}
		q.streams[id] = s
	}
	if len(s.waiting) == 0 {
		q.turns = append(q.turns, s)
	}
	s.waiting = append(s.waiting, o)
	q.messages++
	q.bytes += o.size
	q.signal()
	return true
}

// addTo is like q.add, but only for the given session; 0 stands for the current session. It
// fails if there is no connection.
func (q *queue) addTo(session uint64, id uint32, o outgoing) bool {
	q.mu.Lock()
	now := q.session
	q.mu.Unlock()
	// If the connection changes between the check and q.add, the receiver gets a message meant
	// for the old session. That is harmless: the caller is notified of the change and attaches
	// again.
	return now != 0 && (session == 0 || session == now) && q.add(id, o)
}

func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// The first byte of a frame.
const (
	frameEnd  = 0 // the last frame of a message
	frameMore = 1 // more frames follow
	framePong = 2 // liveness ping or its reply; no stream, no length
	frameBeat = 3 // periodic heartbeat, also one byte; the peer echoes some, see echoEvery
)

// fill appends frames from the streams, round-robin, up to about maxFrame bytes.
func (q *queue) fill(dst []byte) []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.turns) > 0 && len(dst) < maxFrame {
		s := q.turns[0]
		q.turns = append(q.turns[:0], q.turns[1:]...)
		dst = q.frame(dst, s)
		if len(s.waiting) > 0 {
			q.turns = append(q.turns, s)
		} else {
			delete(q.streams, s.id)
		}
	}
	return dst
}

// frame appends the next frame of a stream.
func (q *queue) frame(dst []byte, s *stream) []byte {
	first := &s.waiting[0]
	if s.sending == nil {
		if first.body != nil {
			s.sending, s.left = [][]byte{first.body}, len(first.body)
		} else {
			s.sending, s.left = encode(&first.m)
		}
	}
	n, kind := min(s.left, maxFrame), byte(frameEnd)
	if s.left -= n; s.left > 0 {
		kind = frameMore
	}
	dst = codec.AppendUvarint(codec.AppendUvarint(append(dst, kind), s.id), uint(n))
	for n > 0 {
		part := s.sending[0]
		if len(part) > n {
			dst, s.sending[0] = append(dst, part[:n]...), part[n:]
			break
		}
		dst, s.sending, n = append(dst, part...), s.sending[1:], n-len(part)
	}
	if s.left == 0 {
		q.messages--
		q.bytes -= first.size
		s.waiting[0], s.sending = outgoing{}, nil
		s.waiting = s.waiting[1:]
	}
	return dst
}

// missed reports whether a message was dropped since the previous call.
func (q *queue) missed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	lost := q.lost
	q.lost = false
	return lost
}

// empty reports whether no message is queued.
func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.turns) == 0
}

// open starts accepting messages for the given session. session is 0 while the connection is
// being dialled.
func (q *queue) open(session uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.session = false, session
}

// close drops the queued messages and accepts no more until q.open is called.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.session = true, 0
	clear(q.streams)
	clear(q.turns)
	q.turns, q.messages, q.bytes = q.turns[:0], 0, 0
}
