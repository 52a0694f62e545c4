package rabbit_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// A client with a heartbeat of 2 s falls silent. The server sends heartbeats on time, and
// closes the connection after two missed client heartbeats, even if its reader was woken in
// between.
func TestHeartbeats(t *testing.T) {
	s := server(t, openBroker(t), nil)
	synctest.Test(t, func(t *testing.T) {
		client, nc := net.Pipe()
		c := s.NewConn(nc)
		served := make(chan struct{})
		go c.Serve(func() { close(served) })
		go func() {
			for _, b := range [][]byte{
				[]byte(wire.ProtocolHeader),
				wire.AppendMethod(nil, 0, &wire.ConnectionStartOk{
					Mechanism: []byte("PLAIN"), Response: []byte("\x00guest\x00guest"), Locale: []byte("en_US"),
				}),
				wire.AppendMethod(nil, 0, &wire.ConnectionTuneOk{ChannelMax: offerChannelMax, FrameMax: offerFrameMax, Heartbeat: 2}),
				wire.AppendMethod(nil, 0, &wire.ConnectionOpen{VirtualHost: []byte("/")}),
			} {
				_, _ = client.Write(b)
			}
			for range 3 {
				<-time.After(1500 * time.Millisecond)
				_, _ = client.Write(wire.AppendHeartbeat(nil))
			}
			<-time.After(time.Second)
			c.InterruptRead()
		}()
		start := time.Now()
		beats := 0
		for b := []byte(nil); ; {
			f, n, ok, err := wire.ParseFrame(b, 0)
			if err != nil {
				t.Fatal(err)
			}
			if ok {
				b = b[n:]
				if f.Type == wire.FrameHeartbeat {
					beats++
				}
				continue
			}
			more := make([]byte, 4096)
			n, err = client.Read(more)
			if errors.Is(err, io.EOF) {
				break
			}
			b = append(b, more[:n]...)
		}
		if ended := time.Since(start); ended < 8500*time.Millisecond || ended > 10*time.Second {
			t.Errorf("ended after %v: the last heartbeat came after 4.5 s", ended)
		}
		if beats < 7 {
			t.Errorf("%d heartbeats of the server in 9 s", beats)
		}
		<-served
	})
}

// A client falls silent while the server is writing to it. The connection closes at the
// heartbeat timeout, not at the write timeout.
func TestSilentClientThatDoesNotRead(t *testing.T) {
	s := server(t, openBroker(t), nil)
	synctest.Test(t, func(t *testing.T) {
		client, nc := net.Pipe()
		defer client.Close()
		c := s.NewConn(nc)
		if _, _, err := c.Driver().Feed(login("\x00guest\x00guest", 2)); err != nil || c.Driver().Phase() != rabbit.Running {
			t.Fatal("the login is refused", err)
		}
		start := time.Now()
		c.Serve(func() {})
		if ended := time.Since(start); ended > 6*time.Second {
			t.Errorf("ended after %v, with a heartbeat of 2 s", ended)
		}
	})
}

// A client that timed out but is still alive gets an error on its first write, not only on its
// second.
func TestSilentClientIsReset(t *testing.T) {
	s := server(t, openBroker(t), nil)
	c, client := accepted(t, s)
	c.Driver().SetPhase(rabbit.Greeting)
	s.SetHandshakeTime(time.Millisecond)
	c.Serve(func() {})
	if _, err := client.Write([]byte("A")); err == nil {
		t.Error("the client can write to a connection that was given up")
	}
}
