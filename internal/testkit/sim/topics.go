package sim

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// topicPlan is a topic that the clients work on.
type topicPlan struct {
	name       string
	partitions int32
	retain     int64         // bytes that must be kept; 0: all
	age        time.Duration // how long records must be kept; 0: for ever
	config     []metadata.Config
	// topicPlan.compacted is set if the topic keeps only the last of the old records with each
	// key.
	compacted bool
	// topicPlan.passing is set if the topic may be deleted during the run.
	passing bool
}

// retainAge is how long the topic "aged" keeps its records.
const retainAge = 20 * time.Second

// The topic "latest" is compacted: records stay as they are for compactionLag, and
// tombstones for tombstoneAge.
const (
	compactionLag = 3 * time.Second
	tombstoneAge  = 5 * time.Second
)

func (w *world) topicPlans() []*topicPlan {
	plans := []*topicPlan{
		{name: "log", partitions: 1 + int32(w.o.Shards), config: []metadata.Config{{Name: "retention.ms", Value: "-1"}}},
		{name: "short", partitions: 1, retain: 16 << 10, config: []metadata.Config{
			{Name: "retention.ms", Value: "-1"},
			{Name: "retention.bytes", Value: fmt.Sprint(16 << 10)},
			{Name: "segment.ms", Value: "5000"},
		}},
		{name: "aged", partitions: 1, age: retainAge, config: []metadata.Config{
			{Name: "retention.ms", Value: fmt.Sprint(retainAge.Milliseconds())}, {Name: "segment.ms", Value: "3000"},
		}},
	}
	compacted := []metadata.Config{
		{Name: "cleanup.policy", Value: "compact"},
		{Name: "segment.ms", Value: "2000"},
		{Name: "min.cleanable.dirty.ratio", Value: "0.01"},
		{Name: "min.compaction.lag.ms", Value: fmt.Sprint(compactionLag.Milliseconds())},
		{Name: "delete.retention.ms", Value: fmt.Sprint(tombstoneAge.Milliseconds())},
	}
	if w.o.Keyed > 0 {
		plans = append(plans, &topicPlan{name: "latest", partitions: 1, compacted: true, config: compacted})
	}
	if w.o.ShareConsumers > 0 {
		plans = append(plans, &topicPlan{name: shareLetters, partitions: 1, config: []metadata.Config{
			{Name: "errors.deadletterqueue.group.enable", Value: "true"}, {Name: "retention.ms", Value: "-1"},
		}})
	}
	if w.o.Putters > 0 {
		plans = append(plans, &topicPlan{name: reshardedTopic, partitions: 2, config: []metadata.Config{{Name: "retention.ms", Value: "-1"}}})
	}
	if w.o.TxnProducers > 0 {
		plans = append(plans,
			&topicPlan{name: "ledger", partitions: 3, config: []metadata.Config{{Name: "retention.ms", Value: "-1"}}},
			&topicPlan{name: "balances", partitions: 2, compacted: true, config: compacted})
	}
	for _, t := range plans {
		if w.o.LocalBytes > 0 && !t.compacted {
			t.config = append(t.config, metadata.Config{Name: "local.retention.bytes", Value: fmt.Sprint(w.o.LocalBytes)})
		}
	}
	return plans
}

// topicCreator creates the topics that the other clients use.
type topicCreator struct {
	w     *world
	todo  []*topicPlan
	ready bool
}

func (f *topicCreator) begin() { f.next() }

func (f *topicCreator) finish() {}

func (f *topicCreator) busy() string {
	if !f.ready {
		return "the first topics are not there"
	}
	return ""
}

// next creates the next missing topic. Once all topics exist, it starts the other clients.
func (f *topicCreator) next() {
	if len(f.todo) == 0 {
		f.ready = true
		for _, a := range f.w.actors {
			if a != actor(f) {
				a.begin()
			}
		}
		return
	}
	t := f.todo[0]
	again := func() { f.w.after(around(f.w.clients, 500*time.Millisecond), f.next) }
	n := f.w.servingNode()
	linked, asked := f.w.linked(n), f.w.clock.Mono()
	f.w.ask(n, 10*time.Second, func(b *broker.Broker, reply func(func())) {
		b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: t.name, Partitions: t.partitions, Replication: -1, Config: t.config}}, false,
			func(r []metadata.TopicResult) {
				reply(func() {
					switch err := r[0].Err; {
					case err == nil, is(err, broker.ErrTopicExists):
						if err == nil && f.w.clock.Mono()-asked < awaitTimeout {
							f.w.known(linked, t.name)
						}
						f.todo = f.todo[1:]
						f.next()
					case isTransient(err):
						again()
					default:
						f.w.fail("creating %s: %v", t.name, err)
					}
				})
			})
	}, again)
}

// isTransient reports whether a request may be retried: it had no effect, or its outcome
// is unknown.
func isTransient(err error) bool {
	return is(err, broker.ErrNotLeader, broker.ErrUnknownFate, broker.ErrBusy, broker.ErrClosed, broker.ErrDiskFull, broker.ErrStorage)
}

// randomNode returns a node at random, which may be down. A joining node takes no clients until it
// has caught up.
func (w *world) randomNode() *node {
	for {
		if n := w.nodes[w.clients.IntN(len(w.nodes))]; n.listened {
			return n
		}
	}
}

// findLeader asks a random node for a partition's leader; nil if that node does not know.
func (w *world) findLeader(topic string, part int32) *node {
	n := w.servingNode()
	if n.down || n.paused {
		return nil
	}
	if t := n.broker.Metadata.Topic(topic); t != nil && int(part) < len(t.Partitions) {
		return w.node(t.Partitions[part].Leader())
	}
	return nil
}

// partitionAt returns a node's handle of a partition, nil if it knows none.
func partitionAt(b *broker.Broker, topic string, part int32) *shard.Partition {
	if t := b.Metadata.Topic(topic); t != nil && int(part) < len(t.Partitions) {
		return t.Partitions[part]
	}
	return nil
}

// replicaAt is partitionAt for a client that reads the node's own replica, as Kafka's do. It also
// returns nil if the shard is remote.
func replicaAt(b *broker.Broker, topic string, part int32) *shard.Partition {
	if p := partitionAt(b, topic, part); p != nil && p.Replica() != nil {
		return p
	}
	return nil
}

// randomVoter is randomNode. In a cluster that scales it then asks that node for a partition's
// replicas, and returns one of them if it knows any.
func (w *world) randomVoter(topic string, part int32) *node {
	n := w.randomNode()
	if !w.o.scales() || n.down {
		return n
	}
	if t := n.broker.Metadata.TopicOf("", topic); t != nil && int(part) < len(t.Partitions) {
		if replicas := t.Partitions[part].Replicas(); len(replicas) > 0 {
			return w.node(replicas[w.clients.IntN(len(replicas))])
		}
	}
	return n
}

// heldPartition returns a holder's handle of a partition, which any node's handle names.
func (w *world) heldPartition(p *shard.Partition) *shard.Partition {
	return w.holder(p.Shard()).partition(p.ID())
}
