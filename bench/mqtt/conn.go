// Package mqtt generates MQTT 3.1.1 load. Every load fails unless all of its messages arrive.
package mqtt

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// The first bytes of packets.
const (
	connect   = 0x10
	connack   = 0x20
	publish   = 0x30
	puback    = 0x40
	subscribe = 0x82
	suback    = 0x90
)

// The flags of CONNECT.
const (
	cleanSession = 0x02
	willAtQoS1   = 0x0c
)

const (
	// PayloadBytes is the size of every message.
	PayloadBytes = 100
	// keepAlive, in seconds, outlasts every load, so that no client needs to ping.
	keepAlive = 600
	// willTopics is the parent level of the wills' topics.
	willTopics = "gone/"
)

// conn is a client's connection, for one goroutine at a time.
type conn struct {
	socket  *net.TCPConn
	in      *bufio.Reader
	out     []byte // sent before the next read from the socket
	resumed bool   // the server had a session
}

// dial connects a client. The connection is dropped when ctx ends.
func dial(ctx context.Context, addr, id string, flags byte) (*conn, error) {
	socket, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: socket.(*net.TCPConn)}
	c.in = bufio.NewReader(c)
	context.AfterFunc(ctx, c.drop)
	var will []byte
	if flags&willAtQoS1 != 0 {
		will = slices.Concat(text(willTopics+id), text("offline"))
	}
	c.out = packet(connect, text("MQTT"), []byte{4, flags, keepAlive >> 8, keepAlive & 0xff}, text(id), will)
	answer, err := c.expect(connack)
	if err == nil && answer[1] != 0 {
		err = fmt.Errorf("refused with code %d", answer[1])
	}
	if err != nil {
		c.drop()
		return nil, fmt.Errorf("connect %s: %w", id, err)
	}
	c.resumed = answer[0] == 1
	return c, nil
}

// drop resets the connection, which frees its port at once.
func (c *conn) drop() {
	_ = c.socket.SetLinger(0)
	_ = c.socket.Close()
}

func text(s string) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...) }

func packet(first byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

// message returns a PUBLISH packet. At QoS 1, its packet id is always 1.
func message(topic string, qos byte) []byte {
	return packet(publish|qos<<1, text(topic), []byte{0, 1}[:2*qos], make([]byte, PayloadBytes))
}

func (c *conn) flush() (err error) {
	if len(c.out) > 0 {
		_, err = c.socket.Write(c.out)
		c.out = c.out[:0]
	}
	return err
}

// Read sends the pending packets, and then reads from the socket.
func (c *conn) Read(b []byte) (int, error) {
	if err := c.flush(); err != nil {
		return 0, err
	}
	return c.socket.Read(b)
}

// expect reads a packet, which must start with the given byte. Its body is valid until the next call.
func (c *conn) expect(first byte) ([]byte, error) {
	got, err := c.in.ReadByte()
	if err != nil {
		return nil, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return nil, err
	}
	if got != first || size < 2 {
		return nil, fmt.Errorf("got packet %#x of %d bytes, want %#x", got, size, first)
	}
	body, err := c.in.Peek(int(size))
	_, _ = c.in.Discard(len(body)) // the bytes are buffered
	return body, err
}

func (c *conn) subscribe(filter string, qos byte) error {
	c.out = append(c.out, packet(subscribe, []byte{0, 1}, text(filter), []byte{qos})...)
	answer, err := c.expect(suback)
	if err == nil && answer[len(answer)-1] != qos {
		err = errors.New("the subscription was refused")
	}
	return err
}

// send sends packets, and waits for the given number of PUBACKs.
func (c *conn) send(packets []byte, acks byte) error {
	c.out = append(c.out, packets...)
	for range acks {
		if _, err := c.expect(puback); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	return c.flush()
}

// receive reads and acknowledges a message. It returns the topic, which is valid until the next read.
func (c *conn) receive(qos byte) ([]byte, error) {
	body, err := c.expect(publish | qos<<1)
	if err != nil {
		return nil, fmt.Errorf("receive: %w", err)
	}
	end := 2 + int(binary.BigEndian.Uint16(body))
	if end+2*int(qos) > len(body) {
		return nil, io.ErrUnexpectedEOF
	}
	if qos == 1 {
		c.out = append(c.out, puback, 2, body[end], body[end+1])
	}
	if c.in.Buffered() == 0 {
		err = c.flush()
	}
	return body[2:end], err
}
