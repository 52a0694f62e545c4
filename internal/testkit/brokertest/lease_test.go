package brokertest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// leaseTracker tracks the leases from receives and claims, keyed by record value.
type leaseTracker struct {
	t      *testing.T
	n      *Node
	leases map[string]queues.LeaseID
}

func trackLeases(t *testing.T, n *Node) *leaseTracker {
	return &leaseTracker{t: t, n: n, leases: map[string]queues.LeaseID{}}
}

// describe records the leases and formats the deliveries: each value, "*" if it was
// redelivered, and how often it was released.
func (l *leaseTracker) describe(ds []queues.Delivery) string {
	var got []string
	for _, d := range ds {
		v := string(d.Record.Value)
		if v == "" {
			v = fmt.Sprint("#", d.Record.Offset)
		}
		l.leases[v] = d.Lease
		if d.Redelivered {
			v += "*"
		}
		if d.Attempts > 0 {
			v += fmt.Sprint(d.Attempts)
		}
		got = append(got, v)
	}
	return strings.Join(got, " ")
}

// receive starts a receive and returns its formatted result, which is "waits" until it is
// answered.
func (l *leaseTracker) receive(q *queues.Queue, most int, ms int64, change func(*queues.ReceiveSpec)) *string {
	l.t.Helper()
	out := "waits"
	s := &queues.ReceiveSpec{Max: most, For: ms, Done: func(ds []queues.Delivery, err error) {
		out = l.describe(ds)
		if err != nil {
			out = err.Error()
		}
	}}
	if change != nil {
		change(s)
	}
	q.Receive(s)
	l.n.Settle()
	return &out
}

// answers formats the result of a request for each lease.
func (l *leaseTracker) answers(ask func([]queues.LeaseID, func([]error, error)), values ...string) string {
	l.t.Helper()
	var ids []queues.LeaseID
	for _, v := range values {
		ids = append(ids, l.leases[v])
	}
	out := "no answer"
	ask(ids, func(each []error, err error) {
		out = ""
		for i, e := range each {
			if e != nil {
				out += values[i] + ": " + e.Error() + ". "
			}
		}
		if err != nil {
			out = err.Error()
		}
	})
	l.n.Settle()
	return out
}

func (l *leaseTracker) settle(q *queues.Queue, v queues.Outcome, values ...string) string {
	l.t.Helper()
	return l.answers(func(ids []queues.LeaseID, done func([]error, error)) { q.SettleTimedLease(v, false, ids, done) }, values...)
}

func (l *leaseTracker) extend(q *queues.Queue, ms int64, values ...string) string {
	l.t.Helper()
	return l.answers(func(ids []queues.LeaseID, done func([]error, error)) { q.Extend(nil, ids, ms, 20_000, done) }, values...)
}

func TestReceiveForATime(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	want(t, "empty", *l.receive(q, 1, 1000, nil), "")
	mustPublish(t, n, q, values(0, 4)...)
	want(t, "two", *l.receive(q, 2, 1000, nil), "m0 m1")
	want(t, "the rest", *l.receive(q, 10, 5000, nil), "m2 m3")
	want(t, "leased", counts(q), "ready 0 unacked 4")
	want(t, "settled", l.settle(q, queues.Accept, "m1", "m2"), "")
	n.Advance(900 * time.Millisecond)
	want(t, "not yet", *l.receive(q, 10, 1000, nil), "")
	want(t, "longer", l.extend(q, 10_000, "m3"), "")
	n.Advance(200 * time.Millisecond)
	want(t, "its time has passed", counts(q), "ready 1 unacked 1")
	want(t, "too late to extend", l.extend(q, 1000, "m0"), "m0: the lease has expired. ")
	first := l.leases["m0"]
	want(t, "again", *l.receive(q, 10, 1000, nil), "m0*1")
	l.leases["first"] = first
	want(t, "the first owner", l.settle(q, queues.Accept, "first", "m1"), "m1: the record is settled. ")
	want(t, "the second owner", l.settle(q, queues.Accept, "m0"), "m0: the record is settled. ")
	n.Advance(6 * time.Second)
	want(t, "extended", counts(q), "ready 0 unacked 1")
	want(t, "longer than it may last", l.extend(q, 15_000, "m3"), "m3: the lease would exceed its maximum duration. ")
	want(t, "given back", l.extend(q, 0, "m3"), "")
	want(t, "at once", *l.receive(q, 1, 1000, nil), "m3*1")
	n.Advance(1100 * time.Millisecond)
	want(t, "late, and nobody else has it", l.settle(q, queues.Accept, "m3"), "")
	want(t, "done", counts(q), "ready 0 unacked 0")
	if f := q.Partition().Replica().LogStartOffset(); f != 4 {
		t.Errorf("the log begins at %d", f)
	}
}

