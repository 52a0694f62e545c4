package cluster

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
	"github.com/polylog-mq/polylog/test/harness"
)

var stompTabs = flag.Int("stomp-tabs", 60, "how many browser tabs TestSTOMP opens and closes")

func TestSTOMP(t *testing.T) {
	t.Parallel()
	servers := three(t, harness.WithSTOMP)
	until(t, servers[1], "spread", spread)
	noQueuesLeft := func() {
		eventually(t, "the subscriptions' queues are deleted", func() bool {
			out, _, code := servers[1].CLI("", "queue", "list")
			return code == 0 && !strings.Contains(out, "stomp-subscription-")
		})
	}
	const browsers = 30
	var all sync.WaitGroup
	began := time.Now()
	for i := range uint64(browsers) {
		all.Go(func() {
			for range *stompTabs / browsers {
				visit(t, servers[i%3+1])
			}
		})
	}
	all.Wait()
	noQueuesLeft()
	t.Logf("%.0f tabs a second", float64(*stompTabs)/time.Since(began).Seconds())

	// Another node routes by a subscription as soon as it has its receipt.
	reader, writer := stompclient.Connect(t, servers[2].Address("stomp")), stompclient.Connect(t, servers[3].Address("stomp"))
	for i := range 20 {
		reader.Ask(fmt.Sprintf("SUBSCRIBE|destination:/topic/%d|receipt:1", i), "RECEIPT")
		writer.Send(fmt.Sprintf("SEND|destination:/topic/%d", i))
		reader.Expect("MESSAGE")
	}
	// A client that hangs up after its last frame loses nothing, although its queue is new.
	writer.Send("SEND|destination:/queue/parting||last")
	check(t, writer.Close())
	reader.Ask("SUBSCRIBE|destination:/queue/parting|ack:client", "MESSAGE||last")

	safe(t, servers[1], 2)
	servers[2].Kill()
	servers[2].Restart()
	noQueuesLeft()
	stompclient.Connect(t, servers[3].Address("stomp")).Ask("SUBSCRIBE|destination:/queue/parting", "MESSAGE||last")
}

// visit connects, subscribes and leaves without DISCONNECT, like a browser's tab.
func visit(t *testing.T, s *harness.Server) {
	ws, _, err := websocket.Dial(t.Context(), "ws://"+s.Address("stomp-ws")+"/ws", nil) //nolint:bodyclose // the library closes it
	check(t, err)
	c := stompclient.New(t, websocket.NetConn(t.Context(), ws, websocket.MessageText))
	c.Ask("CONNECT|accept-version:1.2", "CONNECTED")
	c.Ask("SUBSCRIBE|destination:/topic/prices|id:1|receipt:1", "RECEIPT")
	check(t, c.Close())
}
