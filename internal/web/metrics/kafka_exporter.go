package metrics

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
)

// writeKafkaExporter writes /metrics/kafka. Like kafka_exporter, and unlike the other
// pages, it describes the whole cluster: its dashboard shows one instance at a time.
func writeKafkaExporter(s *scrape) {
	shards, nodes := s.replication()
	s.one(gauge, "kafka_brokers", "Nodes that can be reached.", float64(nodes))
	topics := s.kafkaTopics()
	newTable(s, topics, func(t *shard.Topic) labels { return label("topic", t.Name) }).
		ints(gauge, "kafka_topic_partitions", "Partitions of a topic.", func(t *shard.Topic) int64 { return int64(len(t.Partitions)) })

	partitionLabels := func(p partition) labels { return label("partition", number(p.Number()), "topic", p.topic.Name) }
	known := newTable(s, s.withViews(partitionsOf(topics)), partitionLabels)
	known.ints(gauge, "kafka_topic_partition_current_offset", "Log end offset: the offset of the next record.", partition.end)
	known.ints(gauge, "kafka_topic_partition_oldest_offset", "Offset of the oldest record.", partition.start)
	parts := newTable(s, partitionsOf(topics), partitionLabels)
	parts.ints(gauge, "kafka_topic_partition_leader", "Id of the leader node; -1 if there is none.", func(p partition) int64 {
		if id := p.Leader(); id != 0 {
			return int64(id)
		}
		return -1
	})
	parts.floats(gauge, "kafka_topic_partition_leader_is_preferred",
		"1 while the partition has a leader; every leader is reported as preferred.", func(p partition) float64 { return truth(p.Leader() != 0) })
	parts.ints(gauge, "kafka_topic_partition_replicas", "Voting replicas.", func(p partition) int64 { return shards[p.Shard()].all })
	parts.ints(gauge, "kafka_topic_partition_in_sync_replica",
		"Voting replicas that are reachable and in sync.", func(p partition) int64 { return shards[p.Shard()].inSync })
	parts.floats(gauge, "kafka_topic_partition_under_replicated_partition",
		"1 while a replica lags or cannot be reached.", func(p partition) float64 {
			return truth(shards[p.Shard()].inSync < shards[p.Shard()].all)
		})

	groups, _ := s.groups(func(g *ops.Group) bool { return g.Kind == ops.Kafka })
	newTable(s, groups, func(g *ops.Group) labels { return label("consumergroup", g.Name) }).
		ints(gauge, "kafka_consumergroup_members", "Members of a group.", members)
	byPartition := func(p position) labels {
		return label("consumergroup", p.group.Name, "partition", number(p.Number), "topic", p.Topic)
	}
	byTopic := func(p position) labels { return label("consumergroup", p.group.Name, "topic", p.Topic) }
	all, committed := positionsOf(groups), committedOf(groups...)
	newTable(s, committed, byPartition).ints(gauge, "kafka_consumergroup_current_offset", "Committed offset.", position.offset)
	newTable(s, all, byPartition).ints(gauge, "kafka_consumergroup_lag", "Lag of a group, in records.", position.lag)
	newTable(s, sumByTopic(committed), byTopic).
		ints(untyped, "kafka_consumergroup_current_offset_sum", "Sum of a group's committed offsets in a topic.", position.offset)
	newTable(s, sumByTopic(all), byTopic).ints(untyped, "kafka_consumergroup_lag_sum", "Lag of a group in a topic, in records.", position.lag)
}
