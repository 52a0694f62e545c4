// Package mqttpackets is an MQTT client for tests that choose every packet.
package mqttpackets

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
)

// Client is a connection.
type Client struct {
	net.Conn
	Version wire.Version
	tb      testing.TB
	in      *bufio.Reader
}

// Packet is any packet from the server. Its Type is 0 if the server has closed the connection.
type Packet struct {
	Type wire.Type
	wire.Publish
	Reason  wire.Reason // of SUBACK and UNSUBACK: for the first filter
	Present bool
}

// Dial opens a connection, which ends with the test.
func Dial(tb testing.TB, address string, v wire.Version) *Client {
	tb.Helper()
	nc, err := new(net.Dialer).DialContext(tb.Context(), "tcp", address)
	if err != nil {
		tb.Fatal(err)
	}
	_ = nc.SetDeadline(time.Now().Add(time.Minute))
	tb.Cleanup(func() { _ = nc.Close() })
	return &Client{nc, v, tb, bufio.NewReader(nc)}
}

// Send writes packets at once. Next shows whether the connection has ended.
func (c *Client) Send(packets ...[]byte) { _, _ = c.Write(slices.Concat(packets...)) }

// Ask sends a packet, and returns the server's next one.
func (c *Client) Ask(packet []byte) Packet {
	c.tb.Helper()
	c.Send(packet)
	return c.Next()
}

// Next returns the server's next packet.
func (c *Client) Next() Packet {
	c.tb.Helper()
	first, err1 := c.in.ReadByte()
	size, err2 := binary.ReadUvarint(c.in)
	body := make([]byte, size)
	_, err3 := io.ReadFull(c.in, body)
	if err := errors.Join(err1, err2, err3); errors.Is(err, os.ErrDeadlineExceeded) {
		c.tb.Fatal("the server has sent nothing")
	} else if err != nil {
		return Packet{}
	}
	return parse(first, body, c.Version)
}

func parse(first byte, body []byte, v wire.Version) Packet {
	p := Packet{Type: wire.Type(first >> 4)}
	take := func(n int) (b []byte) { b, body = body[:n], body[n:]; return b }
	short := func() uint16 { return binary.BigEndian.Uint16(take(2)) }
	reason := func() {
		if len(body) > 0 {
			p.Reason = wire.Reason(take(1)[0])
		}
	}
	listsReasons := p.Type == wire.TypeSuback || p.Type == wire.TypeUnsuback
	switch p.Type {
	case wire.TypeConnack:
		p.Present = take(1)[0] == 1
	case wire.TypePublish:
		p.QoS, p.Dup, p.Retain, p.Topic = first>>1&3, first&8 != 0, first&1 != 0, take(int(short()))
		if p.QoS > 0 {
			p.ID = short()
		}
	case wire.TypeDisconnect, wire.TypePingresp:
	default:
		p.ID = short()
	}
	if p.Type != wire.TypePublish && !listsReasons {
		reason()
	}
	if size, n := binary.Uvarint(body); v == wire.V5 {
		p.Properties = take(n + int(size))[n:]
	}
	p.Payload = body
	if listsReasons {
		reason()
	}
	return p
}

func packet(first byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

func text(b []byte) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...) }

func properties(v wire.Version, p wire.Properties) []byte {
	if v != wire.V5 {
		return nil
	}
	return append(binary.AppendUvarint(nil, uint64(len(p))), p...)
}

// Connect encodes a CONNECT.
func Connect(m *wire.Connect) []byte {
	name, flags, rest := "MQTT", m.Will.QoS<<3, slices.Concat(properties(m.Version, m.Properties), text(m.ClientID))
	if m.Version == wire.V31 {
		name = "MQIsdp"
	}
	add := func(present bool, flag byte, parts ...[]byte) {
		if present {
			flags, rest = flags|flag, append(rest, slices.Concat(parts...)...)
		}
	}
	add(m.CleanStart, 0x02)
	add(m.HasWill, 0x04, properties(m.Version, m.Will.Properties), text(m.Will.Topic), text(m.Will.Payload))
	add(m.Will.Retain, 0x20)
	add(m.User != nil, 0x80, text(m.User))
	add(m.Password != nil, 0x40, text(m.Password))
	level := m.Version
	if m.Bridge {
		level |= wire.BridgeBit
	}
	return packet(0x10, text([]byte(name)), binary.BigEndian.AppendUint16([]byte{byte(level), flags}, m.KeepAlive), rest)
}

// Subscribe encodes a SUBSCRIBE for one filter.
func Subscribe(v wire.Version, filter string, o wire.Options, p wire.Properties) []byte {
	return packet(0x82, []byte{0, 1}, properties(v, p), text([]byte(filter)), []byte{byte(o)})
}

// Release encodes a PUBREL.
func Release(id uint16) []byte { return packet(0x62, binary.BigEndian.AppendUint16(nil, id)) }

// Unsubscribe encodes an UNSUBSCRIBE for one filter.
func Unsubscribe(v wire.Version, filter string) []byte {
	return packet(0xa2, []byte{0, 1}, properties(v, nil), text([]byte(filter)))
}
