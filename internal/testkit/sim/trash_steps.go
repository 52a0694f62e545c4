package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// This file has the steps with which a trashClient uses its objects.

const (
	// binnedClient is the client's consumer group and transactional id.
	binnedClient = "trash-client"
	binnedOffset = 1
)

func (o *binned) created(t *shard.Topic) {
	o.id, o.uuid, o.shard = t.ID, t.UUID, t.Partitions[0].Shard()
}

func (c *trashClient) leader() *node { return c.w.leader(c.topic.shard) }

func (c *trashClient) coordinator() *node {
	if n := c.w.leader(record.MetadataShard); n != nil {
		return c.w.leader(n.broker.Groups.HomeOf(binnedClient))
	}
	return nil
}

func (c *trashClient) nextValue() string {
	c.sent++
	return fmt.Sprint("value-", c.sent)
}

func (c *trashClient) createTopic() trashStep {
	o := c.topic
	return trashStep{what: "creating " + o.name, do: func(b *broker.Broker, done func(error)) {
		if t := b.Metadata.Topic(o.name); t != nil {
			o.created(t)
			done(nil)
			return
		}
		spec := metadata.NewTopic{Name: o.name, Partitions: 1, Replication: -1, Config: keptForever()}
		b.Metadata.CreateTopics(nil, []metadata.NewTopic{spec}, false, func(r []metadata.TopicResult) { done(errors.Join(r[0].Err, errNotYet)) })
	}}
}

func (c *trashClient) declareQueue() trashStep {
	o := c.queue
	return trashStep{what: "declaring " + o.name, do: func(b *broker.Broker, done func(error)) {
		if t := b.Metadata.Topic(o.name); t != nil {
			o.created(t)
			done(nil)
			return
		}
		b.DeclareQueue(nil, new(plainQueue(o.name)), func(_ *queues.Queue, _ bool, err error) { done(errors.Join(err, errNotYet)) })
	}}
}

func (c *trashClient) bind() trashStep {
	return c.queue.using("binding", nil, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		b.Metadata.Bind(nil, &metadata.Binding{Source: "amq.direct", Destination: t.Name, Key: t.Name}, 0, done)
	})
}

func (c *trashClient) checkBinding() trashStep {
	return c.queue.using("routing to", nil, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		routes, err := b.Queues.NewRouter("/").Route([]byte("amq.direct"), []byte(t.Name), nil)
		if err == nil && len(routes.Queues) != 1 {
			err = fmt.Errorf("%w: a message goes to %d queues", errWrong, len(routes.Queues))
		}
		done(err)
	})
}

func (c *trashClient) commit() trashStep {
	return c.topic.using("committing an offset of", c.coordinator, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		b.Groups.CommitOffsets(&group.Commit{Group: binnedClient, Generation: -1, Retention: -1, Topics: []group.CommitTopic{
			{Topic: t.ID, Name: t.Name, Partitions: []group.CommitPartition{{Offset: binnedOffset, Epoch: -1}}},
		}}, done)
	})
}

func (c *trashClient) checkOffset() trashStep {
	return c.topic.using("fetching the offset of", c.coordinator, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		b.Groups.FetchOffsets(binnedClient, []coordinator.GroupPartition{{Topic: t.ID}}, func(got []group.Offset, err error) {
			if err == nil && got[0].Offset != binnedOffset && !t.Partitions[0].Deleted() {
				err = fmt.Errorf("%w: it is %d", errWrong, got[0].Offset)
			}
			done(err)
		})
	})
}

func (c *trashClient) write() trashStep {
	records := c.records
	return c.topic.using("writing to", nil, func(_ *broker.Broker, t *shard.Topic, done func(error)) {
		value := c.nextValue()
		t.Partitions[0].AppendAnywhere(&shard.Append{Batch: batchWith(record.Template(record.None), value), Done: func(a *shard.Append) {
			if a.Err == nil {
				records[a.Base] = value
			}
			done(a.Err)
		}})
	})
}

// writeInTrash writes through the handle that a producer would have kept. The objects then stay in the trash for a while.
func (c *trashClient) writeInTrash() trashStep {
	o := c.topic
	return trashStep{
		what:  "writing to the deleted " + o.name,
		once:  true,
		pause: 8 * time.Second,
		do: func(b *broker.Broker, done func(error)) {
			t := b.Metadata.InTrash(o.id)
			if t == nil {
				done(errNotYet)
				return
			}
			t.Partitions[0].AppendAnywhere(&shard.Append{Batch: batchWith(record.Template(record.None), "late"), Done: func(a *shard.Append) {
				done(cmp.Or(a.Err, fmt.Errorf("%w: it succeeds", errWrong)))
			}})
		},
	}
}

