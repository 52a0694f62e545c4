package rabbit_test

import (
	"runtime"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// parkedConsumer returns a connection that consumes the queue q, and has no goroutine. ended is closed when it has ended.
func parkedConsumer(t *testing.T) (c *rabbit.Conn, client *dialer, ended chan struct{}) {
	t.Helper()
	s := server(t, openBroker(t), nil)
	s.SetIdleTime(time.Millisecond)
	c, socket := accepted(t, s)
	c.Driver().SetPhase(rabbit.Greeting)
	client, ended = &dialer{Conn: socket, t: t}, make(chan struct{})
	sent := wire.AppendMethod(login("\x00guest\x00guest", 0), 1, &wire.ChannelOpen{})
	sent = wire.AppendMethod(sent, 1, &wire.QueueDeclare{Queue: []byte("q")})
	client.write(wire.AppendMethod(sent, 1, &wire.BasicConsume{Queue: []byte("q"), NoAck: true}))
	c.Serve(func() { close(ended) }) // returns when the connection is first parked
	client.until(wire.IDBasicConsumeOk)
	awaitParked(t, c)
	return c, client, ended
}

func awaitParked(t *testing.T, c *rabbit.Conn) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !c.Parked(); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("the connection keeps its goroutine")
		}
	}
}

// A parked connection serves requests and deliveries, gets all the credit that it needs, and is parked again.
func TestParkedConnectionServes(t *testing.T) {
	c, client, _ := parkedConsumer(t)
	for range 100 { // more than the first credit
		client.write(toQ("x"))
		client.until(wire.IDBasicDeliver)
		awaitParked(t, c)
	}
	client.write(wire.AppendMethod(nil, 2, &wire.ChannelOpen{}))
	client.until(wire.IDChannelOpenOk)
	awaitParked(t, c)
}

// No function that is posted while the connection parks itself is left waiting.
func TestPostRacesWithParking(t *testing.T) {
	c, _, _ := parkedConsumer(t)
	ran := make(chan struct{})
	for range 5000 {
		c.Driver().Post(func() { ran <- struct{}{} })
		select {
		case <-ran:
		case <-time.After(time.Minute):
			t.Fatal("the connection stays parked")
		}
	}
}

// A client whose input has waited in the socket during a stall of the server is not silent.
func TestStallDoesNotTimeOutClients(t *testing.T) {
	c, client, _ := parkedConsumer(t)
	stalled, sent := make(chan struct{}), make(chan struct{})
	c.Driver().Post(func() {
		close(stalled)
		<-sent
		c.Oversleep()
	})
	<-stalled
	client.write(wire.AppendMethod(nil, 2, &wire.ChannelOpen{}))
	close(sent)
	client.until(wire.IDChannelOpenOk)
}

func TestParkedConnectionEnds(t *testing.T) {
	for name, end := range map[string]func(*rabbit.Conn, *dialer){
		"the client hangs up": func(_ *rabbit.Conn, client *dialer) { _ = client.Close() },
		"the server aborts":   func(c *rabbit.Conn, _ *dialer) { c.Abort() },
		"the client is silent": func(c *rabbit.Conn, client *dialer) {
			c.Driver().Post(func() { c.Driver().Heartbeats(0, nil, 50*time.Millisecond) })
			client.write(wire.AppendMethod(nil, 2, &wire.ChannelOpen{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, client, ended := parkedConsumer(t)
			end(c, client)
			select {
			case <-ended:
			case <-time.After(time.Minute):
				t.Fatal("the connection does not end")
			}
		})
	}
}
