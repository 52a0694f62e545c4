package transport

import (
	"slices"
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
	spare    []*stream
	messages int
	bytes    int
	lost     bool // something was dropped
}

// stream holds the queued messages of one Raft group or one stream of broker messages.
type stream struct {
	id      uint32
	waiting []outgoing // from index first on
	first   int
	// sending holds the unsent rest of the first message, once a part of that message has been
	// sent.
	sending [][]byte
	left    int

	// Memory for encoding a usual message.
	head  [128]byte
	parts [4][]byte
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
		s = q.newStream(id)
		q.streams[id], q.turns = s, append(q.turns, s)
	}
	if len(s.waiting) == cap(s.waiting) && s.first > len(s.waiting)/2 {
		s.waiting, s.first = slices.Delete(s.waiting, 0, s.first), 0
	}
	s.waiting = append(s.waiting, o)
	q.messages++
	q.bytes += o.size
	q.signal()
	return true
}

func (q *queue) newStream(id uint32) *stream {
	n := len(q.spare)
	if n == 0 {
		return &stream{id: id}
	}
	s := q.spare[n-1]
	s.id, q.spare = id, q.spare[:n-1]
	return s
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

// fill adds frames from the streams, round-robin, up to about maxFrame bytes.
func (q *queue) fill(dst *output) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.turns) > 0 && dst.size() < maxFrame {
		s := q.turns[0]
		q.turns = append(q.turns[:0], q.turns[1:]...)
		q.frame(dst, s)
		if s.first < len(s.waiting) {
			q.turns = append(q.turns, s)
			continue
		}
		delete(q.streams, s.id)
		if len(q.spare) < spareStreams && cap(s.waiting) <= spareMessages {
			s.waiting, s.first, q.spare = s.waiting[:0], 0, append(q.spare, s)
		}
	}
}

// frame adds the next frame of a stream.
func (q *queue) frame(dst *output, s *stream) {
	first := &s.waiting[s.first]
	if s.sending == nil {
		if first.body != nil {
			s.sending, s.left = append(s.parts[:0], first.body), len(first.body)
		} else {
			s.sending, s.left = encode(&first.m, s.head[:0], s.parts[:0])
		}
	}
	n, kind := min(s.left, maxFrame), byte(frameEnd)
	s.left -= n
	if s.left > 0 {
		kind = frameMore
	}
	dst.small = codec.AppendUvarint(codec.AppendUvarint(append(dst.small, kind), s.id), uint(n))
	for n > 0 {
		part := s.sending[0]
		if len(part) > n {
			dst.add(part[:n])
			s.sending[0] = part[n:]
			break
		}
		dst.add(part)
		s.sending, n = s.sending[1:], n-len(part)
	}
	if s.left == 0 {
		q.messages--
		q.bytes -= first.size
		if first.m.Buffer != nil {
			dst.finished = append(dst.finished, first.m.Buffer)
		}
		*first, s.sending, s.first = outgoing{}, nil, s.first+1
		clear(s.parts[:])
	}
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
