package brokertest

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// The record is ready until its rejection is applied, so it is both deleted and marked as a dead letter.
func TestDeletingARecordAsItIsRejected(t *testing.T) {
	n := Start(t, Options{})
	dead, q := n.CreateQueue("dead"), n.CreateQueue("q", deadTo("dead"))
	mustPublish(t, n, q, "m0", "m1")
	w := work(t, n, q, nil)
	n.Queues.Settle(w.session, queues.Reject, w.leases[:1], nil)
	var deleted int64
	q.Discard(nil, []record.Offset{0}, []int{2}, func(count int64, _ error) { deleted = count })
	n.Settle()
	w.settle(queues.Reject, 1, 2)
	if deleted != 1 {
		t.Fatalf("%d records were deleted", deleted)
	}
	want(t, "the later dead letter", history(t, n, dead), "m1 q/rejected/1/q")
}
