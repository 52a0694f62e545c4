package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// publishWithKey publishes a batch with a deduplication key.
func publishWithKey(t *testing.T, n *Node, q *queues.Queue, key byte, value string) shard.Answer {
	t.Helper()
	p := &queues.Publish{
		Batch:   Batch(value),
		Targets: []*queues.Queue{q},
		Info:    queues.BatchInfo{Bytes: int64(len(value))},
		Done:    func(*queues.Publish) {},
	}
	p.Conditions.DedupKey[0] = key
	n.Queues.Publish(p)
	n.Settle()
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	return p.Answer
}

// Deduplication survives a crash between a publish and its answer, and a crash after a
// checkpoint.
func TestDeduplicationSurvives(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	first := publishWithKey(t, n, q, 1, "a")
	publishWithKey(t, n, q, 2, "bcd")
	for _, crash := range []bool{true, false} {
		if crash {
			n = n.Crash(false)
			n.Settle()
		} else {
			n = n.Restart()
		}
		q = n.Queue("", "q")
		if got := publishWithKey(t, n, q, 1, "a"); !got.Repeat || got.Base != first.Base || got.Time != first.Time {
			t.Errorf("the repeat: %+v, the first: %+v", got, first)
		}
	}
	want(t, "messages", counts(q), "ready 2 unacked 0")
	if s := q.Stats(); s.Bytes != 4 {
		t.Errorf("%d bytes", s.Bytes)
	}
	n.Advance(5 * time.Minute)
	if got := publishWithKey(t, n, q, 1, "a"); got.Repeat || got.Base != first.Base+2 {
		t.Errorf("after five minutes: %+v", got)
	}
}
