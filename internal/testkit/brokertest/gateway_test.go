package brokertest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// withGateway returns a node and a gateway of it.
func withGateway(t *testing.T) (n, g *Node) {
	t.Helper()
	n = Start(t, Options{})
	return n, n.AddGateway()
}

// appendAnywhere appends a batch at any node, and waits for the result.
func appendAnywhere(t *testing.T, n *Node, p *shard.Partition, batch []byte) *shard.Append {
	t.Helper()
	answered := false
	a := &shard.Append{Batch: batch, Done: func(*shard.Append) { answered = true }}
	p.AppendAnywhere(a)
	n.Settle()
	if !answered {
		t.Fatal("an append was not answered")
	}
	return a
}

func TestGatewayKnowsLeadersAndEpochs(t *testing.T) {
	n := Start(t, Options{})
	n.Create("old", 4)
	n = n.Restart() // so that the two topics have different epoch bases
	g := n.AddGateway()
	g.Create("new", 4)
	g.Advance(time.Second)
	for _, name := range []string{"old", "new"} {
		for i, p := range g.Metadata.Topic(name).Partitions {
			leader, epoch := p.Leadership()
			wantLeader, wantEpoch := n.Metadata.Topic(name).Partitions[i].Leadership()
			if leader != wantLeader || epoch != wantEpoch || !slices.Equal(p.Replicas(), []record.NodeID{1}) || p.Replica() != nil {
				t.Errorf("%s/%d: leader %d, epoch %d, replicas %v; want %d, %d", name, i, leader, epoch, p.Replicas(), wantLeader, wantEpoch)
			}
		}
	}
	if c, err := g.CoordinatorNode("group"); err != nil || c.ID != 1 {
		t.Errorf("the coordinator is %d: %v", c.ID, err)
	}
	p := g.Metadata.Topic("new").Partitions[0]
	if _, err := g.Append(p, Batch("x")); !errors.Is(err, broker.ErrNotLeader) {
		t.Errorf("a produce request at a gateway: %v", err)
	}
	n.Halt()
	g.Advance(10 * time.Second)
	if a := appendAnywhere(t, g, p, Batch("x")); p.Leader() != 0 || !errors.Is(a.Err, broker.ErrUnavailable) {
		t.Errorf("without a leader: leader %d, %v", p.Leader(), a.Err)
	}
}

func TestGatewayGetsResults(t *testing.T) {
	n, g := withGateway(t)
	p := g.Create("t", 1).Partitions[0]
	appendAnywhere(t, g, p, Batch("a", "b"))
	if a := appendAnywhere(t, g, p, Sequenced(7, 0, 0, "c")); a.Err != nil || a.Base != 2 || a.ID == (record.EntryID{}) {
		t.Errorf("an append: offset %d, id %v, %v", a.Base, a.ID, a.Err)
	}
	if a := appendAnywhere(t, g, p, Sequenced(7, 0, 5, "d")); !errors.Is(a.Err, broker.ErrOutOfOrderSequence) || a.Base != -1 {
		t.Errorf("a gap in the sequence: offset %d, %v", a.Base, a.Err)
	}
	start := record.Offset(-1)
	p.DeleteRecords(nil, 1, func(o record.Offset, _ error) { start = o })
	g.Settle()
	if start != 1 {
		t.Errorf("the log starts at %d", start)
	}
	wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 2, "c")
	if err := g.Ask(func(done func(error)) { g.Groups.DeleteGroup(nil, "none", done) }); !errors.Is(err, group.ErrUnknownGroup) {
		t.Errorf("deleting an unknown group: %v", err)
	}
	if err := g.Ask(func(done func(error)) { g.ReadBarrier(p.Shard(), done) }); err != nil {
		t.Errorf("a read barrier: %v", err)
	}

	bundle, a := g.NewBundle(nil, p.Shard()), &shard.Append{Batch: Batch("e"), Done: func(*shard.Append) {}}
	var joined any
	var refused error
	in := redisstream.In{Partition: p.ID(), Group: "g"}
	g.RedisGroups.Propose(nil, p, bundle, &redisstream.Destroy{In: in}, func(_ any, err error) { refused = err })
	g.RedisGroups.Propose(nil, p, bundle, &redisstream.Create{In: in}, func(any, error) {})
	g.RedisGroups.Propose(nil, p, bundle, &redisstream.Join{In: in, Consumer: "c"}, func(r any, _ error) { joined = r })
	bundle.Append(p, a)
	if err := g.Ask(bundle.Commit); err != nil || !errors.Is(refused, redisstream.ErrUnknown) || joined != 1 || a.Base != 3 {
		t.Errorf("a bundle: %v; its parts: %v, %v, offset %d", err, refused, joined, a.Base)
	}
}

