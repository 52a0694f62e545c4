package brokertest

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// replicatedQueue is the queue "q" on nodes 1 to 3 of a spread, with node 2 as its first leader. Node 5 is a gateway.
type replicatedQueue struct {
	*spread
	id record.ShardID
	// memory is the gateway's budget.
	memory *budget.Budget
}

const smallBudget = 8 << 20

func newReplicatedQueue(t *testing.T, change ...func(*queues.QueueSettings)) *replicatedQueue {
	t.Helper()
	c := &replicatedQueue{spread: newSpread(t), memory: budget.New(smallBudget, slog.New(slog.DiscardHandler))}
	n := c.nodes[1]
	n.opts.Broker = func(o *broker.Options) { o.Budget = c.memory }
	c.nodes[5] = n.AddGateway()
	c.id = n.CreateQueue("q", change...).Partition().Shard()
	c.place(c.id, []record.NodeID{1}, 2, 3)
	c.place(c.id, []record.NodeID{1, 2, 3})
	c.lead(c.id, 2)
	n.Advance(time.Second)
	return c
}

func (c *replicatedQueue) publish(values ...string) {
	c.t.Helper()
	n := c.nodes[1]
	c.must(func(done func(error)) {
		n.Queues.Publish(&queues.Publish{
			Batch:   Batch(values...),
			Targets: []*queues.Queue{n.Queue("", "q")},
			Done:    func(p *queues.Publish) { done(p.Err) },
		})
	})
}

// worker returns a consumer without credit.
func (c *replicatedQueue) worker(at record.NodeID) *worker {
	c.t.Helper()
	return work(c.t, c.nodes[at], c.nodes[at].Queue("", "q"), noCredit)
}

func noCredit(s *queues.ConsumerSpec) { s.Credit = 0 }

func oneActive(s *queues.QueueSettings) { s.SingleActive = true }

// atEachRole runs a test with its consumer at each kind of node of a replicatedQueue.
func atEachRole(t *testing.T, test func(t *testing.T, at record.NodeID)) {
	for name, at := range map[string]record.NodeID{"leader": 2, "follower": 3, "gateway": 5} {
		t.Run(name, func(t *testing.T) { test(t, at) })
	}
}

// beginDrain grants credit and drains it. The drain's end appears among the deliveries as "|".
func (w *worker) beginDrain(credit int32) {
	w.consumer.Grant(credit)
	w.consumer.Drain(func() { w.got = append(w.got, "|") })
}

// awaitDrain is take, once the drain has ended.
func (w *worker) awaitDrain() string {
	w.t.Helper()
	w.n.advanceUntil("a drain does not end", func() bool { return slices.Contains(w.got, "|") })
	return w.take()
}

func (w *worker) drain(credit int32) string {
	w.t.Helper()
	w.beginDrain(credit)
	return w.awaitDrain()
}

// wantSilence checks that the worker receives nothing, not even the end of a drain.
func (w *worker) wantSilence(when string) {
	w.t.Helper()
	w.n.Advance(time.Second)
	want(w.t, when, w.take(), "")
}

func TestCreditDrain(t *testing.T) {
	atEachRole(t, func(t *testing.T, at record.NodeID) {
		for _, strict := range []bool{false, true} {
			c := newReplicatedQueue(t, func(s *queues.QueueSettings) { s.DeliveryLimit, s.SingleActive = 5, strict })
			w := c.worker(at)
			want(t, "an empty queue", w.drain(5), "|")
			c.publish("a", "b", "c")
			w.wantSilence("after the drain")
			want(t, "no credit", w.drain(0), "|")
			want(t, "negative credit", w.drain(-3), "|")
			want(t, "less credit than records", w.drain(2), "a b |")
			want(t, "more credit than records", w.drain(500), "c |")
			w.n.Queues.Settle(w.session, queues.ReleaseCounted, w.leases[:1], nil)
			want(t, "behind a counted release", w.drain(5), "a* |")
			many := values(0, 2500) // more than a delivery window, and than a connection may carry at once
			c.publish(many...)
			if got := w.drain(5000); got != strings.Join(many, " ")+" |" {
				t.Errorf("the drain of a backlog ends after %d records", slices.Index(strings.Fields(got), "|"))
			}
			c.publish("d")
			w.consumer.Grant(-2)
			c.lead(c.id, 1)
			w.wantSilence("at the next leader")
			w.beginDrain(5)
			c.lead(c.id, 2)
			want(t, "during a handover", w.awaitDrain(), "d |")
		}
	})
}

// slowPort holds a node's messages to other brokers back. Raft's messages pass.
type slowPort struct {
	port
	held []func()
}

func (p *slowPort) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	body = slices.Clone(body)
	p.held = append(p.held, func() { p.port.Work(to, 0, 0, body) })
	return true
}

// holdMessages delays what a node sends until the returned function is called.
func holdMessages(n *Node) (release func()) {
	p := &slowPort{port: port{n}}
	n.Connect(p, 1)
	return func() {
		for _, send := range p.held {
			send()
		}
		n.Connect(p.port, 1)
	}
}

// The client's balance is -1 after the delivery in transit, so its next grant must not bring another.
func TestWithdrawnCreditIsOwed(t *testing.T) {
	atEachRole(t, func(t *testing.T, at record.NodeID) {
		c := newReplicatedQueue(t)
		w := c.worker(at)
		c.publish("a", "b", "c")
		w.consumer.Grant(1)
		w.consumer.Grant(-1)
		w.n.Advance(time.Second)
		want(t, "in transit", w.take(), "a")
		w.consumer.Grant(1)
		w.wantSilence("at a balance of 0")
		w.consumer.Grant(1)
		w.n.Advance(time.Second)
		want(t, "at a balance of 1", w.take(), "b")
	})
}

