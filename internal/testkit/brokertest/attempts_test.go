package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// attempt gives a Receive an attempt id, so that it can be repeated.
func attempt(name string) func(*queues.ReceiveSpec) {
	return func(s *queues.ReceiveSpec) { s.Owner, s.Again = name, true }
}

// A client that missed the answer repeats its receive and gets the same messages, even from the
// next leader.
func TestRepeatedReceive(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.Grouped = true })
	keyed(t, n, q, "a.0", "a.1", "b.0", "b.1", "c.0")
	l := trackLeases(t, n)
	want(t, "the first", *l.receive(q, 2, 60_000, attempt("x")), "a.0 a.1")
	first := l.leases["a.1"]
	n.Advance(50 * time.Second)
	want(t, "again", *l.receive(q, 2, 60_000, attempt("x")), "a.0* a.1*")
	if l.leases["a.1"] != first {
		t.Errorf("the lease was %v and is %v", first, l.leases["a.1"])
	}
	want(t, "another", *l.receive(q, 1, 300_000, attempt("y")), "b.0")
	n.Advance(50 * time.Second) // past the first lease's original deadline

	n = n.Crash(true)
	n.Settle()
	q, l.n = n.Queue("", "q"), n
	want(t, "after a crash", *l.receive(q, 2, 60_000, attempt("x")), "a.0* a.1*")
	want(t, "settled", l.settle(q, queues.Accept, "a.0"), "")
	want(t, "one is gone", *l.receive(q, 2, 60_000, attempt("x")), "c.0")
	want(t, "extended", l.answers(func(ids []queues.LeaseID, done func([]error, error)) { q.Extend(nil, ids, 350_000, 0, done) }, "b.0"), "")
	want(t, "one has changed", *l.receive(q, 1, 60_000, attempt("y")), "")
	n.Advance(61 * time.Second)
	want(t, "its time has passed", *l.receive(q, 3, 60_000, attempt("x")), "a.1*1 c.0*1")
	for range 5 {
		n.Advance(59 * time.Second)
		want(t, "once more", *l.receive(q, 3, 60_000, attempt("x")), "a.1*1 c.0*1")
	}
	n.Advance(10 * time.Second)
	want(t, "after five minutes it is a new one", *l.receive(q, 3, 60_000, attempt("x")), "b.0*1 b.1")
}
