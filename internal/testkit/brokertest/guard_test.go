package brokertest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// right is a reader's right, which a test withdraws.
type right struct{ withdrawn bool }

func (r *right) AccessVersion() uint64 {
	if r.withdrawn {
		return 1
	}
	return 0
}

func (r *right) guard() *guard.Guard {
	return guard.New(r, func() error {
		if r.withdrawn {
			return access.ErrDenied
		}
		return nil
	})
}

// atEveryPlace runs a test with a reader at a queue's leader, at a follower and at a node without a replica.
func atEveryPlace(t *testing.T, test func(t *testing.T, leader, reader *Node, queue string)) {
	t.Helper()
	c := newSpread(t)
	leader := c.nodes[1]
	for _, at := range []record.NodeID{1, 2, 4} {
		for _, single := range []bool{false, true} {
			name := fmt.Sprintf("node-%d-single-%t", at, single)
			id := leader.CreateQueue(name, func(s *queues.QueueSettings) { s.SingleActive = single }).Partition().Shard()
			c.place(id, []record.NodeID{1}, 2, 3)
			c.place(id, []record.NodeID{1, 2, 3})
			t.Run(name, func(t *testing.T) { test(t, leader, c.nodes[at], name) })
		}
	}
}

// readsAs returns the values that a consumer has received, whether or not they are marked as redelivered.
func readsAs(w *worker) string {
	w.n.Advance(time.Second)
	return strings.ReplaceAll(w.take(), "*", "")
}

func TestRefusedNoAckConsumerLeavesItsRecordsToOthers(t *testing.T) {
	atEveryPlace(t, func(t *testing.T, leader, reader *Node, queue string) {
		q, r := leader.Queue("", queue), new(right)
		refused := work(t, reader, reader.Queue("", queue), func(s *queues.ConsumerSpec) { s.NoAck, s.Guard = true, r.guard() })
		other := work(t, leader, q, func(s *queues.ConsumerSpec) { s.Priority = -1 })
		mustPublish(t, leader, q, "a", "b")
		want(t, "with the right", readsAs(refused), "a b")
		want(t, "which settles them", counts(q), "ready 0 unacked 0")

		r.withdrawn = true
		mustPublish(t, leader, q, "c", "d")
		want(t, "without the right", readsAs(refused), "")
		want(t, "the other consumer", readsAs(other), "c d")
		if !errors.Is(refused.ended, access.ErrDenied) {
			t.Errorf("the consumer has ended with %v", refused.ended)
		}
	})
}

func TestRefusedNoAckGetLeavesItsRecordToOthers(t *testing.T) {
	atEveryPlace(t, func(t *testing.T, leader, reader *Node, queue string) {
		q, r, session := leader.Queue("", queue), new(right), reader.Queues.OpenSession()
		get := func() (answer string) {
			reader.Queue("", queue).Get(session, true, r.guard(), func(d *queues.Delivery, _ int64, ok bool, err error) {
				answer = fmt.Sprint(err)
				if ok {
					answer = string(d.Record.Value)
				}
			})
			reader.Advance(time.Second)
			return answer
		}
		mustPublish(t, leader, q, "a", "b")
		want(t, "with the right", get(), "a")
		r.withdrawn = true
		want(t, "without the right", get(), access.ErrDenied.Error())
		want(t, "the queue", counts(q), "ready 1 unacked 0")
		want(t, "another consumer", readsAs(work(t, leader, q, nil)), "b")
	})
}
