package brokertest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

var byPerson = metadata.Deleter{Disposal: metadata.TrashAlways}

// startWithTrash starts a node that keeps deleted objects for 20 minutes.
func startWithTrash(t *testing.T, o Options) *Node {
	t.Helper()
	keep := 20 * time.Minute
	o.Broker = func(o *broker.Options) { o.Trash.Retention = &keep }
	return Start(t, o)
}

// deleteAs deletes a topic or a queue, and returns it if it is in the trash afterwards.
func (n *Node) deleteAs(d metadata.Deleter, name string) *shard.Topic {
	n.tb.Helper()
	t := n.Metadata.Topic(name)
	if err := n.Await(func(done func(error)) { n.Metadata.DeleteQueue(d, t, done) }); err != nil {
		n.tb.Fatalf("deleting %s: %v", name, err)
	}
	if n.Metadata.Topic(name) != nil {
		n.tb.Fatalf("%s is visible after its deletion", name)
	}
	return n.Metadata.InTrash(t.ID)
}

func (n *Node) tryRestore(t *shard.Topic, spec metadata.RestoreSpec) (r metadata.Restored, err error) {
	n.tb.Helper()
	err = n.Await(func(done func(error)) {
		n.Metadata.Restore(nil, t, spec, func(got metadata.Restored, err error) { r = got; done(err) })
	})
	return r, err
}

func (n *Node) restore(t *shard.Topic, spec metadata.RestoreSpec) *shard.Topic {
	n.tb.Helper()
	if _, err := n.tryRestore(t, spec); err != nil {
		n.tb.Fatalf("restoring %s: %v", t.Name, err)
	}
	return n.Metadata.TopicByID(t.UUID)
}

func (n *Node) trashNames() string {
	var names []string
	for _, t := range n.Metadata.Trash() {
		names = append(names, t.Name)
	}
	return strings.Join(names, " ")
}

// allOffsets returns what a group has committed, as clients see it.
func (n *Node) allOffsets(id string) (text string) {
	n.Groups.FetchOffsets(id, nil, func(all []group.Offset, _ error) {
		for _, o := range all {
			text += fmt.Sprintf("%s@%d", o.Name, o.Offset)
		}
	})
	n.Settle()
	return text
}

func TestARestoredTopicContinues(t *testing.T) {
	for name, meanwhile := range map[string]func(*Node) *Node{
		"running": func(n *Node) *Node { return n },
		"restart": (*Node).Restart,
		"crash":   func(n *Node) *Node { n = n.Crash(false); n.Settle(); return n },
		"recovery": func(n *Node) *Node {
			wantErr(t, "the recovery", RecoverAlone(n.Broker, n.Host, n.Metadata.Trash()[0].Partitions[0].Shard(), n.Await), nil)
			return n
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := startWithTrash(t, Options{})
			before := n.Create("t", 1, metadata.Config{Name: "max.message.bytes", Value: "5000"})
			n.MustAppend(before.Partitions[0], Sequenced(7, 0, 0, "a", "b"))
			wantErr(t, "a commit", n.commit("g", "", -1, before, 1), nil)
			n.deleteAs(byPerson, "t")
			if _, err := n.Append(before.Partitions[0], Batch("late")); !errors.Is(err, broker.ErrUnknownPartition) {
				t.Errorf("an append in the trash: %v", err)
			}
			n = meanwhile(n)
			n.Advance(time.Minute)
			want(t, "offsets in the trash", n.allOffsets("g"), "")
			want(t, "the trash", n.trashNames(), "t")

			after := n.restore(n.Metadata.Trash()[0], metadata.RestoreSpec{})
			if after.UUID != before.UUID || !slices.Equal(after.Config, before.Config) {
				t.Errorf("restored %+v, want %+v", after, before)
			}
			n.MustAppend(after.Partitions[0], Sequenced(7, 0, 0, "a", "b")) // a retry
			n.MustAppend(after.Partitions[0], Sequenced(7, 0, 2, "c"))
			n = n.Restart()
			n.Advance(30 * time.Minute)
			wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 0, "a", "b", "c")
			want(t, "offsets", n.allOffsets("g"), "t@1")
			want(t, "the trash", n.trashNames(), "")
		})
	}
}

