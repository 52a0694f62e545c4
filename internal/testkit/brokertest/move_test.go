package brokertest

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

var firstThree = []record.NodeID{1, 2, 3}

// writer appends one record after the other at a node, and reads each as soon as it is acknowledged.
type writer struct {
	t       *testing.T
	part    *shard.Partition
	waiting bool
	acked   map[record.Offset]string
	last    record.Offset
}

func (w *writer) step() {
	if log, err := w.part.Log(); err == nil && len(w.acked) > 0 && log.HighWatermark() <= w.last {
		w.t.Errorf("offset %d was acknowledged, but the log ends at %d", w.last, log.HighWatermark())
	}
	if w.waiting {
		return
	}
	w.waiting = true
	value := fmt.Sprintf("%p-%d", w, len(w.acked))
	w.part.AppendAnywhere(&shard.Append{Batch: Batch(value), Done: func(a *shard.Append) {
		w.waiting = false
		if a.Err != nil {
			w.t.Errorf("an append during a move: %v", a.Err)
		}
		w.acked[a.Base], w.last = value, a.Base
	}})
}

// canRead reports whether a read at a node returns without any step. Otherwise it would block the test.
func canRead(c *spread, p *shard.Partition) bool {
	leader := c.nodes[p.Leader()]
	return leader != nil && leader.Host.Group(p.Shard()) != nil && leader.Host.Group(p.Shard()).IsLeader()
}

func TestWritesOutliveMoves(t *testing.T) {
	c := newSpread(t)
	id := c.nodes[1].Create("t", 1).Partitions[0].Shard()
	c.nodes[1].Advance(time.Second)
	var writers []*writer
	for n := range record.NodeID(4) {
		writers = append(writers, &writer{t: t, part: c.nodes[n+1].Metadata.Topic("t").Partitions[0], acked: map[record.Offset]string{}})
	}
	c.meanwhile = func() {
		for _, w := range writers {
			if canRead(c, w.part) {
				w.step()
			}
		}
	}
	c.place(id, firstThree)
	c.move(id, 1, 4) // the leader
	c.lead(id, 2)
	c.move(id, 3, 1) // a follower, to a node that had the shard before
	c.lead(id, 1)
	c.move(id, 1, 3)
	c.meanwhile = nil
	c.nodes[1].Advance(time.Second)

	for _, n := range c.placement(id).Voters {
		values, total := c.nodes[n].Values(writers[n-1].part, 0), 0
		for i, w := range writers {
			total += len(w.acked)
			if len(w.acked) < 10 || w.waiting {
				t.Errorf("node %d has written %d records; waiting: %v", i+1, len(w.acked), w.waiting)
			}
			for o, value := range w.acked {
				if int(o) >= len(values) || values[o] != value {
					t.Fatalf("node %d lacks %s at offset %d", n, value, o)
				}
			}
		}
		if len(values) != total {
			t.Errorf("node %d has %d records, want %d", n, len(values), total)
		}
	}
}

func TestDroppedPartitionIsNeitherEmptyNorDeleted(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	p := n.Create("t", 1).Partitions[0]
	n.MustAppend(p, Batch("a", "b"))
	old, view := p.Replica(), p.Replica().View()
	defer view.Release()
	c.place(p.Shard(), firstThree)
	c.move(p.Shard(), 1, 4)

	if err := old.Read(new(shard.Result), 0, 2, 1<<20, true); !errors.Is(err, broker.ErrNotLeader) {
		t.Errorf("a fetch that began before the move: %v", err)
	}
	if _, err := n.Append(p, Batch("x")); !errors.Is(err, broker.ErrNotLeader) {
		t.Errorf("a produce request: %v", err)
	}
	leader, epoch := p.Leadership()
	want := c.leader(p.Shard())
	if p.Deleted() || p.Settings() == nil || leader != want.NodeID() || epoch != want.Metadata.Topic("t").Partitions[0].Epoch() {
		t.Errorf("deleted: %v, settings %v, leader %d, epoch %d", p.Deleted(), p.Settings(), leader, epoch)
	}
	var got []string
	if _, err := view.Entries(new(shard.Result), 0, 1<<20, func(_ record.EntryID, r *record.Record) error {
		got = append(got, string(r.Value))
		return nil
	}); err != nil || !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("a view from before the move has %q: %v", got, err)
	}
	if slices.Contains(n.Store.Partitions(), p.ID()) ||
		slices.ContainsFunc(n.Replicas(), func(r broker.ReplicaInfo) bool { return r.Shard == p.Shard() }) {
		t.Errorf("the store has the partitions %v and the replicas %v", n.Store.Partitions(), n.Replicas())
	}
	if got := c.nodes[4].Replicas(); len(got) != 1 || got[0].Bytes != old.Size() {
		t.Errorf("the new node has %+v, want %d bytes", got, old.Size())
	}
	if err := n.Delete("t"); err != nil {
		t.Fatal(err)
	}
	n.Advance(time.Second)
	if !p.Deleted() {
		t.Error("the handle outlives its topic")
	}
}

