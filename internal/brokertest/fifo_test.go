package brokertest

import (
	"fmt"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
)

// startFIFO returns a queue with message groups, and a way to receive from it.
func startFIFO(t *testing.T, change func(*broker.QueueSettings)) (*broker.Queue, *lent) {
	t.Helper()
	n := Start(t, Options{})
	s := broker.DefaultQueueSettings()
	if s.Grouped = true; change != nil {
		change(&s)
	}
	q, _, err := n.Declare(broker.QueueSpec{Name: "q", Durable: true, Settings: s})
	if err != nil {
		t.Fatal(err)
	}
	return q, lending(t, n)
}

func TestReceiveStaysWithOneGroup(t *testing.T) {
	q, l := startFIFO(t, nil)
	keyed(t, l.n, q, "a.0", "b.0", "c.0", "a.1", "b.1", "c.1", "a.2")
	want(t, "the first worker", *l.receive(q, 2, 60_000, nil), "a.0 a.1")
	want(t, "the second worker", *l.receive(q, 3, 60_000, nil), "b.0 b.1 c.0")
	want(t, "all groups are taken", *l.receive(q, 10, 60_000, nil), "")
	want(t, "settled", l.settle(q, broker.Accept, "a.0", "a.1", "c.0"), "")
	want(t, "the rest", *l.receive(q, 10, 60_000, nil), "c.1 a.2")
}

// A receive for 0 ms must not get a record twice, although its lease expires while the
// receive looks far ahead for more of the group.
func TestReceiveLooksAheadOnce(t *testing.T) {
	q, l := startFIFO(t, nil)
	keyed(t, l.n, q, "a.0")
	for i := range 20 {
		values := make([]string, 1000)
		for j := range values {
			values[j] = fmt.Sprint("b.", i*1000+j)
		}
		keyed(t, l.n, q, values...)
	}
	got := l.receive(q, 2, 0, nil)
	l.n.Advance(time.Second)
	if *got != "a.0" && *got != "a.0 b.0" {
		t.Errorf("received %s", *got)
	}
}

// Only earlier messages of a group block a message, also after a restart.
func TestReturnedMessageOvertakesLaterOnes(t *testing.T) {
	for _, crash := range []bool{false, true} {
		q, l := startFIFO(t, nil)
		keyed(t, l.n, q, "g.a", "g.b", "g.c", "g.d")
		want(t, "three", *l.receive(q, 3, 60_000, nil), "g.a g.b g.c")
		want(t, "returned", l.extend(q, 0, "g.a", "g.c"), "")
		if crash {
			l.n = l.n.Crash(true)
			l.n.Settle()
			q = l.n.Queue("", "q")
		}
		want(t, "up to the one in flight", *l.receive(q, 10, 60_000, nil), "g.a*1")
		want(t, "settled", l.settle(q, broker.Accept, "g.b"), "")
		want(t, "behind the first", *l.receive(q, 10, 60_000, nil), "")
		want(t, "settled", l.settle(q, broker.Accept, "g.a"), "")
		want(t, "the rest", *l.receive(q, 10, 60_000, nil), "g.c*1 g.d")
	}
}

func TestDelayedMessagesDoNotBlockEarlierOnes(t *testing.T) {
	q, l := startFIFO(t, func(s *broker.QueueSettings) { s.Delay = 10_000 })
	keyed(t, l.n, q, "g.0")
	l.n.Advance(6 * time.Second)
	keyed(t, l.n, q, "g.1")
	want(t, "both are delayed", *l.receive(q, 10, 60_000, nil), "")
	l.n.Advance(5 * time.Second)
	want(t, "the first is due", *l.receive(q, 10, 60_000, nil), "g.0")
}

func TestShortPollGoesOnAfterADeadLetter(t *testing.T) {
	q, l := startFIFO(t, func(s *broker.QueueSettings) { s.ReceiveLimit, s.DeadLetter, s.DeadLetterKey = 1, true, "dead" })
	dead := l.n.CreateQueue("dead")
	keyed(t, l.n, q, "g.0", "g.1", "g.2")
	want(t, "two", *l.receive(q, 2, 1000, nil), "g.0 g.1")
	l.n.Advance(1100 * time.Millisecond)
	want(t, "the next one", *l.receive(q, 1, 1000, nil), "g.2")
	want(t, "dead letters", *l.receive(dead, 10, 1000, nil), "g.0 g.1")
}

func TestChangeOfDelayAppliesToDelayedMessages(t *testing.T) {
	q, l := startFIFO(t, func(s *broker.QueueSettings) { s.Delay = 800_000 })
	setDelay := func(seconds int64) {
		s := q.OwnSettings()
		s.Delay = seconds * 1000
		if err := changed(l.n, q, broker.QueueChange{Settings: &s}); err != nil {
			t.Fatal(err)
		}
	}
	if setDelay(900); l.n.Level() != 1 {
		t.Error("the feature level was raised although no message was delayed")
	}
	for _, v := range []string{"g.0", "g.1", "g.2"} {
		keyed(t, l.n, q, v)
		l.n.Advance(100 * time.Second)
	}
	l.n = l.n.Restart() // the schedule is now in the checkpoint alone
	q = l.n.Queue("", "q")
	if setDelay(250); l.n.Level() != 2 {
		t.Error("the feature level was not raised")
	}
	want(t, "sent 300 s ago", *l.receive(q, 10, 60_000, nil), "g.0")
	want(t, "settled", l.settle(q, broker.Accept, "g.0"), "")
	setDelay(300)
	l.n = l.n.Crash(true)
	l.n.Settle()
	q = l.n.Queue("", "q")
	l.n.Advance(90 * time.Second)
	want(t, "sent 290 s ago", *l.receive(q, 10, 60_000, nil), "")
	l.n.Advance(20 * time.Second)
	want(t, "sent 310 s ago", *l.receive(q, 10, 3_600_000, nil), "g.1")
	setDelay(0)
	want(t, "settled", l.settle(q, broker.Accept, "g.1"), "")
	want(t, "no delay", *l.receive(q, 10, 3_600_000, nil), "g.2")
	l.n.Advance(20 * time.Minute)
	want(t, "the old times have no effect", counts(q), "ready 0 unacked 1")
}

func TestExtendWithAnEarlierLease(t *testing.T) {
	for grouped, result := range map[bool]string{false: "g.0*2", true: "first: the lease has another owner. "} {
		q, l := startFIFO(t, func(s *broker.QueueSettings) { s.Grouped = grouped })
		keyed(t, l.n, q, "g.0")
		l.receive(q, 1, 1000, nil)
		l.leases["first"] = l.leases["g.0"]
		l.n.Advance(1100 * time.Millisecond)
		want(t, "again", *l.receive(q, 1, 10_000, nil), "g.0*1")
		want(t, "returned by the first receiver", l.extend(q, 0, "first")+*l.receive(q, 1, 1000, nil), result)
	}
}
