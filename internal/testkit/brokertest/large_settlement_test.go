package brokertest

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// A settlement of more ranges than one report holds is confirmed only after the last report.
func TestALargeSettlementIsDurableWhenConfirmed(t *testing.T) {
	const batches, each = 100, 1000
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	for range batches {
		if err := publish(t, n, queues.BatchInfo{Bytes: each}, Batch(slices.Repeat([]string{"m"}, each)...), q); err != nil {
			t.Fatal(err)
		}
	}
	w := work(t, n, q, credit(batches*each))
	var scattered []queues.LeaseID
	for pair := range slices.Chunk(w.leases, 2) {
		scattered = append(scattered, pair[0])
	}
	confirmed := false
	n.Queues.Settle(w.session, queues.Accept, scattered, func(err error) { confirmed = err == nil })
	for !confirmed {
		if !n.Step() {
			t.Fatal("the settlement is not confirmed")
		}
	}
	n = n.Crash(false)
	n.Settle()
	want(t, "after a power cut", counts(n.Queue("", "q")), "ready 50000 unacked 0")
}
