package wire

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// Version is the protocol level of CONNECT.
type Version byte

// The versions.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// Type is the type of a packet.
type Type byte

// The types.
const (
	TypeConnect Type = iota + 1
	TypeConnack
	TypePublish
	TypePuback
	TypePubrec
	TypePubrel
	TypePubcomp
	TypeSubscribe
	TypeSuback
	TypeUnsubscribe
	TypeUnsuback
	TypePingreq
	TypePingresp
	TypeDisconnect
)

func (t Type) String() string {
	return [...]string{
		"packet", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
		"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
	}[t&0xf]
}

// The flags of a packet.
const (
	flagRetain = 1
	flagQoS1   = 2
	flagQoS2   = 4
	flagDup    = 8
)

// maxVarint is the length of the longest variable byte integer.
const maxVarint = 4

// Packet is a packet whose body is not parsed yet.
type Packet struct {
	Type  Type
	flags byte
	body  []byte
}

// Split returns the first packet of b, which may have at most limit bytes, and its size. If the
// packet is incomplete, size exceeds len(b), or is 0 while it is unknown.
func Split(b []byte, limit int) (p Packet, size int, err error) {
	if len(b) < 2 {
		return p, 0, nil
	}
	p.Type, p.flags = Type(b[0]>>4), b[0]&0xf
	length, n := binary.Uvarint(b[1:min(len(b), 1+maxVarint)])
	size = 1 + n + int(length)
	switch {
	case n == 0 && len(b) > maxVarint:
		return p, 0, Errorf(Malformed, "the remaining length has more than four bytes")
	case n == 0:
		return p, 0, nil
	case size > limit:
		return p, 0, Errorf(PacketTooLarge, "a %s of %d bytes exceeds the limit of %d", p.Type, size, limit)
	case size <= len(b):
		p.body = b[1+n : size]
	}
	return p, size, nil
}

// Retains reports whether the packet is a PUBLISH with the RETAIN flag.
func (p Packet) Retains() bool { return p.Type == TypePublish && p.flags&flagRetain != 0 }

// IsQoS2 reports whether the packet is a PUBLISH of QoS 2.
func (p Packet) IsQoS2() bool { return p.Type == TypePublish && p.flags&flagQoS2 != 0 }

// open checks the reserved flags (§2.1.3), which version 3.1 does not have, and returns the body's reader.
func (p Packet) open(v Version) reader {
	r, want := reader{b: p.body}, byte(0)
	if p.Type == TypePubrel || p.Type == TypeSubscribe || p.Type == TypeUnsubscribe {
		want = flagQoS1
	}
	r.require(p.flags == want || p.Type == TypePublish || v == V31, Malformed, "the packet's reserved flags are wrong")
	return r
}

// reader reads the data types of §1.5. After an error it is empty, and returns zero values.
type reader struct {
	b   []byte
	err error
}

func (r *reader) require(ok bool, reason Reason, text string) {
	if !ok && r.err == nil {
		r.b, r.err = nil, &Error{reason, text}
	}
}

func (r *reader) close() error {
	r.require(len(r.b) == 0, Malformed, "the packet is longer than its contents")
	return r.err
}

func (r *reader) take(n int) (b []byte) {
	r.require(n <= len(r.b), Malformed, "the packet ends inside a field")
	if r.err == nil {
		b, r.b = r.b[:n:n], r.b[n:]
	}
	return b
}

// integer reads a big-endian integer of n bytes.
func (r *reader) integer(n int) (v uint32) {
	for _, c := range r.take(n) {
		v = v<<8 | uint32(c)
	}
	return v
}

func (r *reader) varint() uint32 {
	v, n := binary.Uvarint(r.b[:min(len(r.b), maxVarint)])
	r.require(n > 0, Malformed, "a variable byte integer is missing or too long")
	r.take(n)
	return uint32(v)
}

func (r *reader) binary() []byte { return r.take(int(r.integer(2))) }

func (r *reader) text() []byte {
	b := r.binary()
	r.require(IsText(b), Malformed, "a string is not UTF-8, or contains U+0000")
	return b
}

func (r *reader) packetID() uint16 {
	id := r.integer(2)
	r.require(id != 0, ProtocolError, "the packet identifier is 0")
	return uint16(id)
}

// IsText reports whether b is a valid string (§1.5.4).
func IsText(b []byte) bool {
	return len(b) <= math.MaxUint16 && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

// IsTopic reports whether a string is a topic name.
func IsTopic(b []byte) bool {
	return len(b) > 0 && bytes.IndexByte(b, '+') < 0 && bytes.IndexByte(b, '#') < 0
}