func TestReceiveWaits(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	wait := func(s *queues.ReceiveSpec) { s.Wait = 20 * time.Second }
	a, b := l.receive(q, 5, 1000, wait), l.receive(q, 5, 1000, wait)
	n.Advance(10 * time.Second)
	want(t, "nothing there", *a+" "+*b, "waits waits")
	mustPublish(t, n, q, "m0")
	want(t, "the first who waits has it", *a+" "+*b, "m0 waits")
	n.Advance(1100 * time.Millisecond)
	want(t, "it came back", *b, "m0*1")
	c := l.receive(q, 5, 1000, wait)
	n.Advance(500 * time.Millisecond)
	want(t, "waits", *c, "waits")
	l.settle(q, queues.Accept, "m0")
	n.Advance(20 * time.Second)
	want(t, "in vain", *c, "")
	d := l.receive(q, 5, 1000, wait)
	if err := n.Delete("q"); err != nil {
		t.Fatal(err)
	}
	want(t, "deleted", *d, broker.ErrUnknownQueue.Error())
}

// A message received with a 0 ms lease is delivered, and is available to the next receive.
func TestReceiveForNoTime(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	mustPublish(t, n, q, "m0", "m1")
	want(t, "the first time", *l.receive(q, 10, 0, nil), "m0 m1")
	n.Advance(time.Millisecond)
	want(t, "the second time", *l.receive(q, 1, 0, nil), "m0*1")
	n.Advance(time.Millisecond)
	want(t, "nobody has them", counts(q), "ready 2 unacked 0")
}

// Receives and consumers do not starve each other, but a single active consumer excludes
// receives.
func TestReceivesStandInLineWithConsumers(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	wait := func(s *queues.ReceiveSpec) { s.Wait = 20 * time.Second }
	var receives []*string
	w := work(t, n, q, nil)
	for range 3 {
		receives = append(receives, l.receive(q, 1, 60_000, wait))
	}
	mustPublish(t, n, q, values(0, 6)...)
	got := 0
	for _, r := range receives {
		if *r != "waits" {
			got++
		}
	}
	if got != 3 || len(w.got) != 3 {
		t.Errorf("of 6 records 3 receives have %d, and the consumer %v", got, w.got)
	}

	single := n.CreateQueue("single", func(s *queues.QueueSettings) { s.SingleActive = true })
	early := l.receive(single, 1, 60_000, wait)
	a := work(t, n, single, nil)
	late := l.receive(single, 1, 60_000, wait)
	mustPublish(t, n, single, "m0")
	want(t, "with a single active consumer", *early+" "+*late+" "+*l.receive(single, 1, 60_000, nil), "waits waits ")
	want(t, "who has it", strings.Join(a.got, " "), "m0")
	a.close()
	n.Settle()
	want(t, "once it has gone", *early+" "+*late, "m0* waits")
}

// A message that exceeds the receive limit is dead-lettered, provided that the target queue
// exists, even if the message came from that queue.
func TestReceiveLimit(t *testing.T) {
	n := Start(t, Options{})
	limit := func(to string) func(*queues.QueueSettings) {
		return func(s *queues.QueueSettings) { s.ReceiveLimit, s.DeadLetter, s.DeadLetterKey = 2, true, to }
	}
	q := n.CreateQueue("q", limit("dead"))
	l := trackLeases(t, n)
	mustPublish(t, n, q, "m0")
	for i, got := range []string{"m0", "m0*1", "m0*2"} {
		want(t, fmt.Sprint("without a queue for dead letters, receive ", i), *l.receive(q, 1, 1000, nil), got)
		n.Advance(1100 * time.Millisecond)
	}
	dead := n.CreateQueue("dead", limit("q"))
	want(t, "once too often", *l.receive(q, 1, 1000, nil), "")
	for range 2 {
		want(t, "among the dead letters", (*l.receive(dead, 1, 1000, nil))[:2], "m0")
		n.Advance(1100 * time.Millisecond)
	}
	want(t, "dead there too", *l.receive(dead, 1, 1000, nil), "")
	want(t, "back again", *l.receive(q, 1, 1000, nil), "m0")
	want(t, "and nowhere else", counts(q)+", "+counts(dead), "ready 0 unacked 1, ready 0 unacked 0")
}