func TestConsumersOutliveMoves(t *testing.T) {
	c := newSpread(t)
	q := c.nodes[1].CreateQueue("q", func(s *queues.QueueSettings) { s.MaxLength = 100 })
	id := q.Partition().Shard()
	c.place(id, firstThree)
	var workers []*worker
	for n := range record.NodeID(4) {
		node := c.nodes[n+1]
		mustPublish(t, node, node.Queue("", "q"), "m"+strconv.Itoa(int(n)))
		workers = append(workers, work(t, node, node.Queue("", "q"), func(s *queues.ConsumerSpec) { s.Credit = 1 }))
	}
	c.move(id, 1, 4)
	c.move(id, 2, 1)
	c.lead(id, 1)
	c.nodes[1].Advance(10 * time.Second)
	for i, w := range workers {
		want(t, "deliveries", w.take(), "m"+strconv.Itoa(i))
		at := w.n.Queue("", "q")
		want(t, "counts", counts(at), "ready 0 unacked "+strconv.Itoa(4-i))
		if w.ended != nil || at.Settings().MaxLength != 100 {
			t.Errorf("node %d: the consumer has ended with %v; settings %+v", i+1, w.ended, at.Settings())
		}
		w.settle(queues.Accept, 0, 1)
		w.n.Advance(time.Second)
	}
	want(t, "counts", counts(q), "ready 0 unacked 0")
}

func TestWaitersGroupsAndItemsOutliveMoves(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	p := n.Create("s", 1).Partitions[0]
	n.redisCommand(p, &redisstream.Create{In: redisstream.In{Partition: p.ID(), Group: "g"}})
	putItems(t, n, "", 20)
	group := n.RedisGroups.Group(p, []byte("g"))
	var woken atomic.Bool
	place := group.Wait(func() { woken.Store(true) })
	defer place.Leave()
	// poll is what a blocked consumer does when it is woken.
	poll := func() (got string) {
		t.Helper()
		delivered := make(chan error, 1)
		go group.Deliver(nil, &redisgroups.Delivery{ // it blocks while the shard is remote
			Consumer: "c", Most: 1, Done: func(_ redisstream.Taken, err error) { delivered <- err },
			Each: func(_ record.EntryID, r *record.Record) bool { got = string(r.Value); return true },
		})
		for ; len(delivered) == 0; runtime.Gosched() {
			n.Settle()
		}
		if err := <-delivered; err != nil {
			t.Fatal(err)
		}
		woken.Store(false)
		place.Stay()
		return got
	}
	check := func(value string) {
		t.Helper()
		if !woken.Load() {
			t.Errorf("%s: the move has not woken the consumer", value)
		}
		want(t, "entries after the move", poll(), "")
		n.Advance(time.Second)
		if woken.Load() {
			t.Errorf("%s: the consumer is woken for nothing", value)
		}
		if a := appendAnywhere(t, n, p, Batch(value)); a.Err != nil {
			t.Fatal(a.Err)
		}
		n.Advance(time.Second)
		if !woken.Load() {
			t.Errorf("%s does not wake the waiting consumer", value)
		}
		want(t, "entries", poll(), value)
		for i := range 20 {
			if found, err := n.Items.Item(item.Key{Table: "t", Name: strconv.Itoa(i)}, true); found == nil {
				t.Errorf("%s: item %d is missing: %v", value, i, err)
			}
		}
	}
	c.place(p.Shard(), firstThree)
	c.move(p.Shard(), 1, 4)
	check("away")
	c.move(p.Shard(), 2, 1)
	check("back")
}

func TestShardReturnsAfterCrashes(t *testing.T) {
	c := newSpread(t)
	first := c.nodes[1]
	p := first.Create("t", 1).Partitions[0]
	id := p.Shard()
	c.place(id, firstThree)
	c.lead(id, 1)
	first.MustAppend(p, Batch("a"))
	c.move(id, 2, 4)
	dropped := c.placement(id).Settled
	n := c.crash(2)
	if at := n.Host.Recovered()[id]; !n.Remote(id) || n.Host.Group(id) != nil || at != (replica.Position{Revision: dropped}) {
		t.Fatalf("after a restart the shard is at %+v; remote: %v", at, n.Remote(id))
	}
	for _, founders := range [][]record.NodeID{nil, firstThree} {
		if err := c.await(func(done func(error)) { n.AddReplica(id, 0, founders, done) }); !errors.Is(err, replica.ErrRefused) {
			t.Errorf("adding the old replica again: %v", err)
		}
	}
	first.MustAppend(p, Batch("b"))
	c.move(id, 3, 2)
	first.MustAppend(p, Batch("c"))
	n = c.crash(2)
	c.lead(id, 2)
	wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 0, "a", "b", "c")
	for _, revision := range []uint32{dropped, c.placement(id).Revision + 1} {
		if err := c.await(func(done func(error)) { n.DropReplica(id, revision, done) }); !errors.Is(err, replica.ErrRefused) {
			t.Errorf("dropping the leader at revision %d: %v", revision, err)
		}
	}
	c.lead(id, 1)
	if err := c.await(func(done func(error)) { n.DropReplica(id, dropped, done) }); !errors.Is(err, replica.ErrRefused) {
		t.Errorf("dropping the new replica for an old placement: %v", err)
	}
}

