package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A node that has shed its clients may be too sick to release their leases, although its connection keeps returning.
func TestLeasesOfANodeThatShedsAreReleased(t *testing.T) {
	n, g := withGateway(t)
	q := g.CreateQueue("q")
	mustPublish(t, g, q, "a")
	want(t, "deliveries at the gateway", work(t, g, q, func(s *queues.ConsumerSpec) { s.Credit = 1 }).take(), "a")
	other := work(t, n, n.Queue("", "q"), nil)
	stayConnected := func() {
		for session := range uint64(4) {
			n.Linked(g.NodeID(), 0)
			n.Linked(g.NodeID(), session+2)
			n.Advance(2 * time.Second)
		}
	}
	stayConnected()
	want(t, "deliveries while the gateway is fit", other.take(), "")
	n.SetSheddingNodes([]record.NodeID{g.NodeID()})
	stayConnected()
	want(t, "deliveries once it sheds", other.take(), "a*")
}

// The lease of a Receive outlasts its node's connection, so the leader must not give it a record that cannot arrive.
func TestALongPollOfASilentNodeTakesNothing(t *testing.T) {
	n, g := withGateway(t)
	g.CreateQueue("q").Receive(&queues.ReceiveSpec{Max: 1, For: 30_000, Wait: 20 * time.Second, Done: func([]queues.Delivery, error) {}})
	n.Advance(time.Second)
	g.Halt()
	n.Linked(g.NodeID(), 0)
	n.Advance(time.Second)
	q := n.Queue("", "q")
	mustPublish(t, n, q, "a")
	want(t, "deliveries", work(t, n, q, nil).take(), "a")
}

// CreateQueue fails the test unless the answer comes at once.
func TestDefinitionsDoNotWaitForANodeThatSheds(t *testing.T) {
	n, g := withGateway(t)
	n.network.loses = func(to record.NodeID, _ *replica.Message) bool { return to == g.NodeID() }
	n.SetSheddingNodes([]record.NodeID{g.NodeID()})
	if n.CreateQueue("q") == nil || g.Queue("", "q") != nil {
		t.Error("the queue must exist at the leader, and only there")
	}
}