// A queue drops messages older than its current maximum age, without dead-lettering them.
func TestAge(t *testing.T) {
	n := Start(t, Options{})
	dead := n.CreateQueue("dead")
	settings := queues.DefaultQueueSettings()
	settings.Age, settings.DeadLetter, settings.DeadLetterKey = 3_600_000, true, "dead"
	q, _, err := n.Declare(broker.QueueSpec{Name: "q", Durable: true, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	l := trackLeases(t, n)
	mustPublish(t, n, q, "m0", "m1", "m2")
	want(t, "two are out", *l.receive(q, 1, 90_000, nil)+" "+*l.receive(q, 1, 10_000, nil), "m0 m1")
	n.Advance(30 * time.Second)
	mustPublish(t, n, q, "m3")
	want(t, "young", counts(q), "ready 3 unacked 1")
	settings.Age = 60_000
	if err := changed(n, q, metadata.QueueChange{Settings: &settings}); err != nil {
		t.Fatal(err)
	}
	n.Advance(31 * time.Second)
	want(t, "what came later is left, and what somebody has", counts(q), "ready 1 unacked 1")
	n.Advance(40 * time.Second)
	want(t, "nothing is left", *l.receive(q, 10, 1000, nil)+counts(q)+", "+counts(dead), "ready 0 unacked 0, ready 0 unacked 0")
}

// Deleting records also deletes those that are leased.
func TestDeletedWhileLeased(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	mustPublish(t, n, q, "m0", "m1")
	if err := publish(t, n, queues.BatchInfo{Delay: 5000, Bytes: 1}, Batch("late"), q); err != nil {
		t.Fatal(err)
	}
	l.receive(q, 1, 10_000, nil)
	if err := n.Ask(func(done func(error)) {
		q.Partition().DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) })
	}); err != nil {
		t.Fatal(err)
	}
	want(t, "settled", l.settle(q, queues.Accept, "m0"), "m0: the record is settled. ")
	n.Advance(20 * time.Second)
	want(t, "nothing comes back", counts(q), "ready 0 unacked 0")
	mustPublish(t, n, q, "m3")
	want(t, "what comes later", *l.receive(q, 10, 1000, nil), "m3")
}

func TestReceiveIsCancelled(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	l := trackLeases(t, n)
	answers := 0
	begin := func() (cancel func()) {
		return q.Receive(&queues.ReceiveSpec{Max: 5, For: 60_000, Wait: 20 * time.Second, Done: func(ds []queues.Delivery, err error) {
			answers++
			if len(ds) > 0 || err != nil {
				t.Errorf("a cancelled receive gets %v, %v", l.describe(ds), err)
			}
		}})
	}
	begin()()
	cancel := begin()
	n.Settle()
	cancel()
	cancel()
	mustPublish(t, n, q, "m0")
	cancel = begin() // the record is leased, but not delivered yet
	for q.Stats().Delivered == 0 && n.Step() {
	}
	cancel()
	n.Settle()
	if answers != 3 {
		t.Errorf("three receives have %d answers", answers)
	}
	want(t, "it has gone back, and that does not count", *l.receive(q, 1, 1000, nil), "m0*")
}

func TestLeasesSurvive(t *testing.T) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash ", crash), func(t *testing.T) {
			n := Start(t, Options{})
			q := n.CreateQueue("q")
			mustPublish(t, n, q, values(0, 40)...)
			l := trackLeases(t, n)
			l.receive(q, 20, 60_000, nil)
			l.receive(q, 10, -1, func(s *queues.ReceiveSpec) { s.Owner = "bob" })
			l.settle(q, queues.Accept, "m0", "m25")
			if crash {
				n = n.Crash(true)
				n.Settle()
			} else {
				n = n.Restart()
			}
			q, l.n = n.Queue("", "q"), n
			want(t, "after it", counts(q), "ready 10 unacked 28")
			want(t, "the leases hold", l.settle(q, queues.Accept, "m1", "m26"), "")
			want(t, "what is left", *l.receive(q, 100, 60_000, nil), strings.Join(values(30, 40), " "))
			n.Advance(61 * time.Second)
			if got := *l.receive(q, 100, 60_000, nil); len(strings.Fields(got)) != 28 || !strings.HasPrefix(got, "m2*1 m3*1 ") {
				t.Errorf("after the time: %s", got)
			}
			want(t, "without a time", counts(q), "ready 0 unacked 36")
		})
	}
}

func TestReceiveWithinLimits(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.InFlightLimit, s.RateLimit = 5, 100 })
	mustPublish(t, n, q, values(0, 20)...)
	n.Advance(time.Second)
	l := trackLeases(t, n)
	want(t, "in flight", *l.receive(q, 10, 60_000, nil)+"|"+*l.receive(q, 10, 1000, nil), "m0 m1 m2 m3 m4|")
	l.settle(q, queues.Accept, "m0", "m1")
	want(t, "room for two", *l.receive(q, 10, 60_000, nil), "m5 m6")
	for _, bad := range []queues.ReceiveSpec{{}, {Max: 5000}, {Max: 1, For: 1 << 60}, {Max: 1, Owner: strings.Repeat("x", 256)}} {
		bad.Done = func(_ []queues.Delivery, err error) {
			if !errors.Is(err, broker.ErrInvalidArgument) {
				t.Errorf("%+v: %v", bad, err)
			}
		}
		q.Receive(&bad)
	}
}

