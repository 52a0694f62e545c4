package amqp

import (
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// FeedNonBlocking implements rabbit.Protocol, for publishes, settlements and heartbeats.
func (s *session) FeedNonBlocking(b []byte) int {
	f, size, ok, err := wire.ParseFrame(b, s.frameMax)
	if err != nil || !ok || !s.nonBlocking(f) {
		return 0 // the connection's goroutine will parse it again
	}
	_ = s.frame(f) // errors are deferred
	return size
}

// nonBlocking reports whether a frame can be handled without blocking.
func (s *session) nonBlocking(f wire.Frame) bool {
	if f.Channel == 0 {
		return f.Type == wire.FrameHeartbeat
	}
	ch := s.latest
	if ch == nil || ch.number != f.Channel {
		ch = s.channels[f.Channel]
	}
	switch {
	case ch == nil, ch.Released():
		return false
	case f.Type == wire.FrameHeader:
		return !ch.Transactional() && s.header.Parse(f.Payload) == nil && !rabbit.IsLarge(s.header.Size, len(s.header.Properties))
	case f.Type != wire.FrameMethod:
		return f.Type == wire.FrameBody && !ch.Transactional() && uint64(len(f.Payload)) == ch.content.size
	}
	switch id, _, _ := wire.SplitMethod(f.Payload); id {
	case wire.IDBasicPublish, wire.IDBasicAck, wire.IDBasicNack, wire.IDBasicReject:
		return true
	}
	return false
}