// checkRecords waits until a reader of committed records sees all that was acknowledged.
func (c *trashClient) checkRecords() trashStep {
	return c.topic.using("reading", c.leader, func(_ *broker.Broker, t *shard.Topic, done func(error)) {
		log := t.Partitions[0].Replica()
		for at := record.Offset(0); log != nil && at < log.LastStable(); at++ {
			var r shard.Result
			got := ""
			_, err := log.Entries(&r, at, at+1, 1<<20, func(_ record.EntryID, rec *record.Record) error {
				got = string(rec.Value)
				return nil
			})
			r.Release()
			if want, acked := c.records[at]; acked && got != want && err == nil {
				done(fmt.Errorf("%w: offset %d has %q instead of %q", errWrong, at, got, want))
				return
			}
		}
		for at := range c.records {
			if log == nil || at >= log.LastStable() {
				done(errNotYet)
				return
			}
		}
		done(nil)
	})
}

// openTransaction writes to the topic in a transaction, which ends while the topic is in the trash.
func (c *trashClient) openTransaction() trashStep {
	s := c.topic.using("opening a transaction in", c.coordinator, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		b.Groups.InitTransactions(&txn.Init{ID: binnedClient, Timeout: 7000, Producer: -1, Epoch: -1}, func(r txn.Reply, err error) {
			if err != nil {
				done(err)
				return
			}
			c.producer = r
			h := record.Template(record.None)
			h.Attributes |= 1 << 4 // transactional
			h.ProducerID, h.ProducerEpoch, h.BaseSequence = r.Producer, r.Epoch, 0
			c.w.ask(c.w.leader(t.Partitions[0].Shard()), 0, func(b *broker.Broker, reply func(func())) {
				if p := partitionAt(b, t.Name, 0); p != nil && p.ID() == t.Partitions[0].ID() {
					p.AppendIn(&shard.Append{
						Batch: batchWith(h, "transactional"),
						Done:  func(a *shard.Append) { reply(func() { done(a.Err) }) },
					}, binnedClient)
				}
			}, func() {})
		})
	})
	s.once = true
	return s
}

func (c *trashClient) endTransaction() trashStep {
	return trashStep{what: "ending its transaction", at: c.coordinator, once: true, do: func(b *broker.Broker, done func(error)) {
		end := &txn.End{ID: binnedClient, Producer: c.producer.Producer, Epoch: c.producer.Epoch, Commit: true, Bumps: true}
		b.Groups.EndTransaction(end, func(_ txn.Reply, err error) { done(err) })
	}}
}

func (c *trashClient) publish() trashStep {
	waiting := c.waiting
	return c.queue.using("publishing to", nil, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		value, targets := c.nextValue(), []*queues.Queue{b.QueueOf(t.Partitions[0])}
		waiting[value] = false
		b.Queues.Publish(&queues.Publish{Batch: batchWith(record.Template(record.None), value), Targets: targets, Done: func(p *queues.Publish) {
			if _, unseen := waiting[value]; unseen && p.Err == nil {
				waiting[value] = true
			}
			done(p.Err)
		}})
	})
}

// hold takes a message, so that one is in flight when the queue is deleted.
func (c *trashClient) hold() trashStep {
	s := c.queue.using("taking a message of", nil, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		b.QueueOf(t.Partitions[0]).Receive(&queues.ReceiveSpec{Max: 1, For: 2000, Done: func(_ []queues.Delivery, err error) { done(err) }})
	})
	s.once = true
	return s
}

// drain receives until every acknowledged message has come.
func (c *trashClient) drain() trashStep {
	waiting := c.waiting
	return c.queue.using("draining", nil, func(b *broker.Broker, t *shard.Topic, done func(error)) {
		q := b.QueueOf(t.Partitions[0])
		q.Receive(&queues.ReceiveSpec{Max: 10, For: 2000, Done: func(ds []queues.Delivery, err error) {
			for d := range slices.Values(ds) {
				delete(waiting, string(d.Record.Value))
				q.SettleTimedLease(queues.Accept, true, []queues.LeaseID{d.Lease}, func([]error, error) {})
			}
			for _, acked := range waiting {
				if acked {
					done(errors.Join(err, errNotYet))
					return
				}
			}
			c.w.cover.Untrashed++
			done(nil)
		}})
	})
}
