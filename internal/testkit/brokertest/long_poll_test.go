package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// TestLongPollKeepsItsDeadlineAtANewLeader polls at the old leader, the new one, and a node without a replica.
func TestLongPollKeepsItsDeadlineAtANewLeader(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	id := n.CreateQueue("q").Partition().Shard()
	c.place(id, []record.NodeID{1}, 2, 3)
	c.place(id, []record.NodeID{1, 2, 3})
	polls := map[record.NodeID]*receipt{1: {}, 2: {}, 4: {}}
	for at, r := range polls {
		c.nodes[at].Queue("", "q").Receive(&queues.ReceiveSpec{
			Max:  1,
			For:  1000,
			Wait: 20 * time.Second,
			Done: func(got []queues.Delivery, err error) {
				*r = receipt{true, got, err}
			},
		})
	}
	n.Advance(15 * time.Second)
	c.lead(id, 2)
	for _, want := range []bool{false, true} {
		n.Advance(3 * time.Second)
		for at, r := range polls {
			if r.answered != want || r.err != nil {
				t.Errorf("at node %d: %+v, want answered to be %t", at, *r, want)
			}
		}
	}
}
