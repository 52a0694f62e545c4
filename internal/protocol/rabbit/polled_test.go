package rabbit_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// dialer is a raw AMQP client on a socket.
type dialer struct {
	net.Conn
	t  *testing.T
	in []byte
}

// listening runs a server on a socket until the test ends.
func listening(t *testing.T, s *amqp.Server) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() { _ = s.Serve(l) }()
	return l.Addr().String()
}

// login returns the bytes that a client sends to open a connection.
func login(as string, heartbeat uint16) []byte {
	b := []byte(wire.ProtocolHeader)
	for _, m := range []wire.Method{
		&wire.ConnectionStartOk{Mechanism: []byte("PLAIN"), Response: []byte(as), Locale: []byte("en_US")},
		&wire.ConnectionTuneOk{ChannelMax: 10, FrameMax: offerFrameMax, Heartbeat: heartbeat},
		&wire.ConnectionOpen{VirtualHost: []byte("/")},
	} {
		b = wire.AppendMethod(b, 0, m)
	}
	return b
}

// dial opens a connection and channel 1 in confirm mode, and declares the queue q.
func dial(t *testing.T, addr string) *dialer {
	t.Helper()
	return dialAs(t, addr, "\x00guest\x00guest")
}

// dialAs is dial with a name and password.
func dialAs(t *testing.T, addr, as string) *dialer {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	d := &dialer{Conn: nc, t: t}
	b := login(as, 0)
	for _, m := range []wire.Method{&wire.ChannelOpen{}, &wire.QueueDeclare{Queue: []byte("q"), Durable: true}, &wire.ConfirmSelect{}} {
		b = wire.AppendMethod(b, 1, m)
	}
	d.write(b)
	d.until(wire.IDConfirmSelectOk)
	return d
}

func (d *dialer) write(b []byte) {
	d.t.Helper()
	if _, err := d.Write(b); err != nil {
		d.t.Fatal(err)
	}
}

// next returns the next method and its arguments.
func (d *dialer) next() (wire.ID, []byte) {
	d.t.Helper()
	for {
		f, n, ok, err := wire.ParseFrame(d.in, 0)
		if err != nil {
			d.t.Fatal(err)
		}
		if ok {
			d.in = d.in[n:]
			if id, args, ok := wire.SplitMethod(f.Payload); ok && f.Type == wire.FrameMethod {
				return id, args
			}
			continue
		}
		more := make([]byte, 4096)
		n, err = d.Read(more)
		if err != nil {
			d.t.Fatal(err)
		}
		d.in = append(d.in, more[:n]...)
	}
}

// until reads frames until the given method arrives, and returns that method's arguments.
func (d *dialer) until(want wire.ID) (args []byte) {
	d.t.Helper()
	for {
		if id, args := d.next(); id == want {
			return args
		}
	}
}

// confirmed reads acks until n publishes are confirmed.
func (d *dialer) confirmed(n uint64) {
	d.t.Helper()
	for told := uint64(0); told < n; {
		tag := binary.BigEndian.Uint64(d.until(wire.IDBasicAck))
		if tag <= told {
			d.t.Fatalf("%d is confirmed after %d", tag, told)
		}
		told = tag
	}
}

func toQ(body string) []byte {
	return message0(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, body)
}

// Frames of all sizes, split anywhere, are handled alternately by the poller and the
// connection's goroutine. None is lost, duplicated or reordered.
func TestFramesInPieces(t *testing.T) {
	s := server(t, openBroker(t), nil)
	d := dial(t, listening(t, s))
	rng := rand.New(rand.NewPCG(1, 2))
	const messages = 2000
	var all []byte
	for i := range messages {
		size := rng.IntN(200)
		if rng.IntN(50) == 0 {
			size = rng.IntN(3 * rabbit.MaxPolledRead)
		}
		all = append(all, toQ(strconv.Itoa(i)+strings.Repeat(" ", size))...)
		if rng.IntN(20) == 0 {
			all = wire.AppendMethod(all, 1, &wire.BasicQos{PrefetchCount: 1}) // the poller does not handle this method
		}
	}
	go func() {
		for len(all) > 0 {
			n := min(len(all), 1+rng.IntN(1000))
			if rng.IntN(20) == 0 {
				n = min(len(all), 1+rng.IntN(100_000))
			}
			if _, err := d.Write(all[:n]); err != nil {
				t.Error(err)
				return
			}
			all = all[n:]
		}
	}()
	d.confirmed(messages)
	p := open(t, s)
	p.channel(1)
	for i := range messages {
		p.send(1, &wire.BasicGet{Queue: []byte("q"), NoAck: true})
		expect[wire.BasicGetOk](p, 1)
		if _, body := p.content(1); strings.TrimSpace(body) != strconv.Itoa(i) {
			t.Fatalf("message %d is %.10q", i, body)
		}
	}
}

// An error that the poller finds closes the channel before later frames are handled, and the
// connection stays open.
func TestRefusedOverASocket(t *testing.T) {
	s := server(t, openBroker(t), nil)
	d := dial(t, listening(t, s))
	for range 20 {
		d.write(bytes.Join([][]byte{
			toQ("a"),
			message0(1, &wire.BasicPublish{Exchange: []byte("none")}, field.Properties{}, "b"),
			toQ("c"),
		}, nil))
		d.until(wire.IDChannelClose)
		b := wire.AppendMethod(nil, 1, &wire.ChannelCloseOk{})
		b = wire.AppendMethod(b, 1, &wire.ChannelOpen{})
		d.write(wire.AppendMethod(b, 1, &wire.ConfirmSelect{}))
		d.until(wire.IDConfirmSelectOk)
	}
	d.write(wire.AppendMethod(nil, 1, &wire.QueueDeclare{Queue: []byte("q"), Passive: true}))
	if args := d.until(wire.IDQueueDeclareOk); binary.BigEndian.Uint32(args[2:]) != 20 {
		t.Errorf("%d messages instead of 20", binary.BigEndian.Uint32(args[2:]))
	}
}

