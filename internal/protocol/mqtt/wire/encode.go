package wire

import (
	"encoding/binary"
	"math/bits"
)

func appendHeader(b []byte, t Type, flags byte, length int) []byte {
	return binary.AppendUvarint(append(b, byte(t)<<4|flags), uint64(length))
}

func appendBinary(b, value []byte) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(value))), value...)
}

// withLength returns the size of n bytes after their length as a variable byte integer.
func withLength(n int) int { return (bits.Len(uint(n)|1)+6)/7 + n }

// size returns the bytes that appendTo appends.
func (all Properties) size(v Version) int {
	if v != V5 {
		return 0
	}
	return withLength(len(all))
}

func (all Properties) appendTo(b []byte, v Version) []byte {
	if v != V5 {
		return b
	}
	return append(binary.AppendUvarint(b, uint64(len(all))), all...)
}

// AppendConnack appends a CONNACK, or nothing if the version has no code for the reason.
func AppendConnack(b []byte, v Version, present bool, r Reason, p Properties) []byte {
	flags, code, ok := byte(0), byte(r), true
	if v != V5 {
		code, ok = r.returnCode()
	}
	if !ok {
		return b
	}
	if present && v != V31 {
		flags = 1
	}
	return p.appendTo(append(appendHeader(b, TypeConnack, 0, 2+p.size(v)), flags, code), v)
}

func (m *Publish) length(v Version) int {
	return 2 + len(m.Topic) + 2*int(min(m.QoS, 1)) + m.Properties.size(v) + len(m.Payload)
}

// Size returns the bytes that Append appends.
func (m *Publish) Size(v Version) int { return 1 + withLength(m.length(v)) }

// Append appends the PUBLISH.
func (m *Publish) Append(b []byte, v Version) []byte {
	flags := m.QoS << 1
	if m.Dup {
		flags |= flagDup
	}
	if m.Retain {
		flags |= flagRetain
	}
	b = appendBinary(appendHeader(b, TypePublish, flags, m.length(v)), m.Topic)
	if m.QoS > 0 {
		b = binary.BigEndian.AppendUint16(b, m.ID)
	}
	return append(m.Properties.appendTo(b, v), m.Payload...)
}

// Append appends a PUBACK, PUBREC, PUBCOMP, PINGRESP or DISCONNECT.
func (m *Control) Append(b []byte, t Type, v Version) []byte {
	length, explains := 2*int(min(m.ID, 1)), v == V5 && m.Reason != Success
	if explains {
		length += 1 + m.Properties.size(v)
	}
	b = appendHeader(b, t, 0, length)
	if m.ID != 0 {
		b = binary.BigEndian.AppendUint16(b, m.ID)
	}
	if explains {
		b = m.Properties.appendTo(append(b, byte(m.Reason)), v)
	}
	return b
}

// AppendAnswer appends the SUBACK or UNSUBACK, with one reason for each filter.
func (m *Subscribe) AppendAnswer(b []byte, v Version, reasons []Reason, p Properties) []byte {
	t := TypeSuback
	if m.options == 0 {
		t = TypeUnsuback
		if v != V5 {
			reasons = nil
		}
	}
	b = binary.BigEndian.AppendUint16(appendHeader(b, t, 0, 2+p.size(v)+len(reasons)), m.ID)
	b = p.appendTo(b, v)
	for _, r := range reasons {
		if v != V5 {
			r = min(r, Unspecified)
		}
		b = append(b, byte(r))
	}
	return b
}
