package brokertest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// startFIFO returns a queue with message groups, and a way to receive from it.
func startFIFO(t *testing.T, change func(*queues.QueueSettings)) (*queues.Queue, *leaseTracker) {
	t.Helper()
	n := Start(t, Options{})
	s := queues.DefaultQueueSettings()
	s.Grouped = true
	if change != nil {
		change(&s)
	}
	q, _, err := n.Declare(broker.QueueSpec{Name: "q", Durable: true, Settings: s})
	if err != nil {
		t.Fatal(err)
	}
	return q, trackLeases(t, n)
}

func TestReceiveStaysWithOneGroup(t *testing.T) {
	q, l := startFIFO(t, nil)
	keyed(t, l.n, q, "a.0", "b.0", "c.0", "a.1", "b.1", "c.1", "a.2")
	want(t, "the first worker", *l.receive(q, 2, 60_000, nil), "a.0 a.1")
	want(t, "the second worker", *l.receive(q, 3, 60_000, nil), "b.0 b.1 c.0")
	want(t, "all groups are taken", *l.receive(q, 10, 60_000, nil), "")
	want(t, "settled", l.settle(q, queues.Accept, "a.0", "a.1", "c.0"), "")
	want(t, "the rest", *l.receive(q, 10, 60_000, nil), "c.1 a.2")
}

// A receive with a 0 ms lease must not get a record twice, although the lease expires while the
// receive scans far ahead for more records of the group.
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
		want(t, "settled", l.settle(q, queues.Accept, "g.b"), "")
		want(t, "behind the first", *l.receive(q, 10, 60_000, nil), "")
		want(t, "settled", l.settle(q, queues.Accept, "g.a"), "")
		want(t, "the rest", *l.receive(q, 10, 60_000, nil), "g.c*1 g.d")
	}
}

func TestDelayedMessagesDoNotBlockEarlierOnes(t *testing.T) {
	q, l := startFIFO(t, func(s *queues.QueueSettings) { s.Delay = 10_000 })
	keyed(t, l.n, q, "g.0")
	l.n.Advance(6 * time.Second)
	keyed(t, l.n, q, "g.1")
	want(t, "both are delayed", *l.receive(q, 10, 60_000, nil), "")
	l.n.Advance(5 * time.Second)
	want(t, "the first is due", *l.receive(q, 10, 60_000, nil), "g.0")
}

func TestShortPollGoesOnAfterADeadLetter(t *testing.T) {
	q, l := startFIFO(t, func(s *queues.QueueSettings) { s.ReceiveLimit, s.DeadLetter, s.DeadLetterKey = 1, true, "dead" })
	dead := l.n.CreateQueue("dead")
	keyed(t, l.n, q, "g.0", "g.1", "g.2")
	want(t, "two", *l.receive(q, 2, 1000, nil), "g.0 g.1")
	l.n.Advance(1100 * time.Millisecond)
	want(t, "the next one", *l.receive(q, 1, 1000, nil), "g.2")
	want(t, "dead letters", *l.receive(dead, 10, 1000, nil), "g.0 g.1")
}

func TestChangeOfDelayAppliesToDelayedMessages(t *testing.T) {
	q, l := startFIFO(t, func(s *queues.QueueSettings) { s.Delay = 800_000 })
	setDelay := func(seconds int64) {
		s := q.OwnSettings()
		s.Delay = seconds * 1000
		if err := changed(l.n, q, metadata.QueueChange{Settings: &s}); err != nil {
			t.Fatal(err)
		}
	}
	setDelay(900)
	for _, v := range []string{"g.0", "g.1", "g.2"} {
		keyed(t, l.n, q, v)
		l.n.Advance(100 * time.Second)
	}
	l.n = l.n.Restart() // the schedule is now in the checkpoint alone
	q = l.n.Queue("", "q")
	setDelay(250)
	want(t, "sent 300 s ago", *l.receive(q, 10, 60_000, nil), "g.0")
	want(t, "settled", l.settle(q, queues.Accept, "g.0"), "")
	setDelay(300)
	l.n = l.n.Crash(true)
	l.n.Settle()
	q = l.n.Queue("", "q")
	l.n.Advance(90 * time.Second)
	want(t, "sent 290 s ago", *l.receive(q, 10, 60_000, nil), "")
	l.n.Advance(20 * time.Second)
	want(t, "sent 310 s ago", *l.receive(q, 10, 3_600_000, nil), "g.1")
	setDelay(0)
	want(t, "settled", l.settle(q, queues.Accept, "g.1"), "")
	want(t, "no delay", *l.receive(q, 10, 3_600_000, nil), "g.2")
	l.n.Advance(20 * time.Minute)
	want(t, "the old times have no effect", counts(q), "ready 0 unacked 1")
}

func TestExtendWithAnEarlierLease(t *testing.T) {
	for grouped, result := range map[bool]string{false: "g.0*2", true: "first: the lease has another owner. "} {
		q, l := startFIFO(t, func(s *queues.QueueSettings) { s.Grouped = grouped })
		keyed(t, l.n, q, "g.0")
		l.receive(q, 1, 1000, nil)
		l.leases["first"] = l.leases["g.0"]
		l.n.Advance(1100 * time.Millisecond)
		want(t, "again", *l.receive(q, 1, 10_000, nil), "g.0*1")
		want(t, "returned by the first receiver", l.extend(q, 0, "first")+*l.receive(q, 1, 1000, nil), result)
	}
}

// fifoModel is a FIFO queue as a list of its unsettled messages.
type fifoModel struct {
	values []string // "group.number", in order
	leased map[string]bool
}

// receive returns the messages of each group whose first message is ready, up to the group's
// next in-flight message.
func (m *fifoModel) receive(most int) (got []string) {
	seen := map[byte]bool{}
	for i, first := range m.values {
		if seen[first[0]] {
			continue
		}
		seen[first[0]] = true
		for _, v := range m.values[i:] {
			if v[0] != first[0] {
				continue
			}
			if m.leased[v] || len(got) == most {
				break
			}
			m.leased[v], got = true, append(got, v)
		}
	}
	return got
}

// Random sends, receives, deletions, releases and crashes give the same results as fifoModel.
func TestFIFOAgainstModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	q, l := startFIFO(t, nil)
	m := &fifoModel{leased: map[string]bool{}}
	marks := regexp.MustCompile(`\*\d*`)
	for step := 0; step < 3000 && !t.Failed(); step++ {
		inFlight := slices.Sorted(maps.Keys(m.leased))
		switch op := rng.IntN(100); {
		case op < 25:
			m.values = append(m.values, fmt.Sprintf("%c.%d", 'a'+rng.IntN(3), step))
			keyed(t, l.n, q, m.values[len(m.values)-1])
		case op < 50:
			most := 1 + rng.IntN(5)
			got := marks.ReplaceAllString(*l.receive(q, most, 3_600_000, nil), "")
			want(t, fmt.Sprint("step ", step), got, strings.Join(m.receive(most), " "))
		case op == 99:
			l.n = l.n.Crash(true)
			l.n.Settle()
			q = l.n.Queue("", "q")
		case len(inFlight) > 0:
			v := inFlight[rng.IntN(len(inFlight))]
			delete(m.leased, v)
			if op < 75 {
				want(t, "returned", l.extend(q, 0, v), "")
				continue
			}
			want(t, "settled", l.settle(q, queues.Accept, v), "")
			m.values = slices.DeleteFunc(m.values, func(x string) bool { return x == v })
		}
	}
}
