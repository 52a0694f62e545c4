package amqp10

import (
	"container/list"
	"encoding/binary"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// window is a session's output state. The client's window counts frames, so it can close within a
// message. The rest of that one message waits here, and later ones wait in their links.
//
// Invariant: len(rest) > 0 implies frames = 0.
type window struct {
	nextOutgoing uint32 // the id of the next transfer frame
	nextDelivery uint32 // the id of the next message
	frames       uint32 // how many more the client accepts

	rest    []byte             // encoded frames
	memory  budget.Reservation // for rest
	restOf  *link
	after   *wire.Flow // of that link, which must follow rest
	stalled list.List  // of *link: to resume when the window opens, in the order in which they met it
}

// Ready implements rabbit.LinkProtocol.
func (l *link) Ready() bool {
	s := l.session
	if s.frames == 0 && l.stalled == nil {
		l.stalled = s.stalled.PushBack(l)
	}
	return s.frames > 0
}

// AppendCredit implements rabbit.LinkProtocol.
func (l *link) AppendCredit(b []byte, c rabbit.Credit) []byte {
	m := &wire.Flow{
		Handle:        wire.Some(l.handle),
		DeliveryCount: wire.Some(c.Count),
		LinkCredit:    wire.Some(c.Credit),
		Available:     wire.Some(c.Available),
		Drain:         c.Drain,
	}
	if l.session.restOf == l {
		l.session.after = m
		return b
	}
	return l.session.appendFlow(b, m)
}

// appendMessage appends the next delivery, whose payload is the concatenation of parts. The link is Ready.
func (l *link) appendMessage(b []byte, settled bool, parts ...[]byte) []byte {
	s, left := l.session, 0
	for _, p := range parts {
		left += len(p)
	}
	binary.BigEndian.PutUint32(l.tag[:], s.nextDelivery)
	m := wire.Transfer{
		Handle:        l.handle,
		DeliveryID:    wire.Some(s.nextDelivery),
		DeliveryTag:   l.tag[:],
		MessageFormat: wire.Some[uint32](0),
		Settled:       settled,
	}
	s.nextDelivery++
	for to := &b; left > 0; {
		if s.frames > 0 {
			s.frames--
			s.nextOutgoing++
		} else {
			to = &s.rest
		}
		var n int
		*to, n = m.AppendHead(slices.Grow(*to, left), s.channel, left, s.conn.maxFrame)
		left -= n
		for i := 0; n > 0; i++ {
			k := min(n, len(parts[i]))
			*to, parts[i], n = append(*to, parts[i][:k]...), parts[i][k:], n-k
		}
	}
	if len(s.rest) > 0 {
		s.restOf = l
		s.memory.Resize(cap(s.rest))
		s.conn.Answers().Park()
	}
	return b
}

// setWindow takes the client's window, which starts at the frame id next, and sends the frames that
// have waited for it. It reports whether a link waits for the window.
func (s *session) setWindow(next, size uint32, echo bool) (stalled bool) {
	s.conn.Send(func(b []byte) []byte {
		s.frames = size - min(size, s.nextOutgoing-next)
		for ; s.frames > 0 && len(s.rest) > 0; s.frames-- {
			n := binary.BigEndian.Uint32(s.rest)
			b, s.rest = append(b, s.rest[:n]...), s.rest[n:]
			s.nextOutgoing++
		}
		if s.restOf != nil && len(s.rest) == 0 {
			if s.after != nil {
				b = s.appendFlow(b, s.after)
			}
			s.dropRest()
		}
		stalled = s.stalled.Len() > 0
		if echo {
			b = s.appendFlow(b, &wire.Flow{})
		}
		return b
	})
	return stalled
}

// resumeStalled lets the stalled links continue in turn, until the window is full again. The others
// keep their places, and a link that stalls again goes behind them.
func (s *session) resumeStalled() {
	for l := s.takeStalled(); l != nil; l = s.takeStalled() {
		if e, ok := l.endpoint.(interface{ resume() }); ok {
			e.resume()
		}
	}
}

// takeStalled removes the link that has waited longest. It returns nil if none waits or the window is full.
func (s *session) takeStalled() (l *link) {
	s.conn.Send(func(b []byte) []byte {
		if s.frames > 0 && s.stalled.Len() > 0 {
			l = s.stalled.Remove(s.stalled.Front()).(*link)
			l.stalled = nil
		}
		return b
	})
	return l
}

// forget removes a link from the output state.
func (s *session) forget(l *link) {
	s.conn.Send(func(b []byte) []byte {
		if s.restOf == l {
			s.dropRest()
		}
		if l.stalled != nil {
			s.stalled.Remove(l.stalled)
			l.stalled = nil
		}
		return b
	})
}

func (s *session) dropRest() {
	s.rest, s.restOf, s.after = nil, nil, nil
	s.memory.Release()
	s.conn.Answers().Unpark(0)
}
