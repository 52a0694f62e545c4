package job_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/relation"
	"github.com/polylog-mq/polylog/internal/state/txn"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// rig is a node with a counting job from the topic "in" to the topic "out" and other sinks.
type rig struct {
	*brokertest.Node
	t      *testing.T
	rt     *job.Runtime
	id     job.ID
	sent   []string
	memory job.MemoryLimits
}

func newRig(t *testing.T, moreSinks func(*brokertest.Node) []*shard.Topic) *rig {
	t.Helper()
	r := &rig{t: t}
	r.start(brokertest.Start(t, brokertest.Options{}))
	in, sinks := r.Create("in", 2), []*shard.Topic{r.Create("out", 3)}
	if moreSinks != nil {
		sinks = append(sinks, moreSinks(r.Node)...)
	}
	r.change(jobtest.Define("counting", in, sinks...))
	r.id = r.Metadata.Jobs().Jobs.All()[0].ID
	return r
}

func (r *rig) start(n *brokertest.Node) {
	quiet := slog.New(slog.DiscardHandler)
	r.Node, r.rt = n, job.Start(job.Options{
		Broker: n.Broker, Kinds: map[string]job.Kind{jobtest.KindName: jobtest.Count{Broker: n.Broker}}, Clock: n.Clock, Logger: quiet,
		Memory: r.memory, Go: func(f func()) { n.Clock.AfterFunc(0, f) }, CommitBytes: 200, InboxBytes: 300,
	})
}

func (r *rig) change(cmd jobstate.Command) {
	r.t.Helper()
	if err := r.Ask(func(done func(error)) { r.Metadata.ChangeJob(nil, cmd, func(_ *job.Job, err error) { done(err) }) }); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) feed(partition, count int) {
	for range count {
		r.sent = append(r.sent, fmt.Sprint(len(r.sent)))
	}
	r.MustAppend(r.Metadata.Topic("in").Partitions[partition], brokertest.Batch(r.sent[len(r.sent)-count:]...))
}

var errUnanswered = errors.New("the flush is not answered")

func (r *rig) flush() error {
	err := errUnanswered
	defer r.rt.Flush(r.id, func(e error) { err = e })()
	for i := 0; i < 2000 && errors.Is(err, errUnanswered); i++ {
		r.Advance(5 * time.Millisecond)
	}
	return err
}

func (r *rig) values(topic string) []string {
	r.t.Helper()
	values, err := jobtest.Values(r.Metadata.Topic(topic))
	if err != nil {
		r.t.Fatal(err)
	}
	return values
}

func (r *rig) verify() {
	r.t.Helper()
	if err := errors.Join(r.flush(), jobtest.Verify(r.sent, r.values("out"))); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) wantFailure(reason string) {
	r.t.Helper()
	r.Advance(time.Second)
	if err := r.flush(); !errors.Is(err, job.ErrNotRunning) || !strings.Contains(err.Error(), reason) {
		r.t.Fatalf("the flush ends with %v, want %q", err, reason)
	}
}

func TestEachResultOnceAcrossCrashes(t *testing.T) {
	r := newRig(t, nil)
	for round := range 12 {
		r.feed(round%2, 60)
		for range round * 2 {
			r.Clock.Advance(0)
			r.Step()
		}
		if round%4 == 3 {
			r.Advance(time.Minute) // long enough for a checkpoint
		}
		r.start(r.Crash(true))
		r.Settle()
	}
	r.verify()
	var counted, lag int64
	r.rt.Status(r.id, func(s *job.Status, _ error) {
		for _, task := range s.Tasks {
			for _, n := range task.Counters {
				counted += n
			}
			lag += task.Lag + task.Unread() + task.Undelivered()
		}
	})
	r.Settle()
	if counted != int64(len(r.sent)) || lag != 0 {
		t.Errorf("the status counts %d of %d records, with a lag of %d", counted, len(r.sent), lag)
	}
}

// A task reads a source in another shard through queries, and leaves out aborted transactions there too.
func TestSourcesInOtherShards(t *testing.T) {
	r := &rig{t: t}
	r.start(brokertest.Start(t, brokertest.Options{}))
	in := r.Create("in", 2)
	r.change(jobtest.Displace(jobtest.Define("counting", in, r.Create("out", 3)), r.Shards()))
	r.id = r.Metadata.Jobs().Jobs.All()[0].ID
	for round := range 6 {
		r.feed(round%2, 60)
		r.abort(r.Metadata.Topic("in").Partitions[round%2], fmt.Sprint("transaction-", round))
		r.feed(round%2, 5)
		if round%2 == 1 {
			r.start(r.Crash(true))
			r.Settle()
		}
		r.verify()
	}
	lag := int64(-1)
	r.rt.Status(r.id, func(s *job.Status, _ error) { lag = s.Tasks[3].Lag + s.Tasks[4].Lag })
	r.Settle()
	if lag != 0 {
		t.Errorf("the lag is %d", lag)
	}
}

func TestPauseAndNewPartitions(t *testing.T) {
	r := newRig(t, nil)
	r.feed(0, 10)
	r.verify()
	r.change(&jobstate.SetPaused{ID: r.id, Paused: true})
	if _, err := r.Grow("in", 3); err != nil {
		t.Fatal(err)
	}
	r.feed(2, 10)
	r.wantFailure("is paused")
	if len(r.values("out")) != 10 {
		t.Error("a paused job has written")
	}
	r.change(&jobstate.SetPaused{ID: r.id})
	r.verify()
}

