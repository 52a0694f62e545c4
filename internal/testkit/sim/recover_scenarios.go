package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
	"github.com/polylog-mq/polylog/internal/testkit/jobtest"
)

// losing adjusts a scenario in which a cluster of the given size loses acknowledged data. The usual
// clients would report that, so it has none of them.
func losing(nodes int) func(*Options) {
	return func(o *Options) {
		sized(nodes, 0, 50*time.Second)(o)
		o.Manual, o.Queues, o.Jobs, o.withoutClients = true, 0, true, true
	}
}

// recovery is a cluster whose shard 1 goes back in time. That shard has the queue "expiring", which
// dead-letters everything to "expired" in shard 2, and the topic "in", which a job copies to "out" in
// shard 2.
type recovery struct {
	w *world
	// keeper is the replica of shard 1 that survives, and client a node without one.
	keeper, client *node
	lost           []*node
	// kept lists the values that must arrive in shard 2, whatever else does.
	kept     []string
	producer txn.Reply
	checked  bool
}

// recoverShards destroys two replicas of shard 1 while the third lags, and optionally also the
// majority of the metadata group. The operator then recovers every group that has no majority.
func recoverShards(withMetadata bool) func(*world) {
	return func(w *world) {
		r := &recovery{w: w}
		for i, step := range []func(){
			r.choose, r.create, r.start, func() { r.send("early", 5) }, r.lag, r.loseWrites,
			func() { r.destroy(withMetadata) },
		} {
			w.after(time.Duration(1+2*i)*time.Second, step)
		}
		w.expect("the recovered shard was checked", func() bool { return r.checked })
	}
}

// do runs a request at the client's node, which must succeed.
func (r *recovery) do(what string, request func(b *broker.Broker, done func(error))) {
	r.w.ask(r.client, 10*time.Second, func(b *broker.Broker, reply func(func())) {
		request(b, func(err error) {
			reply(func() { r.need(what, err) })
		})
	}, func() { r.w.fail("%s is not answered", what) })
}

func (r *recovery) need(what string, err error) {
	r.w.note("%s: %v", what, err)
	if err != nil {
		r.w.fail("%s: %v", what, err)
	}
}

func (r *recovery) choose() {
	_, r.client = r.w.moveEnds()
	for _, n := range r.w.nodes { // a leader of shard 2 would wait for its own replica of shard 1
		if r.w.roster.latest.Placement(1).Has(n.id) && n != r.w.leader(1) && n != r.w.leader(2) {
			r.keeper = n
		}
	}
	for _, n := range r.w.nodes {
		if n != r.keeper && r.w.roster.latest.Placement(1).Has(n.id) {
			r.lost = append(r.lost, n)
		}
	}
}

func (r *recovery) createTopics(topics ...metadata.NewTopic) {
	for i := range topics {
		topics[i].Partitions, topics[i].Replication = 1, -1
	}
	r.do("creating "+topics[0].Name, func(b *broker.Broker, done func(error)) {
		b.Metadata.CreateTopics(nil, topics, false, func(results []metadata.TopicResult) {
			var err error
			for i, result := range results {
				err = errors.Join(err, result.Err)
				if err == nil && result.Topic.Partitions[0].Shard() != record.ShardID(1+i%2) {
					err = fmt.Errorf("%s is in the other shard", topics[i].Name)
				}
			}
			done(err)
		})
	})
}

func (r *recovery) create() {
	plain, expiring := queues.DefaultQueueSettings(), queues.DefaultQueueSettings()
	expiring.MessageTTL, expiring.DeadLetter, expiring.DeadLetterKey = 1, true, "expired"
	r.createTopics(
		metadata.NewTopic{Name: "expiring", Queue: &expiring}, metadata.NewTopic{Name: "expired", Queue: &plain},
		metadata.NewTopic{Name: "in", Config: keptForever()}, metadata.NewTopic{Name: "out", Config: keptForever()},
		metadata.NewTopic{Name: "transactional"}, metadata.NewTopic{Name: "beside"},
		metadata.NewTopic{Name: "binned"}, metadata.NewTopic{Name: "beside-binned"},
	)
}