// A connection held by the poller is released when its client disconnects, and receives
// connection.close at shutdown.
func TestWhoIsLentEnds(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.SetPoller(listen.NewPoller(1))
	addr := listening(t, s)
	left, stays := dial(t, addr), dial(t, addr)
	for i := range uint64(3) {
		left.write(toQ("a"))
		stays.write(toQ("a"))
		for _, d := range []*dialer{left, stays} {
			if tag := binary.BigEndian.Uint64(d.until(wire.IDBasicAck)); tag != i+1 {
				t.Fatalf("%d is confirmed instead of %d", tag, i+1)
			}
		}
	}
	_ = left.Close()
	for end := time.Now().Add(20 * time.Second); s.OpenConns() > 1; {
		if time.Now().After(end) {
			t.Fatal("the connection of a client that has left is still open")
		}
	}
	stopped := make(chan struct{})
	go func() { s.Shutdown(t.Context()); close(stopped) }()
	stays.until(wire.IDConnectionClose)
	stays.write(wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{}))
	<-stopped
}

// After connection.close-ok the server lets the client close the socket first. Otherwise some
// clients report a failure, and amqp091-go can hang.
func TestClientClosesTheSocket(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.SetLingerTime(time.Hour)
	addr := listening(t, s)
	checkClientClosesFirst(t, s, dial(t, addr))

	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	beforeLogin := &dialer{Conn: nc, t: t}
	beforeLogin.write([]byte(wire.ProtocolHeader))
	checkClientClosesFirst(t, s, beforeLogin)
}

func checkClientClosesFirst(t *testing.T, s *amqp.Server, d *dialer) {
	t.Helper()
	d.write(wire.AppendMethod(nil, 0, &wire.ConnectionClose{ReplyCode: 200}))
	d.until(wire.IDConnectionCloseOk)
	_ = d.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if n, err := d.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after connection.close-ok: %d bytes, %v", n, err)
	}
	_ = d.Close()
	for end := time.Now().Add(20 * time.Second); s.OpenConns() > 0; {
		if time.Now().After(end) {
			t.Fatal("the connection is still open though its socket is closed")
		}
	}
}

// accepted returns the server side of an open connection, whose reader has not started, and the
// client's socket.
func accepted(t *testing.T, s *amqp.Server) (*rabbit.Conn, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := s.NewConn(nc)
	t.Cleanup(c.Abort)
	if !c.Driver().Runner().MayLend() {
		t.Skip("sockets cannot be lent on this system")
	}
	c.Driver().SetPhase(rabbit.Running)
	return c, client
}

// An idle connection is always handed to the poller, so that it keeps no buffer.
func TestQuietConnectionsRest(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.SetIdleTime(time.Millisecond)
	c, client := accepted(t, s)
	c.Driver().Runner().Read(rabbit.MaxPolledRead + 1)
	if _, err := client.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := c.ReadMore(); err != nil || c.Buffered() != 1 || c.Lendable() {
		t.Fatalf("%d bytes came, %v", c.Buffered(), err)
	}
	c.SkipBuffered()
	for i := 0; !c.Lendable(); i++ { // the read deadline may have expired before the byte arrived
		if err := c.ReadMore(); err != nil || i > 1 {
			t.Fatalf("%d reads without a byte: %v", i, err)
		}
	}
}

// The server keeps reading from a client that reads only after sending everything; otherwise
// the two would deadlock.
func TestReadsWhileItCannotWrite(t *testing.T) {
	c, client := accepted(t, server(t, openBroker(t), nil))
	c.Writer().Store(true) // simulate a blocked writer
	c.Writing().Lock()
	defer c.Writing().Unlock()
	if _, err := client.Write(wire.AppendMethod(nil, 1, &wire.ChannelOpen{})); err != nil {
		t.Fatal(err)
	}
	go c.Serve(func() {})
	select {
	case <-c.Driver().Woken(): // for the answer to channel.open
	case <-time.After(10 * time.Second):
		t.Fatal("nothing is read")
	}
}

// Messages published before the client could learn of the shutdown reach their queue, even
// without confirms.
func TestShutdownTakesInWhatIsOnItsWay(t *testing.T) {
	b := openBroker(t)
	s := server(t, b, nil)
	c, client := accepted(t, s)
	c.Driver().SetPhase(rabbit.Greeting)
	sent := login("\x00guest\x00guest", 0)
	sent = wire.AppendMethod(sent, 1, &wire.ChannelOpen{})
	sent = wire.AppendMethod(sent, 1, &wire.QueueDeclare{Queue: []byte("q")})
	for range 100 {
		sent = append(sent, toQ("x")...)
	}
	d := &dialer{Conn: client, t: t}
	d.write(sent)
	c.Drain()
	served := make(chan struct{})
	go c.Serve(func() { close(served) })
	d.until(wire.IDConnectionClose)
	d.write(wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{}))
	<-served
	if n := b.Queue("/", "q").Stats().Ready; n != 100 {
		t.Errorf("%d of 100 messages are in the queue", n)
	}
}