func TestFailures(t *testing.T) {
	for reason, cause := range map[string]func(*rig){
		"as the record asked": func(r *rig) { r.MustAppend(r.Metadata.Topic("in").Partitions[0], brokertest.Batch("panic")) },
		`"in" was deleted`:    func(r *rig) { _ = r.Delete("in") },
		`"out" was deleted`:   func(r *rig) { _ = r.Delete("out") },
		"lacks a right":       func(r *rig) { r.change(&jobstate.SetOwner{ID: r.id, Owner: jobstate.Owner{Name: "stranger"}}) },
	} {
		t.Run(reason, func(t *testing.T) {
			r := newRig(t, nil)
			r.verify()
			cause(r)
			r.wantFailure(reason)
		})
	}
}

// A full queue takes what fits and does not hold up the other sink. The deleted job keeps only the
// outboxes to that queue, until the queue is deleted too.
func TestFullQueueAndDeletion(t *testing.T) {
	r := newRig(t, func(n *brokertest.Node) []*shard.Topic {
		n.CreateQueue("small", func(s *queues.QueueSettings) { s.MaxLength, s.Overflow = 5, lease.RejectPublish })
		return []*shard.Topic{n.Metadata.Topic("small")}
	})
	r.feed(0, 50)
	err := r.flush()
	blocked, ok := errors.AsType[*job.BlockedError](err)
	if !ok || !blocked.Full || len(r.values("small")) != 5 || len(r.values("out")) != 50 {
		t.Fatalf("%d records in the queue and %d in the topic; flush: %v", len(r.values("small")), len(r.values("out")), err)
	}
	tasks := func() (n int) {
		r.Advance(time.Second)
		for _, id := range r.Shards() {
			n += len(r.Jobs.PublishedKeys(id))
		}
		return n
	}
	r.change(&jobstate.Delete{ID: r.id})
	if tasks() == 0 {
		t.Error("undelivered output was dropped with its job")
	}
	if err := r.Delete("small"); err != nil || tasks() != 0 {
		t.Errorf("%d tasks are left; %v", tasks(), err)
	}
}

func TestRelationsChangeWithTheirJob(t *testing.T) {
	r := newRig(t, nil)
	change := func(c relation.Change, cmd jobstate.Command, want error) {
		t.Helper()
		err := r.Ask(func(done func(error)) {
			r.Metadata.ChangeRelations(nil, &c, cmd, func(_ *job.Job, err error) { done(err) })
		})
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	put, drop := []relation.Relation{{Name: "S", Kind: relation.Stream}}, []relation.Key{{Name: "S"}}
	create := jobtest.Define("counting", r.Metadata.Topic("in"), r.Metadata.Topic("out"))
	create.Writes = []string{"S"}
	change(relation.Change{Put: put}, create, jobstate.ErrExists)
	create.Name = "second"
	change(relation.Change{}, create, relation.ErrUnknown)
	change(relation.Change{Put: put}, create, nil)
	r.start(r.Restart())
	change(relation.Change{Drop: drop}, nil, relation.ErrStale)
	change(relation.Change{Revision: 1, Drop: drop}, nil, relation.ErrInUse)
	change(relation.Change{Revision: 1, Drop: drop}, &jobstate.Delete{ID: r.id + 1}, nil)
}

func TestSinkBesideItsSource(t *testing.T) {
	r := newRig(t, nil)
	out := r.Metadata.Topic("out")
	r.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "beside", Partitions: 4, Replication: -1, Beside: out}},
		false, func([]metadata.TopicResult) {})
	r.Settle()
	for i, p := range r.Metadata.Topic("beside").Partitions {
		if want := out.Partitions[i%3].Shard(); p.Shard() != want {
			t.Errorf("partition %d is in shard %d, want %d", i, p.Shard(), want)
		}
	}
}

// abort writes a record that must never be read, in a transaction that it aborts.
func (r *rig) abort(p *shard.Partition, id string) {
	r.t.Helper()
	var producer txn.Reply
	err := r.Ask(func(done func(error)) {
		r.Groups.InitTransactions(&txn.Init{ID: id, Timeout: 60_000, Producer: -1, Epoch: -1}, func(reply txn.Reply, err error) {
			producer = reply
			done(err)
		})
	})
	h := record.Template(record.None)
	h.Attributes |= 1 << 4 // transactional
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = producer.Producer, producer.Epoch, 0
	var b record.Builder
	b.Reset(h)
	b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("aborted")})
	batch, malformed := b.Batch()
	err = errors.Join(err, malformed, r.Ask(func(done func(error)) {
		p.AppendIn(&shard.Append{Batch: batch, Done: func(a *shard.Append) { done(a.Err) }}, id)
	}), r.Ask(func(done func(error)) {
		r.Groups.EndTransaction(
			&txn.End{ID: id, Producer: producer.Producer, Epoch: producer.Epoch, Bumps: true},
			func(_ txn.Reply, err error) { done(err) },
		)
	}))
	if err != nil {
		r.t.Fatal(err)
	}
}

// TestStartBeyondARecoveredEnd: the job was to begin at offset 5, but its source continues at 0.
func TestStartBeyondARecoveredEnd(t *testing.T) {
	r := &rig{t: t}
	r.start(brokertest.Start(t, brokertest.Options{}))
	in := r.Create("in", 1)
	create := jobtest.Define("counting", in, r.Create("out", 3))
	create.State, create.Tasks[3].Sources[0].Start = jobstate.Paused, 5
	r.change(create)
	r.id = r.Metadata.Jobs().Jobs.All()[0].ID
	if err := brokertest.RecoverAlone(r.Broker, r.Host, in.Partitions[0].Shard(), r.Await); err != nil {
		t.Fatal(err)
	}
	r.feed(0, 10)
	if err := r.Await(func(done func(error)) {
		r.Metadata.ChangeJob(nil, &jobstate.SetPaused{ID: r.id}, func(_ *job.Job, err error) { done(err) })
	}); err != nil {
		t.Fatal(err)
	}
	r.verify()
}
