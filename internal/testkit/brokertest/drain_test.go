package brokertest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// drained declares a queue with records m0 to m(records-1), and starts a drain, which moves all
// but the last two records to another queue.
func drained(t *testing.T, n *Node, records int, change func(*queues.QueueSettings)) *queues.Queue {
	t.Helper()
	settings := queues.DefaultQueueSettings()
	q, _, err := n.Declare(broker.QueueSpec{Name: "dead", Durable: true, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	mustPublish(t, n, q, values(0, records-2)...)
	settings.Drain.Below = q.Partition().Replica().HighWatermark()
	mustPublish(t, n, q, values(records-2, records)...)
	change(&settings)
	if err := changed(n, q, metadata.QueueChange{Settings: &settings}); err != nil {
		t.Fatal(err)
	}
	return q
}

// A drain moves records to another queue exactly once and in order, even across repeated power
// cuts.
func TestDrain(t *testing.T) {
	n := Start(t, Options{})
	n.CreateQueue("to")
	const records = 2000
	q := drained(t, n, records, func(s *queues.QueueSettings) { s.Drain.To = "to" })
	for q.Draining() == queues.DrainRuns {
		for range 40 {
			n.Step()
		}
		n = n.Crash(true)
		for range 400 {
			n.Step()
		}
		q = n.Queue("", "dead")
		if q == nil {
			t.Fatal("the queue is gone")
		}
		if q.Stats().Letters < records/2 {
			continue
		}
		n.Settle()
		n.Advance(time.Second)
		q = n.Queue("", "dead")
	}
	want(t, "what came later stays", counts(q), "ready 2 unacked 0")
	if s := q.Stats(); s.Letters != records-2 {
		t.Errorf("%d have left", s.Letters)
	}
	w := work(t, n, n.Queue("", "to"), nil)
	if !slices.Equal(w.got, values(0, records-2)) {
		t.Errorf("%d have come, or in another order: %v", len(w.got), w.got[:min(len(w.got), 20)])
	}
}

// A redrive returns each record to the queue that dead-lettered it, and stops if that queue is
// gone.
func TestDrainBack(t *testing.T) {
	n := Start(t, Options{})
	for _, name := range []string{"a", "b"} {
		q := n.CreateQueue(name, func(s *queues.QueueSettings) { s.DeadLetter, s.DeadLetterKey = true, "dead" })
		mustPublish(t, n, q, name+"0", name+"1")
	}
	n.CreateQueue("rest")
	settings := queues.DefaultQueueSettings()
	dead, _, err := n.Declare(broker.QueueSpec{Name: "dead", Durable: true, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	l := trackLeases(t, n)
	for _, name := range []string{"a", "b"} {
		l.receive(n.Queue("", name), 2, 1000, nil)
		l.settle(n.Queue("", name), queues.Reject, name+"0", name+"1")
	}
	want(t, "dead", counts(dead), "ready 4 unacked 0")
	if err := n.Delete("b"); err != nil {
		t.Fatal(err)
	}
	settings.Drain = queues.Drain{Below: 4, Rate: 1}
	if err := changed(n, dead, metadata.QueueChange{Settings: &settings}); err != nil {
		t.Fatal(err)
	}
	if got := dead.Stats().Letters; got > 1 {
		t.Errorf("%d have left at once", got)
	}
	for range 3 {
		n.Advance(1100 * time.Millisecond)
	}
	want(t, "back", *l.receive(n.Queue("", "a"), 10, 1000, nil), "a0 a1")
	if dead.Draining() != queues.DrainStuck || dead.Stats().Letters != 2 {
		t.Errorf("without b: %d, %d have left", dead.Draining(), dead.Stats().Letters)
	}
	settings.Drain = queues.Drain{Below: 4, To: "rest"}
	if err := changed(n, dead, metadata.QueueChange{Settings: &settings}); err != nil {
		t.Fatal(err)
	}
	n.Advance(time.Second)
	want(t, "elsewhere", *l.receive(n.Queue("", "rest"), 10, 1000, nil)+", "+counts(dead), "b0 b1, ready 0 unacked 0")
	if dead.Draining() != queues.Drained {
		t.Errorf("at the end: %d", dead.Draining())
	}
}

// A queue's delay applies to messages that do not set their own.
func TestDelayOfTheQueue(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.Delay = 5000 })
	for value, delay := range map[string]int64{"queue": 0, "none": -1, "long": 9000} {
		if err := publish(t, n, queues.BatchInfo{Delay: delay}, Batch(value), q); err != nil {
			t.Fatal(err)
		}
	}
	n.MustAppend(q.Partition(), Batch("log"))
	l := trackLeases(t, n)
	want(t, "at once", *l.receive(q, 10, 60_000, nil), "none")
	n.Advance(5100 * time.Millisecond)
	got := strings.Fields(*l.receive(q, 10, 60_000, nil))
	slices.Sort(got)
	want(t, "after 5 s", strings.Join(got, " "), "log queue")
	n.Advance(5 * time.Second)
	want(t, "after 9 s", *l.receive(q, 10, 60_000, nil), "long")
}

// The time of a record's first receive is kept when it is received again.
func TestFirstReceive(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	mustPublish(t, n, q, "m0")
	var first []int64
	for _, ms := range []int64{1000, 0, 1000, 1000} {
		q.Receive(&queues.ReceiveSpec{Max: 1, For: ms, Done: func(ds []queues.Delivery, _ error) {
			for _, d := range ds {
				first = append(first, int64(d.First))
			}
		}})
		n.Settle()
		n.Advance(1100 * time.Millisecond)
		if len(first) == 2 {
			n = n.Restart()
			q = n.Queue("", "q")
		}
	}
	if len(first) != 4 || first[0] == 0 || first[1] != first[0] || first[2] != first[1] || first[3] != first[1] {
		t.Errorf("received first at %v", first)
	}
}

// The time of a record's first receive survives restarts, both before the record reaches the
// receive limit and while its dead-letter target refuses it.
func TestFirstReceiveOfDeadLetter(t *testing.T) {
	n := Start(t, Options{Store: small})
	n.CreateQueue("dead")
	limitTarget := func(age string) {
		change := metadata.ConfigChange{Name: "message.timestamp.before.max.ms", Op: metadata.ConfigSet, Value: age}
		alter := metadata.AlterTopic{UUID: n.Metadata.TopicOf("", "dead").UUID, Changes: []metadata.ConfigChange{change}}
		n.Metadata.AlterTopics(nil, []metadata.AlterTopic{alter}, false, func(r []metadata.TopicResult) {
			if r[0].Err != nil {
				t.Error(r[0].Err)
			}
		})
		n.Settle()
	}
	receive := func(queue string) (first int64) {
		n.Queue("", queue).Receive(&queues.ReceiveSpec{Max: 1, For: 1000, Done: func(ds []queues.Delivery, _ error) {
			for _, d := range ds {
				first = int64(d.First)
				if history, _ := deadletter.Deaths(&d.Record); len(history) > 0 {
					first = history[0].FirstReceive
				}
			}
		}})
		n.Advance(1100 * time.Millisecond)
		return first
	}
	limitTarget("100")
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.ReceiveLimit, s.DeadLetter, s.DeadLetterKey = 1, true, "dead" })
	if err := publish(t, n, queues.BatchInfo{}, At(1, "m0"), q); err != nil {
		t.Fatal(err)
	}
	first := receive("q")
	n.tidy(t) // writes a checkpoint
	n = n.Restart()
	if receive("q") != 0 || receive("dead") != 0 {
		t.Fatal("the record does not wait to be dead-lettered")
	}
	n.tidy(t) // writes a checkpoint
	n = n.Restart()
	limitTarget("9223372036854775807")
	n.Advance(time.Minute)
	if got := receive("dead"); first == 0 || got != first {
		t.Errorf("first received at %d, and according to the dead letter at %d", first, got)
	}
}
