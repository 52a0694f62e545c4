package metrics

import (
	"cmp"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/topics"
	"github.com/polylog-mq/polylog/internal/protocol/kinesis"
)

// This file reports the consumers that have neither a group nor a declared queue.

// writeTopicQueues writes the partitions that this node leads of the topics that are consumed as queues. They have
// families of their own, because a topic that was consumed only once would raise the alerts of queues permanently.
func writeTopicQueues(s *scrape) {
	var all []*queue
	for tenant := range s.broker.Metadata.Tenants() {
		for _, p := range partitionsOf(slices.Collect(s.broker.Metadata.TopicsOf(tenant))) {
			if q := s.broker.QueueOf(p.Partition); s.leads(p.Partition) && topics.ConsumedAsQueue(q) {
				all = append(all, &queue{q, q.Stats()})
			}
		}
	}
	t := newTable(s, all, func(q *queue) labels {
		return label("partition", number(q.Partition().Number()), "topic", q.Name(), "vhost", q.Tenant())
	})
	t.ints(gauge, "polylog_topic_queue_ready_messages",
		"Messages of a `topic` and `partition` that wait for the clients that consume it as a queue.", func(q *queue) int64 {
			return q.Ready
		})
	t.ints(gauge, "polylog_topic_queue_unacked_messages",
		"Messages that those clients have not acknowledged.", func(q *queue) int64 { return q.Unacked })
	t.ints(gauge, "polylog_topic_queue_consumers", "Those clients, unless they poll.", func(q *queue) int64 { return q.Consumers })
	t.floats(gauge, "polylog_topic_queue_oldest_message_age_seconds",
		"Age of the oldest message that is ready for them or held by a connected one.", func(q *queue) float64 {
			return s.meter.OldestMessage(s.request.Context(), q.Queue).Seconds()
		})
}

// writeIteratorAges writes the Kinesis streams that were read at this node, whichever node leads them.
func writeIteratorAges(s *scrape) {
	const name = "polylog_kinesis_iterator_age_seconds"
	s.family(gauge, name, "Largest age of the last record in a read of a Kinesis `stream` at this node, in the last one to two minutes; absent without reads.")
	for _, p := range s.node.Protocols() {
		served, ok := p.Clients.(ops.KinesisReaders)
		if !ok {
			continue
		}
		ages := served.IteratorAges()
		for _, stream := range slices.SortedFunc(maps.Keys(ages), func(a, b kinesis.StreamName) int {
			return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
		}) {
			s.sample(name, label("stream", stream.Name, "vhost", stream.Tenant), ages[stream].Seconds())
		}
	}
}
