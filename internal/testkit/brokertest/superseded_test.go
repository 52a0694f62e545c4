package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

func TestSupersededLeaseAccepts(t *testing.T) {
	q, l := startFIFO(t, func(s *queues.QueueSettings) { s.Grouped = false })
	mustPublish(t, l.n, q, "held", "expired", "released", "kept")
	l.receive(q, 10, 1000, nil)
	first := trackLeases(t, l.n)
	first.leases, l.leases = l.leases, first.leases
	l.n.Advance(1100 * time.Millisecond)
	want(t, "again", *l.receive(q, 10, 10_000, nil), "held*1 expired*1 released*1 kept*1")
	want(t, "later outcomes", l.extend(q, 0, "expired")+l.settle(q, queues.Release, "released"), "")

	want(t, "only an Accept", first.settle(q, queues.Reject, "kept"), "kept: the lease has another owner. ")
	older := first.leases["kept"]
	older.Term--
	first.leases["older than its record"] = older // as after a recovery that has reused the offset
	want(t, "another record's lease", first.settle(q, queues.Accept, "older than its record"),
		"older than its record: the lease has another owner. ")
	want(t, "accepted", first.settle(q, queues.Accept, "held", "expired", "released", "held"), "held: the record is settled. ")
	want(t, "counts", counts(q), "ready 0 unacked 1")
	if bytes := q.Stats().Bytes; bytes != int64(len("kept")) {
		t.Errorf("the queue counts %d bytes", bytes)
	}
	want(t, "account", l.n.accountOf("q"), "4 = 1 held + 3 acknowledged")
}

func TestRaisedDelayAppliesToVisibleMessages(t *testing.T) {
	q, l := startFIFO(t, nil)
	for _, v := range []string{"a.0", "b.0", "b.1"} {
		keyed(t, l.n, q, v)
		l.n.Advance(100 * time.Second)
	}
	s := q.OwnSettings()
	s.Delay = 250_000
	if err := changed(l.n, q, metadata.QueueChange{Settings: &s}); err != nil {
		t.Fatal(err)
	}
	want(t, "sent 300 s ago", *l.receive(q, 10, 3_600_000, nil), "a.0")
	want(t, "the others are delayed", counts(q), "ready 0 unacked 1")
	waiting := l.receive(q, 10, 3_600_000, func(s *queues.ReceiveSpec) { s.Wait = time.Hour })
	l.n.Advance(45 * time.Second)
	want(t, "sent 245 s ago", *waiting, "waits")
	l.n.Advance(10 * time.Second)
	want(t, "sent 255 s ago", *waiting, "b.0")
	want(t, "settled", l.settle(q, queues.Accept, "b.0"), "")
	want(t, "sent 155 s ago", *l.receive(q, 10, 3_600_000, nil), "")
	l.n.Advance(100 * time.Second)
	want(t, "the last", *l.receive(q, 10, 3_600_000, nil), "b.1")
}