func TestCreditDrainWhileTheLeaderDies(t *testing.T) {
	for _, at := range []record.NodeID{3, 5} {
		c := newReplicatedQueue(t)
		w := c.worker(at)
		idle := []*worker{c.worker(1), c.worker(3)} // one of their nodes becomes the leader
		c.publish("a", "b")
		holdMessages(c.nodes[2])
		idle[0].beginDrain(0)
		idle[1].beginDrain(0)
		w.beginDrain(5)
		w.wantSilence("while the answer is in transit")
		c.nodes[2].Halt()
		want(t, "from the next leader", w.awaitDrain(), "a* b* |")
		want(t, "without credit", idle[0].awaitDrain()+idle[1].awaitDrain(), "||")
		c.publish("c")
		w.wantSilence("after the drain")
		want(t, "the next drain", w.drain(1), "c |")
	}
}

func TestCreditDrainWithoutAMajority(t *testing.T) {
	atEachRole(t, func(t *testing.T, at record.NodeID) {
		c := newReplicatedQueue(t)
		w := c.worker(at)
		network := c.nodes[1].network
		network.loses = func(_ record.NodeID, m *replica.Message) bool { return m.Group == c.id }
		want(t, "without a leader", w.drain(5), "|")
		network.loses = nil
		c.leader(c.id)
		c.publish("a")
		w.wantSilence("after the drain")
		want(t, "the next drain", w.drain(5), "a |")
	})
}

// A follower returns the deliveries of a strict queue that arrive late.
func TestCreditDrainRepeatsLateDeliveries(t *testing.T) {
	c := newReplicatedQueue(t, oneActive)
	w := c.worker(3)
	c.publish("a", "b", "c", "d")
	release := holdMessages(c.nodes[2])
	w.beginDrain(2)
	w.wantSilence("while the answer is in transit")
	release()
	want(t, "delivered again", w.awaitDrain(), "a* b* |")

	release = holdMessages(c.nodes[2])
	w.consumer.Grant(1)
	w.beginDrain(-1)
	w.wantSilence("while the answer is in transit")
	release()
	want(t, "the credit was withdrawn", w.awaitDrain(), "|")
	w.wantSilence("after the drain")
}

func TestCreditDrainEndsWithItsConsumer(t *testing.T) {
	atEachRole(t, func(t *testing.T, at record.NodeID) {
		c := newReplicatedQueue(t, oneActive)
		cancelled, closed, deleted := c.worker(at), c.worker(at), c.worker(at)
		c.publish("a")
		want(t, "inactive", closed.drain(5), "|")
		cancelled.beginDrain(5)
		cancelled.consumer.Cancel(nil)
		want(t, "cancelled", cancelled.awaitDrain(), "|")
		closed.beginDrain(5)
		closed.session.Close(nil)
		want(t, "closed", closed.awaitDrain(), "|")
		want(t, "the last consumer", deleted.drain(5), "a* |")
		beginDeletion(c.nodes[2], "q", false, false)
		want(t, "deleted", deleted.drain(5), "|")
		for _, w := range []*worker{cancelled, closed, deleted} {
			w.wantSilence("after the drain")
			want(t, "after the consumer's end", w.drain(5), "|")
		}
	})
}

func TestCreditDrainSkipsWithheldRecords(t *testing.T) {
	n := Start(t, Options{})
	for name, change := range map[string]func(*queues.QueueSettings){
		"rate":      func(s *queues.QueueSettings) { s.RateLimit = 1 },
		"in-flight": func(s *queues.QueueSettings) { s.InFlightLimit = 1 },
		"group":     func(s *queues.QueueSettings) { s.Grouped = true },
	} {
		q := n.CreateQueue(name, change)
		mustPublish(t, n, q, "a", "b")
		n.Advance(time.Second)
		want(t, name, work(t, n, q, noCredit).drain(5), "a |")
	}
	q := n.CreateQueue("reserved")
	mustPublish(t, n, q, "a")
	q.Reserve(1, []record.Offset{0}, func([]queues.Span, error) {})
	want(t, "reserved", work(t, n, q, noCredit).drain(5), "|")
}

// The backlog is on disk, and larger than the deliveries that a strict queue lets wait for a commit.
func TestCreditDrainOfLargeRecords(t *testing.T) {
	n := Start(t, Options{})
	large := slices.Repeat([]string{strings.Repeat("x", 512<<10)}, 20)
	mustPublish(t, n, n.CreateQueue("q", oneActive), large...)
	n = n.Restart()
	n.Settle()
	if got := strings.Fields(work(t, n, n.Queue("", "q"), noCredit).drain(50)); slices.Index(got, "|") != len(large) {
		t.Errorf("the drain ends after %d records", slices.Index(got, "|"))
	}
}

func TestCreditDrainWaitsForMemory(t *testing.T) {
	c := newReplicatedQueue(t)
	w := c.worker(5)
	all := values(0, 2500)
	c.publish(all...)
	var clients []*budget.Client
	for range 4 {
		client := c.memory.Open("a slow reader", nil, func() {})
		r := client.Answers.NewReservation()
		r.Resize(smallBudget)
		clients = append(clients, client)
	}
	w.beginDrain(5000)
	w.n.Advance(time.Second)
	if slices.Contains(w.got, "|") {
		t.Fatalf("without memory, the drain ends after %d records", len(w.got)-1)
	}
	for _, client := range clients {
		client.Close()
	}
	if got := w.awaitDrain(); got != strings.Join(all, " ")+" |" {
		t.Errorf("the drain ends after %d records", slices.Index(strings.Fields(got), "|"))
	}
	c.publish("a")
	w.wantSilence("after the drain")
}