// A node that has missed its removal is added again with a new Raft id.
func TestOldReplicaIsReplaced(t *testing.T) {
	c := newSpread(t)
	p := c.nodes[1].Create("t", 1).Partitions[0]
	c.place(p.Shard(), firstThree)
	c.lead(p.Shard(), 1)
	c.nodes[1].MustAppend(p, Batch("a"))
	c.place(p.Shard(), []record.NodeID{1, 3, 4})
	c.nodes[1].MustAppend(p, Batch("b"))
	n := c.crash(2)
	if !n.Remote(p.Shard()) || n.Host.Group(p.Shard()) == nil {
		t.Fatal("the removed replica must be open, but unused")
	}
	c.move(p.Shard(), 3, 2)
	wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 0, "a", "b")
}

func TestCommandsBetweenLocalAndRemoteShards(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	dead, q, topic := n.CreateQueue("dead"), n.CreateQueue("q", deadTo("dead")), n.Create("t", 4)
	for _, id := range n.Shards() {
		c.place(id, firstThree)
	}
	x := n.transactor("tx")
	for _, p := range topic.Partitions {
		n.must(x.write(p, 0, "v"))
	}
	for _, id := range n.Shards() {
		if id != q.Partition().Shard() {
			c.move(id, 1, 4)
			c.lead(id, 4) // which lacks the queue's shard
		}
	}
	mustPublish(t, n, q, "m")
	work(t, n, q, nil).settle(queues.Reject, 0, 1)
	coordinator, _ := n.CoordinatorNode("tx")
	e := c.nodes[coordinator.ID].end(x, true)
	n.Advance(2 * time.Second)
	want(t, "dead letters", work(t, n, dead, nil).take(), "m")
	for _, p := range c.nodes[2].Metadata.Topic("t").Partitions {
		want(t, "committed records", strings.Join(c.nodes[2].stable(p), " "), "v")
	}
	if !e.answered || e.err != nil {
		t.Errorf("the commit: answered %v, %v", e.answered, e.err)
	}
}

func TestShardsAreAddedAtRunTime(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	for _, id := range n.Shards() {
		c.place(id, []record.NodeID{1})
	}
	n.Create("old", 4)
	putItems(t, n, "", 20)
	voters := []record.NodeID{2, 3, 4}
	n.changeMembers(&member.AddShards{Places: []member.Place{{Shard: 5, Voters: voters}, {Shard: 6, Voters: voters}}})
	n.Advance(time.Second)
	for _, id := range []record.ShardID{5, 6} {
		for _, v := range voters {
			c.must(func(done func(error)) { c.nodes[v].AddReplica(id, 0, voters, done) })
		}
		c.leader(id)
	}
	n.Advance(time.Second)
	topic := n.Create("new", 2)
	// The second partition avoids the nodes of the first.
	if a, b := topic.Partitions[0].Shard(), topic.Partitions[1].Shard(); a != 5 || b > 4 || countItems(n, "") != 20 {
		t.Fatalf("the new partitions are in shards %d and %d; %d items are left", a, b, countItems(n, ""))
	}
	if a := appendAnywhere(t, n, topic.Partitions[0], Batch("a")); a.Err != nil {
		t.Fatal(a.Err)
	}
	restarted := c.crash(2)
	c.lead(5, 2)
	wantValues(t, restarted, restarted.Metadata.Topic("new").Partitions[0], 0, "a")
}