func TestARestoredQueueContinues(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := startWithTrash(t, Options{})
		q := n.MustDeclare("q")
		for _, x := range []string{"kept", "gone"} {
			wantErr(t, "an exchange", n.DeclareExchangeOf("direct", x), nil)
			wantErr(t, "a binding", n.Binds(metadata.Binding{Source: x, Destination: "q", Key: "k"}), nil)
		}
		mustPublish(t, n, q, "m0", "m1", "m2", "m3")
		delayed(t, n, q, "later", time.Minute)
		w := work(t, n, q, credit(2))
		w.settle(lease.Accept, 0, 1)
		w.take()
		n.deleteAs(byPerson, "q")
		wantErr(t, "the consumer", w.ended, route.ErrUnknownQueue)
		want(t, "routes in the trash", targets(t, n.Queues.NewRouter("/"), "kept", "k"), "")
		wantErr(t, "deleting an exchange", n.Ask(func(done func(error)) { n.Metadata.DeleteExchange(nil, "", "gone", true, done) }), nil)
		if restart {
			n = n.Restart()
		}
		n.Advance(2 * time.Minute)
		want(t, "deliveries in the trash", w.take(), "")

		for _, dry := range []bool{true, false} {
			r, err := n.tryRestore(n.Metadata.Trash()[0], metadata.RestoreSpec{DryRun: dry})
			want(t, "the result", fmt.Sprint(r.Rebinding, err), "{1 1 [gone]} <nil>")
		}
		want(t, "routes", targets(t, n.Queues.NewRouter("/"), "kept", "k"), "q")
		q = n.Queue("", "q")
		mustPublish(t, n, q, "m4")
		w = work(t, n, q, nil)
		n.Advance(time.Second)
		slices.Sort(w.got)
		want(t, "deliveries", strings.ReplaceAll(w.take(), "*", ""), "later m1 m2 m3 m4")
	}
}

func TestRestoreWhenTheNameIsTaken(t *testing.T) {
	n := startWithTrash(t, Options{})
	first := n.Create("t", 1)
	n.MustAppend(first.Partitions[0], Batch("old"))
	wantErr(t, "a commit", n.commit("g", "", -1, first, 1), nil)
	old := n.deleteAs(byPerson, "t")
	second := n.Create("t", 1)
	n.MustAppend(second.Partitions[0], Batch("new"))
	_, err := n.tryRestore(old, metadata.RestoreSpec{})
	wantErr(t, "restoring", err, topic.ErrTopicExists)

	n.restore(old, metadata.RestoreSpec{Replace: true})
	wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 0, "old")
	n.restore(n.Metadata.InTrash(second.ID), metadata.RestoreSpec{Name: "u"})
	n.restore(n.deleteAs(byPerson, "t"), metadata.RestoreSpec{Name: "v"})
	n = n.Restart()
	wantValues(t, n, n.Metadata.Topic("u").Partitions[0], 0, "new")
	wantValues(t, n, n.Metadata.Topic("v").Partitions[0], 0, "old")
	want(t, "offsets", n.allOffsets("g"), "v@1")

	// A command about an earlier stay in the trash does not affect this one.
	n.deleteAs(byPerson, "v")
	wantErr(t, "a late erasure", n.Await(func(done func(error)) { n.Metadata.Erase(nil, old, done) }), topic.ErrUnknownTopic)
	want(t, "the trash", n.trashNames(), "v")
}

func TestTheTrashExpires(t *testing.T) {
	n := startWithTrash(t, Options{})
	first := n.Create("t", 1)
	wantErr(t, "a commit", n.commit("g", "", -1, first, 1), nil)
	trashed := n.deleteAs(byPerson, "t")
	n.Advance(19 * time.Minute)
	n = n.Restart()
	want(t, "the trash", n.trashNames(), "t")
	n.Advance(2 * time.Minute)
	want(t, "the trash", n.trashNames(), "")
	_, err := n.tryRestore(trashed, metadata.RestoreSpec{})
	wantErr(t, "restoring", err, topic.ErrUnknownTopic)
	if o := n.committed("g", first); o != -1 || n.Metadata.Erased(topic.EraseExpired) != 1 {
		t.Errorf("the offset is %d, and %d objects have expired", o, n.Metadata.Erased(topic.EraseExpired))
	}
}

func TestNothingExpiresInTheTrash(t *testing.T) {
	n := startWithTrash(t, Options{})
	p := n.Create("t", 1, metadata.Config{Name: "retention.ms", Value: "60000"}).Partitions[0]
	n.MustAppend(p, At(n.Clock.Now().UnixMilli(), "a"))
	dead := n.CreateQueue("dead")
	mustPublish(t, n, n.CreateQueue("q", deadTo("dead", func(s *queues.QueueSettings) { s.MessageTTL = 60_000 })), "m")
	n.deleteAs(byPerson, "t")
	q := n.deleteAs(byPerson, "q")
	n.Advance(15 * time.Minute)
	if start := p.LastReplica().LogStartOffset(); start != 0 || dead.Stats().Ready != 0 {
		t.Errorf("in the trash the topic starts at %d, and there are %d dead letters", start, dead.Stats().Ready)
	}
	n.restore(q, metadata.RestoreSpec{})
	n.Advance(time.Second)
	want(t, "dead letters after the restore", counts(dead), "ready 1 unacked 0")
}