func TestDeliveryLimitOfReceives(t *testing.T) {
	n := Start(t, Options{})
	dead := n.CreateQueue("dead")
	q := n.CreateQueue("q", func(s *queues.QueueSettings) {
		s.DeliveryLimit, s.DeadLetter, s.DeadLetterKey = 1, true, "dead"
		s.Retry.First = 500
	})
	mustPublish(t, n, q, "m0", "m1")
	l := trackLeases(t, n)
	want(t, "first", *l.receive(q, 10, 1000, nil), "m0 m1")
	want(t, "rejected", l.settle(q, queues.Reject, "m1"), "")
	n.Advance(1100 * time.Millisecond)
	want(t, "waits for its next attempt", *l.receive(q, 10, 1000, nil), "")
	n.Advance(600 * time.Millisecond)
	want(t, "second", *l.receive(q, 10, 1000, nil), "m0*1")
	n.Advance(1100 * time.Millisecond)
	want(t, "dead", counts(q)+"; "+*l.receive(dead, 10, 1000, nil), "ready 0 unacked 0; m1 m0")
}

// keyed publishes records "key.number" with their keys.
func keyed(t *testing.T, n *Node, q *queues.Queue, values ...string) {
	t.Helper()
	var b record.Builder
	b.Reset(record.Template(record.None))
	for _, v := range values {
		key, _, _ := strings.Cut(v, ".")
		b.Add(record.Record{Timestamp: record.NoTimestamp, Key: []byte(key), Value: []byte(v)})
	}
	batch, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := publish(t, n, queues.BatchInfo{}, batch, q); err != nil {
		t.Fatal(err)
	}
}

func TestMessageGroups(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.Grouped = true })
	keyed(t, n, q, "a.0", "a.1", "b.0", "a.2", "c.0", "b.1")
	a, b := work(t, n, q, credit(1)), work(t, n, q, credit(5))
	want(t, "one of each", a.take()+"|"+b.take(), "a.0|b.0 c.0")
	a.consumer.Grant(5)
	b.settle(queues.Accept, 0, 2)
	want(t, "the next of b", a.take()+b.take(), "b.1")
	a.close()
	n.Settle()
	want(t, "given back", b.take(), "a.0*")
	l := trackLeases(t, n)
	want(t, "a is busy", *l.receive(q, 10, 1000, nil), "")
	keyed(t, n, q, "d.0", "d.1", "d.2", "e.0")
	want(t, "to who had credit", b.take(), "d.0")
	b.close()
	n = n.Crash(true)
	n.Settle()
	q, l.n = n.Queue("", "q"), n
	want(t, "several of a group to one", *l.receive(q, 2, 1000, nil), "a.0* a.1*")
	want(t, "others to another", *l.receive(q, 2, 2000, nil), "b.1* d.0*")
	want(t, "settled", l.settle(q, queues.Accept, "a.0", "d.0"), "")
	want(t, "the rest of d", *l.receive(q, 3, 500, nil), "d.1 d.2 e.0")
	n.Advance(1100 * time.Millisecond)
	want(t, "in order again", *l.receive(q, 3, 500, nil), "a.1*1 a.2* d.1*1")
}

// The number of messages waiting behind one message of a group is bounded, and so is the cost
// of scanning them.
func TestManyInAGroup(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.Grouped = true })
	for i := range 124 {
		var vs []string
		for j := range 1000 {
			vs = append(vs, fmt.Sprintf("hot.%d", i*1000+j))
		}
		keyed(t, n, q, vs...)
	}
	keyed(t, n, q, "cool.0")
	l := trackLeases(t, n)
	want(t, "the first", *l.receive(q, 1, 60_000, nil), "hot.0")
	want(t, "too far behind", *l.receive(q, 1, 60_000, nil), "")
	for i := range 5000 {
		v := fmt.Sprint("hot.", i)
		if got := l.settle(q, queues.Accept, v); got != "" {
			t.Fatal(got)
		}
		want(t, "the next", *l.receive(q, 1, 60_000, nil), fmt.Sprint("hot.", i+1))
	}
	want(t, "in sight", *l.receive(q, 1, 60_000, nil), "cool.0")
}
