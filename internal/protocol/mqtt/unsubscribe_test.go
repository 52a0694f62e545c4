package mqtt

import (
	"log/slog"
	"net"
	"runtime"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/testkit/mqttpackets"
)

// connectWatched is connect that also returns the server's side of the connection.
func (n *node) connectWatched(id string, properties wire.Properties) (*peer, *connection) {
	accepted := make(chan *connection, 1)
	listener := n.server.shared.NewListener(slog.New(slog.DiscardHandler), rabbit.FromNothing, func(client *rabbit.Client) rabbit.Protocol {
		c := n.server.newConnection(client)
		accepted <- c
		return c
	})
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.Fatal(err)
	}
	go listener.Serve(socket)
	n.Cleanup(func() {
		socket.Close()
		listener.Shutdown(n.Context())
	})
	other := *n
	other.address = socket.Addr().String()
	return other.connect(id, properties), <-accepted
}

// The queue is deleted after the reader has read the UNSUBSCRIBE, and before it handles it.
func TestUnsubscribingFromADeletedQueueWithAHeldDelivery(t *testing.T) {
	n := start(t)
	s, c := n.connectWatched("s", number(wire.ReceiveMaximum, 1))
	s.subscribe("own", 1).subscribe("$share/g/t", 1).ping()
	p, shared := n.connect("p"), n.broker.Queue("/", "mqtt-share-g/t")
	p.publish(msg("own", "fills the window", 1))
	ack := wire.Control{ID: s.receive("fills the window").ID}
	p.publish(msg("t", "held", 1))
	for shared.Stats().Unacked == 0 {
		if err := broker.Await(shared.Recount); err != nil {
			t.Fatal(err)
		}
		runtime.Gosched()
	}

	input := slices.Concat(mqttpackets.Unsubscribe(wire.V5, "$share/g/t"), ack.Append(nil, wire.TypePuback, wire.V5))
	c.Post(func() {
		_, err := broker.AwaitValue(func(done func(int64, error)) { n.broker.DeleteQueue(nil, shared, false, false, done) })
		if err != nil {
			t.Error(err)
		}
		c.Feed(input)
	})
	s.expect(wire.TypeUnsuback, wire.Success)
	s.expect(wire.TypeDisconnect, wire.Administrative)
}
