package client

import (
	"bytes"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// peer is the server's side of a connection, played by a test.
type peer struct {
	t   *testing.T
	nc  net.Conn
	buf []byte
}

// meet logs a client in to a peer that asks for a heartbeat of 8 seconds.
func meet(t *testing.T) (*Conn, *peer) {
	t.Helper()
	ours, theirs := net.Pipe()
	p := &peer{t: t, nc: theirs}
	go func() {
		p.expect("header")
		p.send(&wire.ConnectionStart{VersionMinor: 9, Mechanisms: []byte("AMQPLAIN PLAIN")})
		p.expect("connection.start-ok")
		p.send(&wire.ConnectionTune{ChannelMax: 10, FrameMax: wire.MinFrameMax, Heartbeat: 8})
		p.expect("connection.tune-ok")
		p.expect("connection.open")
		p.send(&wire.ConnectionOpenOk{})
		p.expect("channel.open")
		p.send(&wire.ChannelOpenOk{})
	}()
	c, err := Open(t.Context(), ours, &Login{Vhost: "/", User: "u", Password: "p", Heartbeat: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	t.Cleanup(func() { theirs.Close() })
	return c, p
}

func (p *peer) write(b []byte) {
	if _, err := p.nc.Write(b); err != nil {
		p.t.Errorf("the peer writes: %v", err)
	}
}

// send sends a method on the channel that it belongs to.
func (p *peer) send(m wire.Method) {
	channel := uint16(1)
	if m.ID().Class() == wire.IDConnectionStart.Class() {
		channel = 0
	}
	p.write(wire.AppendMethod(nil, channel, m))
}

// expect reads the next frame, which must match want: a method name, "heartbeat", or "header"
// for the protocol header.
func (p *peer) expect(want string) {
	for {
		got, n := "", 0
		if want == "header" && len(p.buf) >= len(wire.ProtocolHeader) {
			got, n = "header", len(wire.ProtocolHeader)
		} else if f, size, ok, _ := wire.ParseFrame(p.buf, 0); ok && want != "header" {
			got, n = "heartbeat", size
			if id, _, ok := wire.SplitMethod(f.Payload); ok {
				got = id.String()
			}
		}
		if n > 0 {
			p.buf = p.buf[n:]
			if got != want {
				p.t.Errorf("the client sent %s, want %s", got, want)
			}
			return
		}
		b := make([]byte, 4096)
		n, err := p.nc.Read(b)
		if err != nil {
			p.t.Errorf("waiting for %s: %v", want, err)
			return
		}
		p.buf = append(p.buf, b[:n]...)
	}
}

// Message content arrives intact, however it is split into frames and reads.
func TestContents(t *testing.T) {
	c, p := meet(t)
	long := bytes.Repeat([]byte("0123456789"), 2000)
	bodies := [][]byte{nil, []byte("short"), long, []byte("last")}
	go func() {
		var b []byte
		for i, body := range bodies {
			b = wire.AppendMethod(b, 1, &wire.BasicDeliver{DeliveryTag: uint64(i + 1), RoutingKey: []byte("key")})
			b = wire.AppendContentHeader(b, 1, uint64(len(body)), &field.Properties{Flags: field.HasType, Type: []byte("type")})
			b = wire.AppendBody(wire.AppendHeartbeat(b), 1, body, wire.MinFrameMax)
		}
		for ; len(b) > 1000; b = b[1000:] {
			p.write(b[:1000])
		}
		p.write(b)
	}()
	for i, want := range bodies {
		id, args, err := c.Next()
		if err != nil || id != wire.IDBasicDeliver {
			t.Fatalf("%s, %v", id, err)
		}
		m, err := c.Content()
		if err != nil || !bytes.Equal(m.Body, want) {
			t.Fatalf("message %d: %d bytes, %v, want %d", i, len(m.Body), err, len(want))
		}
		var d wire.BasicDeliver
		var properties field.Properties
		if d.Parse(args) != nil || d.DeliveryTag != uint64(i+1) || string(d.RoutingKey) != "key" {
			t.Errorf("the method did not survive its content: %+v", d)
		}
		if properties.Parse(m.Properties) != nil || string(properties.Type) != "type" {
			t.Errorf("the properties did not survive the body: %+v", properties)
		}
	}
}

// A channel that the server has closed can be reopened.
func TestReopen(t *testing.T) {
	c, p := meet(t)
	go func() {
		p.expect("queue.declare")
		p.send(&wire.ChannelClose{ReplyCode: 404, ReplyText: []byte("NOT_FOUND - no queue")})
		p.expect("channel.close-ok")
		p.expect("channel.open")
		p.send(&wire.ChannelOpenOk{})
		p.expect("connection.close")
		p.send(&wire.BasicCancelOk{}) // already in transit
		p.send(&wire.ConnectionCloseOk{})
	}()
	err := c.Call(&wire.QueueDeclare{Queue: []byte("q"), Passive: true}, &wire.QueueDeclareOk{})
	closed, ok := errors.AsType[*ClosedError](err)
	if !ok || !closed.Channel || closed.Code != 404 || closed.Explanation() != "no queue" {
		t.Fatalf("%+v", err)
	}
	if err := c.Reopen(); err != nil {
		t.Fatal(err)
	}
	c.Finish()
	if id, _, err := c.Next(); id != wire.IDBasicCancelOk || err != nil {
		t.Errorf("%s, %v", id, err)
	}
	if _, _, err := c.Next(); !errors.Is(err, ErrFinished) {
		t.Errorf("%v, want the end", err)
	}
}

// An idle client sends heartbeats, and disconnects from a server that sends none.
func TestHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := meet(t)
		began := time.Now()
		go func() {
			for range 5 {
				p.expect("heartbeat")
				p.write(wire.AppendHeartbeat(nil))
			}
			for range 4 { // the client keeps sending heartbeats
				p.expect("heartbeat")
			}
		}()
		_, _, err := c.Next()
		if nerr, ok := errors.AsType[net.Error](err); !ok || !nerr.Timeout() {
			t.Fatalf("%v, want a timeout", err)
		}
		if got := time.Since(began); got != 40*time.Second {
			t.Errorf("given up after %s, want 5 heartbeats 4 s apart and 20 s of silence", got)
		}
	})
}

// A link delays its writes while Buffered is true.
func TestBufferedIgnoresHeartbeats(t *testing.T) {
	c, p := meet(t)
	ack := wire.AppendHeartbeat(wire.AppendMethod(nil, Channel, &wire.BasicAck{DeliveryTag: 1}))
	go p.write(bytes.Repeat(ack, 2))
	for _, want := range []bool{true, false} {
		if _, _, err := c.Next(); err != nil || c.Buffered() != want {
			t.Fatalf("Buffered is %v, want %v; error: %v", c.Buffered(), want, err)
		}
	}
}