// transactionalID returns an id whose coordinator is in shard 2.
func transactionalID() string {
	for i := 0; ; i++ {
		if id := fmt.Sprint("transaction-", i); topic.SlotOf("", id)%2 == 1 {
			return id
		}
	}
}

// start creates the job. In shard 1 it opens a transaction, and moves a topic to the trash.
func (r *recovery) start() {
	r.write("binned", "kept")
	r.w.after(time.Second, func() {
		r.do("deleting binned", func(b *broker.Broker, done func(error)) {
			b.Metadata.DeleteQueue(byPerson, b.Metadata.Topic("binned"), done)
		})
	})
	r.do("creating the job", func(b *broker.Broker, done func(error)) {
		b.Metadata.ChangeJob(nil, jobtest.Define("copy", b.Metadata.Topic("in"), b.Metadata.Topic("out")), func(_ *job.Job, err error) {
			done(err)
		})
	})
	r.w.ask(r.w.leader(2), 0, func(b *broker.Broker, _ func(func())) {
		b.Groups.InitTransactions(&txn.Init{ID: transactionalID(), Timeout: 60_000, Producer: -1, Epoch: -1}, func(reply txn.Reply, err error) {
			r.producer = reply
			r.need("initializing the producer", err)
		})
	}, func() {})
	r.w.after(time.Second, func() {
		h := record.Template(record.None)
		h.Attributes |= 1 << 4 // transactional
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = r.producer.Producer, r.producer.Epoch, 0
		r.w.ask(r.w.leader(1), 0, func(b *broker.Broker, _ func(func())) {
			b.Metadata.Topic("transactional").Partitions[0].AppendIn(&shard.Append{Batch: batchWith(h, "open"), Done: func(a *shard.Append) {
				r.need("opening the transaction", a.Err)
			}}, transactionalID())
		}, func() {})
	})
}

func batchWith(h record.Header, value string) []byte {
	var b record.Builder
	b.Reset(h)
	b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte(value)})
	batch, err := b.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	return batch
}

func (r *recovery) write(name, value string) {
	r.do("writing "+value+" to "+name, func(b *broker.Broker, done func(error)) {
		b.Metadata.Topic(name).Partitions[0].AppendAnywhere(&shard.Append{
			Batch: batchWith(record.Template(record.None), value), Done: func(a *shard.Append) { done(a.Err) },
		})
	})
}

// send writes values to both sources in shard 1.
func (r *recovery) send(prefix string, count int) {
	for i := range count {
		value := fmt.Sprint(prefix, i)
		r.kept = append(r.kept, value)
		r.write("expiring", value)
		r.write("in", value)
	}
}

func (r *recovery) lag() {
	if r.w.leader(1) == r.keeper {
		r.w.fail("the scenario needs a follower")
	}
	r.w.disturb(r.w.o.Safety)
	r.keeper.deafTo = []record.ShardID{1}
	if r.w.leader(record.MetadataShard) == r.keeper { // it would wait for its own replica to apply a definition
		r.keeper.broker.HandOver(record.MetadataShard, 0, func(err error) { r.need("handing over the metadata", err) })
		r.keeper.touch()
	}
}

// loseWrites has shard 1 apply what its keeper never gets: records, a definition, and the end of the
// transaction. The client's node sees all of it.
func (r *recovery) loseWrites() {
	r.send("lost", 20)
	r.createTopics(metadata.NewTopic{Name: "late"})
	r.w.ask(r.w.leader(2), 0, func(b *broker.Broker, _ func(func())) {
		end := &txn.End{ID: transactionalID(), Producer: r.producer.Producer, Epoch: r.producer.Epoch, Commit: true, Bumps: true}
		b.Groups.EndTransaction(end, func(_ txn.Reply, err error) { r.need("ending the transaction", err) })
	}, func() {})
	r.w.after(time.Second, func() { r.wantEnd("in", 25) })
}