// The new leader has never heard of the gateway whose consumer holds a record, and cannot reach it.
func TestNewLeaderWaitsForNodesThatItsMetadataLacks(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.SingleActive = true })
	id := q.Partition().Shard()
	c.place(id, firstThree)
	c.lead(id, 1)
	mustPublish(t, n, q, "m")
	n.network.loses = func(to record.NodeID, m *replica.Message) bool { return to == 2 && m.Group == record.MetadataShard }
	g := n.AddGateway()
	first := work(t, g, g.Queue("", "q"), nil)
	n.Advance(10 * time.Second)
	want(t, "the gateway's deliveries", first.take(), "m")

	g.halted = true
	for _, o := range c.nodes {
		o.Linked(g.NodeID(), 0)
	}
	c.lead(id, 2)
	second := work(t, c.nodes[2], c.nodes[2].Queue("", "q"), nil)
	n.Advance(100 * time.Millisecond)
	n.network.loses = nil
	n.Advance(500 * time.Millisecond)
	want(t, "deliveries while the old leader's may still reach the gateway", second.take(), "")
	n.Advance(time.Second)
	want(t, "later deliveries", second.take(), "m*")
}

// The removed replica never learns that the topic was deleted.
func TestDropRemovesDeletedPartitions(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	p := n.Create("t", 1).Partitions[0]
	n.MustAppend(p, Batch("a"))
	c.place(p.Shard(), firstThree)
	c.place(p.Shard(), []record.NodeID{2, 3, 4})
	if err := n.Delete("t"); err != nil || !slices.Contains(n.Store.Partitions(), p.ID()) {
		t.Fatalf("the store has the partitions %v: %v", n.Store.Partitions(), err)
	}
	c.must(func(done func(error)) { n.DropReplica(p.Shard(), c.placement(p.Shard()).Settled, done) })
	if left := n.Store.Partitions(); len(left) > 0 || !p.Deleted() {
		t.Errorf("the store still has the partitions %v; deleted: %v", left, p.Deleted())
	}
}

func TestSnapshotFreesTheRecordsDeletedMeanwhile(t *testing.T) {
	c := newSpread(t)
	n := c.nodes[1]
	p := n.Create("t", 1).Partitions[0]
	n.MustAppend(p, Batch("old"))
	c.place(p.Shard(), firstThree)
	c.nodes[3].Halt()
	var last record.Offset
	for range 12 { // more than a follower's log keeps
		last = n.MustAppend(p, Batch(strings.Repeat("x", 512<<10)))
		if last == 1 {
			c.must(func(done func(error)) {
				p.DeleteRecords(shard.NoClient, last, func(_ record.Offset, err error) { done(err) })
			})
		}
	}
	c.nodes[2].Host.StartCheckpoint()
	n.Advance(time.Second)
	c.lead(p.Shard(), 2)
	late := c.crash(3)
	c.until("the node does not catch up", func() bool {
		_, next, _ := late.Store.Bounds(p.ID())
		return next > last
	})
	if first, _, err := late.Store.Bounds(p.ID()); err != nil || first != 1 {
		t.Errorf("the store begins at offset %d, want 1: %v", first, err)
	}
}

// TestTimedLeasesAreAcceptedDuringAHandOver: at every step of a hand-over, each node publishes a
// message and accepts another, as SQS clients do.
func TestTimedLeasesAreAcceptedDuringAHandOver(t *testing.T) {
	c := newSpread(t)
	id := c.nodes[1].CreateQueue("q").Partition().Shard()
	c.place(id, firstThree)
	for delay := range 16 {
		var leases []queues.LeaseID
		from := c.leader(id)
		mustPublish(t, from, from.Queue("", "q"), "a", "b", "c", "d")
		from.Queue("", "q").Receive(&queues.ReceiveSpec{Max: len(c.nodes), For: 600_000, Done: func(ds []queues.Delivery, _ error) {
			for i := range ds {
				leases = append(leases, ds[i].Lease)
			}
		}})
		c.until("nothing is received", func() bool { return len(leases) == len(c.nodes) })
		open := 1 + 2*len(leases)
		done := func(what string, err error) {
			open--
			if err != nil {
				t.Errorf("%s, %d steps after node %d began to hand over: %v", what, delay, from.NodeID(), err)
			}
		}
		from.HandOver(id, from.NodeID()%3+1, func(err error) { done("the hand-over", err) })
		for range delay {
			from.Step()
		}
		for i := range leases {
			n := c.nodes[record.NodeID(i+1)]
			q := n.Queue("", "q")
			q.SettleTimedLease(queues.Accept, true, leases[i:i+1], func(each []error, err error) {
				if err == nil && !errors.Is(each[0], broker.ErrSettled) {
					err = each[0]
				}
				done(fmt.Sprint("accepting at node ", i+1), err)
			})
			n.Queues.Publish(&queues.Publish{Batch: Batch("e"), Targets: []*queues.Queue{q}, Done: func(p *queues.Publish) {
				done(fmt.Sprint("publishing at node ", i+1), p.Err)
			}})
		}
		c.until("a request is not answered", func() bool { return open == 0 })
		want(t, "counts", counts(c.leader(id).Queue("", "q")), fmt.Sprintf("ready %d unacked 0", 4*(delay+1)))
	}
}
