package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// ProtocolHeader is the first bytes that a client sends. The server replies with it to any
// other header (AMQP 0-9-1 §4.2.2).
const ProtocolHeader = "AMQP\x00\x00\x09\x01"

// FrameType is the kind of a frame.
type FrameType uint8

// The frame types (AMQP 0-9-1 §4.2.3).
const (
	FrameMethod    FrameType = 1
	FrameHeader    FrameType = 2
	FrameBody      FrameType = 3
	FrameHeartbeat FrameType = 8
)

// A frame on the wire:
//
//	0      1         3             7          7+length
//	+------+---------+-------------+---------+-----------+
//	| type | channel |   length    | payload | end: 0xCE |
//	+------+---------+-------------+---------+-----------+
const (
	// HeadSize is the length of what comes before the payload, in bytes.
	HeadSize = 7
	// Overhead is the length of a frame without payload.
	Overhead = HeadSize + 1

	frameEnd  = 0xCE
	lengthPos = 3
)

// Errors from parsing frames, methods and content headers. All map to FRAME_ERROR (501), as in
// RabbitMQ.
var (
	ErrFrameTooLarge = errors.New("frame too large")
	ErrFrameEnd      = errors.New("missing frame-end byte")
	ErrMalformed     = amqpdata.ErrMalformed
)

// Frame is one frame as it was read.
type Frame struct {
	Type    FrameType
	Channel uint16
	Payload []byte
}

// ParseFrame parses the frame at the start of b; the payload aliases b. n is the whole
// frame's length. If the frame is incomplete, ok is false, and n is 0 until the length
// is known. A frame may exceed frameMax by frameSlack; 0 means unlimited.
func ParseFrame(b []byte, frameMax uint32) (f Frame, n int, ok bool, err error) {
	if len(b) < HeadSize {
		return f, 0, false, nil
	}
	size := binary.BigEndian.Uint32(b[lengthPos:])
	if limit := int64(frameMax) - Overhead + frameSlack; frameMax != 0 && int64(size) > limit {
		return f, 0, false, fmt.Errorf("%w: type %d, size %d, max size %d", ErrFrameTooLarge, b[0], size, limit-frameSlack)
	}
	n = int(size) + Overhead
	if len(b) < n {
		return f, n, false, nil
	}
	if b[n-1] != frameEnd {
		return f, n, false, fmt.Errorf("%w: type %d, size %d, byte %#02x", ErrFrameEnd, b[0], size, b[n-1])
	}
	f = Frame{Type: FrameType(b[0]), Channel: binary.BigEndian.Uint16(b[1:]), Payload: b[HeadSize : n-1]}
	return f, n, true, nil
}

// beginFrame appends a frame's header. endFrame later fills in the length and appends the end
// byte.
func beginFrame(b []byte, t FrameType, channel uint16) []byte {
	return append(b, byte(t), byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

func endFrame(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start+lengthPos:], uint32(len(b)-start-HeadSize))
	return append(b, frameEnd)
}

// AppendHeartbeat appends a heartbeat frame.
func AppendHeartbeat(b []byte) []byte {
	return endFrame(beginFrame(b, FrameHeartbeat, 0), len(b))
}

// AppendMethod appends a method frame.
func AppendMethod(b []byte, channel uint16, m Method) []byte {
	start := len(b)
	c := beginMethod(b, channel, m.ID())
	m.walk(&c)
	return endFrame(c.Written(), start)
}

// AppendContentHeader appends the header frame of a content of class basic.
func AppendContentHeader(b []byte, channel uint16, size uint64, p *field.Properties) []byte {
	start := len(b)
	b = beginContentHeader(b, channel, size)
	return endFrame(p.AppendTo(b), start)
}

// AppendRawContentHeader is like AppendContentHeader for properties that are
// encoded already: their flags and fields as Properties.AppendTo writes them.
func AppendRawContentHeader(b []byte, channel uint16, size uint64, properties []byte) []byte {
	start := len(b)
	b = beginContentHeader(b, channel, size)
	return endFrame(append(b, properties...), start)
}

// beginContentHeader appends a header frame up to its properties.
func beginContentHeader(b []byte, channel uint16, size uint64) []byte {
	b = append(beginFrame(b, FrameHeader, channel), 0, classBasic, 0, 0)
	return binary.BigEndian.AppendUint64(b, size)
}

// AppendBody appends the body frames of a content, none if it is empty, each
// at most frameMax bytes long with its overhead; 0 is no limit.
func AppendBody(b []byte, channel uint16, body []byte, frameMax uint32) []byte {
	if frameMax != 0 && len(body) > int(frameMax) {
		b = slices.Grow(b, len(body)+(len(body)/int(frameMax)+2)*Overhead) // grow once: the body may be large
	}
	for len(body) > 0 {
		part := body
		if most := int(frameMax) - Overhead; frameMax != 0 && len(part) > most {
			part = part[:most]
		}
		start := len(b)
		b = endFrame(append(beginFrame(b, FrameBody, channel), part...), start)
		body = body[len(part):]
	}
	return b
}