func (r *recovery) wantEnd(name string, want record.Offset) {
	r.do("reading the end of "+name, func(b *broker.Broker, done func(error)) {
		b.Views(b.Metadata.Topic(name).Partitions, shard.Fresh, func(views []shard.View, err error) {
			if err == nil && views[0].High != want {
				err = fmt.Errorf("it is %d, not %d", views[0].High, want)
			}
			done(err)
		})
	})
}

func (r *recovery) destroy(withMetadata bool) {
	w, voters := r.w, r.w.roster.latest.Placement(record.MetadataShard).Voters
	for _, n := range w.nodes {
		gone := slices.DeleteFunc(slices.Clone(r.lost), func(n *node) bool { return !slices.Contains(voters, n.id) })
		if withMetadata && 2*len(gone) < len(voters) && slices.Contains(voters, n.id) &&
			n != r.keeper && n != r.client && !slices.Contains(r.lost, n) {
			r.lost = append(r.lost, n)
		}
	}
	for _, n := range r.lost {
		w.forget(n, "it is lost")
	}
	r.keeper.deafTo = nil
	w.change("recovering", func() {})
	first := record.ShardID(1)
	if withMetadata {
		first = record.MetadataShard
	}
	w.after(6*time.Second, func() { r.recover([]record.ShardID{first}) })
}

// recover recovers the first of some groups, and then the others that its plan names.
func (r *recovery) recover(groups []record.ShardID) {
	w := r.w
	if len(groups) == 0 {
		r.resume()
		return
	}
	var plan *membership.Recovery
	w.persist(fmt.Sprint("recovering shard ", groups[0]), func(ctx context.Context, m *membership.Manager) (err error) {
		if plan, err = m.PlanRecovery(ctx, groups[0]); err != nil {
			return err
		}
		w.roster.groups[groups[0]] = nil // its indexes go back
		return m.Recover(ctx, plan)
	}, func() { r.recover(plan.AlsoLost) })
}

// resume writes again through the node that has seen the lost entries. If only two nodes are left,
// the operator adds a third, without which every group would keep a single voter.
func (r *recovery) resume() {
	w := r.w
	if missing := memberstate.Replicas - len(w.nodes); missing > 0 {
		w.addNodes(missing)
	}
	w.after(2*time.Second, func() {
		r.wantEnd("in", 5)
		w.after(time.Second, func() {
			r.send("later", 3)
			r.write("late", "defined")
			r.do("restoring binned", func(b *broker.Broker, done func(error)) {
				b.Metadata.Restore(nil, b.Metadata.Trash()[0], metadata.RestoreSpec{}, func(_ metadata.Restored, err error) { done(err) })
			})
		})
		w.after(6*time.Second, r.check)
	})
}

func (r *recovery) check() {
	w := r.w
	r.wantEnd("late", 1)
	r.wantEnd("binned", 1)
	a, b := w.leader(1).broker.Metadata.Topic("late"), r.client.broker.Metadata.Topic("late")
	if a.Partitions[0].Epoch() != b.Partitions[0].Epoch() {
		w.fail("the leader has epoch %d, and node %d names %d", a.Partitions[0].Epoch(), r.client.id, b.Partitions[0].Epoch())
	}
	for _, name := range []string{"expired", "out"} {
		got, err := jobtest.Values(w.leader(2).broker.Metadata.Topic(name))
		for _, value := range r.kept {
			if err != nil || !slices.ContainsFunc(got, func(v string) bool { return v == value || strings.HasPrefix(v, value+"#") }) {
				w.fail("%s lacks %s after the recovery (%v): it has %v", name, value, err, got)
			}
		}
	}
	r.do("listing the ended transactions", func(b *broker.Broker, done func(error)) {
		b.Groups.RecoveredTransactions(func(ended []txn.Ended, err error) {
			if err == nil && (len(ended) != 1 || ended[0].Producer != r.producer.Producer) {
				err = fmt.Errorf("they are %+v", ended)
			}
			r.checked = true
			done(err)
		})
	})
	r.wantEnd("transactional", 2) // the record, and the marker that the shard had lost
}
