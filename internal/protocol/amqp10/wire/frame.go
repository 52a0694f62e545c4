package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The protocol headers, which both peers send before the frames of each layer (§2.2, §5.3.1).
const (
	HeaderAMQP = "AMQP\x00\x01\x00\x00"
	HeaderSASL = "AMQP\x03\x01\x00\x00"
)

// FrameType is the layer that a frame belongs to.
type FrameType uint8

// The frame types.
const (
	FrameAMQP FrameType = 0
	FrameSASL FrameType = 1
)

// HeadSize is the length of a frame's fixed header, in bytes (§2.3.1):
//
//	0      4        5      6         8         4*offset                 size
//	+------+--------+------+---------+---------+--------------+---------+
//	| size | offset | type | channel | ignored | performative | payload |
//	+------+--------+------+---------+---------+--------------+---------+
const HeadSize = 8

// Errors of parsing. ErrMalformed maps to amqp:decode-error, and the others to
// amqp:connection:framing-error.
var (
	ErrMalformed     = errors.New("malformed AMQP 1.0 data")
	ErrFrameHeader   = errors.New("invalid frame header")
	ErrFrameTooLarge = errors.New("frame too large")
)

// Frame is one frame as it was read.
type Frame struct {
	Type    FrameType
	Channel uint16
	// Descriptor says which Performative parses the frame. It is DescNone for a heartbeat.
	Descriptor Descriptor
	// Payload is the bytes after the performative.
	Payload []byte

	fields Value
}

// Performative is the body of a frame. Its fields of type Value hold a map or null.
type Performative interface {
	// Parse sets all fields from f. It fails with ErrMalformed, also if f holds another
	// performative.
	Parse(f Frame) error
	// Append appends a whole frame.
	Append(b []byte, channel uint16) []byte
}

// ParseFrame parses the frame at the start of b, which f aliases. size is the whole frame's
// length. If the frame is incomplete, ok is false, and size is 0 until the length is known. A
// maxSize of 0 means unlimited.
func ParseFrame(b []byte, maxSize uint32) (f Frame, size int, ok bool, err error) {
	if len(b) < HeadSize {
		return f, 0, false, nil
	}
	size, offset := int(binary.BigEndian.Uint32(b)), 4*int(b[4])
	f.Type, f.Channel = FrameType(b[5]), binary.BigEndian.Uint16(b[6:])
	switch {
	case maxSize != 0 && size > int(maxSize):
		return f, 0, false, fmt.Errorf("%w: size %d, max size %d", ErrFrameTooLarge, size, maxSize)
	case offset < HeadSize || offset > size || f.Type > FrameSASL:
		return f, 0, false, fmt.Errorf("%w: type %d, size %d, data offset %d", ErrFrameHeader, f.Type, size, offset)
	case len(b) < size:
		return f, size, false, nil
	case offset == size:
		return f, size, true, nil
	}
	body, payload, err := Parse(b[offset:size:size])
	if err != nil {
		return f, size, false, err
	}
	f.Descriptor, f.fields = body.Described()
	f.Payload = payload
	first, last := DescOpen, DescClose
	if f.Type == FrameSASL {
		first, last = DescSASLMechanisms, DescSASLOutcome
	}
	if f.Descriptor < first || f.Descriptor > last {
		return f, size, false, fmt.Errorf("%w: %v in a frame of type %d", ErrMalformed, f.Descriptor, f.Type)
	}
	return f, size, true, nil
}

// AppendHeartbeat appends an empty frame.
func AppendHeartbeat(b []byte) []byte { return endFrame(beginFrame(b, FrameAMQP, 0), len(b)) }

// beginFrame appends a frame's header, whose size endFrame fills in.
func beginFrame(b []byte, t FrameType, channel uint16) []byte {
	return append(b, 0, 0, 0, 0, HeadSize/4, byte(t), byte(channel>>8), byte(channel))
}

func endFrame(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start))
	return b
}