func TestATransactionEndsInTheTrash(t *testing.T) {
	n := startWithTrash(t, Options{})
	p := n.Create("t", 1).Partitions[0]
	x, y := n.transactor("x"), n.transactor("y")
	n.must(x.write(p, 0, "committed"), y.write(p, 0, "aborted"))
	trashed := n.deleteAs(byPerson, "t")
	ends := []*ending{n.end(x, true), n.end(y, false)}
	n.Advance(time.Second)
	p = n.restore(trashed, metadata.RestoreSpec{}).Partitions[0]
	n.MustAppend(p, Batch("after"))
	want(t, "the records", fmt.Sprint(n.stable(p), ends[0].err, ends[1].err), "[committed after] <nil> <nil>")
}

func TestWhatGoesToTheTrash(t *testing.T) {
	n := startWithTrash(t, Options{})
	for _, name := range []string{"young", "old", "person", "permanent"} {
		n.Create(name, 1)
	}
	for _, s := range []broker.QueueSpec{{Name: "transient"}, {Name: "auto", Durable: true, AutoDelete: true}} {
		_, _, err := n.Declare(s)
		wantErr(t, "declaring", err, nil)
		n.deleteAs(byPerson, s.Name)
	}
	n.deleteAs(metadata.Deleter{}, "young")
	n.deleteAs(byPerson, "person")
	n.Advance(11 * time.Minute)
	n.deleteAs(metadata.Deleter{}, "old")
	n.deleteAs(metadata.Deleter{Disposal: metadata.Permanent}, "permanent")
	want(t, "the trash", n.trashNames(), "person old")
}

func TestANewClusterHasATrashByDefault(t *testing.T) {
	n := Start(t, Options{})
	n.Create("t", 1)
	n = n.Restart()
	if n.Metadata.TrashRetention() != 6*time.Hour || n.deleteAs(byPerson, "t") == nil {
		t.Errorf("the retention is %s; in the trash: %q", n.Metadata.TrashRetention(), n.trashNames())
	}
}

func TestTheTrashYieldsItsSpace(t *testing.T) {
	mem := crashfs.New()
	disk := &gauge{FS: mem, free: 50 << 30}
	n := startWithTrash(t, Options{Mem: mem, FS: disk})
	n.Create("empty", 1)
	n.deleteAs(byPerson, "empty")
	for _, name := range []string{"first", "second"} {
		n.MustAppend(n.Create(name, 1).Partitions[0], Batch(strings.Repeat("x", 100_000)))
		n.deleteAs(byPerson, name)
	}
	n.Advance(5 * time.Second)
	want(t, "the trash with room", n.trashNames(), "empty first second")
	disk.free = n.Store.Health().WarnBelow - 50_000
	n.Advance(4 * time.Second)
	want(t, "the trash when 50 kB are missing", n.trashNames(), "empty second")
}

func TestDeletingAVhostErasesItsTrash(t *testing.T) {
	n := startWithTrash(t, Options{})
	createTenant(t, n, "v")
	q, _, err := n.Declare(broker.QueueSpec{Tenant: "v", Name: "q", Durable: true})
	wantErr(t, "declaring", err, nil)
	wantErr(t, "deleting", n.Await(func(done func(error)) {
		n.DeleteQueue(byPerson, q, false, false, func(_ int64, err error) { done(err) })
	}), nil)
	want(t, "the trash", n.trashNames(), "q")
	wantErr(t, "deleting the vhost", n.Await(func(done func(error)) { n.Metadata.DeleteTenant(nil, "v", done) }), nil)
	want(t, "the trash", n.trashNames(), "")
}

func TestTheTrashAtAGateway(t *testing.T) {
	n := startWithTrash(t, Options{})
	g := n.AddGateway()
	n.Create("t", 1)
	mustPublish(t, n, n.MustDeclare("q"), "m0", "m1")
	n.Advance(time.Second)
	p := g.Metadata.Topic("t").Partitions[0]
	wantErr(t, "an append", appendAnywhere(t, g, p, Batch("a")).Err, nil)
	w := work(t, g, g.Queue("", "q"), credit(1))
	for _, name := range []string{"t", "q"} {
		g.deleteAs(byPerson, name)
	}
	n.Advance(time.Second)
	wantErr(t, "an append in the trash", appendAnywhere(t, g, p, Batch("late")).Err, broker.ErrUnknownPartition)
	wantErr(t, "the consumer", w.ended, route.ErrUnknownQueue)
	for _, trashed := range g.Metadata.Trash() {
		g.restore(trashed, metadata.RestoreSpec{})
	}
	wantErr(t, "an append", appendAnywhere(t, g, g.Metadata.Topic("t").Partitions[0], Batch("b")).Err, nil)
	wantValues(t, n, n.Metadata.Topic("t").Partitions[0], 0, "a", "b")
	w = work(t, g, g.Queue("", "q"), nil)
	n.Advance(time.Second)
	want(t, "deliveries", w.take(), "m0* m1")
}
