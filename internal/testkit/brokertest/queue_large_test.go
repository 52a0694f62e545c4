package brokertest

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// A message larger than a WAL file gets its own file if the disk has room, and survives a
// crash.
func TestLargeMessage(t *testing.T) {
	n := Start(t, Options{}) // with files of 1 MiB
	q := n.CreateQueue("q")
	large := strings.Repeat("x", 5<<20)
	mustPublish(t, n, q, "before", large, "after")

	n = n.Crash(true)
	n.Settle()
	q = n.Queue("", "q")
	w := work(t, n, q, nil)
	if got := w.take(); got != "before "+large+" after" {
		t.Fatalf("%d bytes came after a crash", len(got))
	}
	w.settle(queues.Accept, 0, 3)

	u, err := n.Mem.GetDiskUsage("data")
	if err != nil {
		t.Fatal(err)
	}
	n.Mem.SetQuota(int64(u.UsedBytes) + 8*int64(len(large)))
	if err := publish(t, n, queues.BatchInfo{Bytes: int64(len(large))}, Batch(large), q); !errors.Is(err, broker.ErrNoRoom) {
		t.Errorf("on a disk that may not have room: %v", err)
	}
	mustPublish(t, n, q, "a small one has room")
	want(t, "counts", counts(q), "ready 0 unacked 1")
}