func TestGatewayServesQueues(t *testing.T) {
	n, g := withGateway(t)
	dead := g.CreateQueue("dead")
	q := g.CreateQueue("q", deadTo("dead"), func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 3, queues.RejectPublish })
	first, again := publishWithKey(t, g, q, 1, "a"), publishWithKey(t, g, q, 1, "a")
	if first.Repeat || !again.Repeat || again.Time != first.Time {
		t.Errorf("a repeated publish: %+v, then %+v", first, again)
	}
	mustPublish(t, g, q, "b", "c")
	if err := publish(t, g, queues.BatchInfo{}, Batch("d"), dead, q); !errors.Is(err, broker.ErrRejected) || !q.Partition().Limited() {
		t.Errorf("a publish to a full queue: %v", err)
	}
	w := work(t, g, q, nil)
	want(t, "deliveries", w.take(), "a b c")
	w.settle(queues.Accept, 0, 1)
	w.settle(queues.Reject, 1, 2)
	g.Advance(time.Second)
	want(t, "counts", counts(q)+", "+counts(dead), "ready 0 unacked 1, ready 2 unacked 0")

	delayed(t, g, dead, "later", time.Hour)
	if list := scheduled(t, g, dead); len(list) != 1 || !slices.Equal(list, scheduled(t, n, n.Queue("", "dead"))) {
		t.Errorf("scheduled: %v", list)
	}
	if err := n.Ask(func(done func(error)) {
		n.DeleteQueue(nil, n.Queue("", "q"), false, false, func(_ int64, err error) { done(err) })
	}); err != nil {
		t.Fatal(err)
	}
	g.Advance(time.Second)
	if !q.Deleted() || !errors.Is(w.ended, broker.ErrUnknownQueue) {
		t.Errorf("after the deletion: deleted %v, the consumer ends with %v", q.Deleted(), w.ended)
	}
	wantErr(t, "publishing", publish(t, g, queues.BatchInfo{}, Batch("late"), q), broker.ErrUnknownQueue)
}

// The catalog does not say that a topic is consumed as a queue, so the leader must.
func TestGatewayLearnsOfLeaseSets(t *testing.T) {
	n := Start(t, Options{})
	n.MustAppend(n.Create("old", 1).Partitions[0], Batch("a", "b"))
	work(t, n, n.Queue("", "old"), func(s *queues.ConsumerSpec) { s.Credit = 1 })
	g := n.AddGateway()
	g.Advance(2 * time.Second)
	want(t, "counts", counts(g.Queue("", "old")), "ready 1 unacked 1")

	n.MustAppend(n.Create("new", 1).Partitions[0], Batch("c"))
	q := g.Queue("", "new")
	want(t, "deliveries", work(t, g, q, nil).take(), "c")
	if q.Settings() == nil {
		t.Error("the gateway has no settings for a topic that it consumes")
	}
}

func TestRetiredGatewayLosesExclusiveQueues(t *testing.T) {
	n, g := withGateway(t)
	spec := broker.QueueSpec{Name: "mine", Exclusive: g.Queues.OpenSession(), Settings: queues.DefaultQueueSettings()}
	if _, _, err := g.Declare(spec); err != nil || n.Queue("", "mine") == nil {
		t.Fatalf("declaring: %v", err)
	}
	g.Halt()
	n.changeMembers(&member.Retire{Node: g.NodeID()})
	if s := n.Metadata.Members(); n.Queue("", "mine") != nil || s.Placement(record.MetadataShard).Has(g.NodeID()) {
		t.Errorf("the queue is %v, the learners are %v", n.Queue("", "mine"), s.Placement(record.MetadataShard).Learners)
	}
}
