package metrics

import (
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/store"
)

// writeRedpanda writes /metrics/redpanda: the public Redpanda metrics that Redpanda's
// dashboards use and that apply to Polylog.
func writeRedpanda(s *scrape) {
	writeRedpandaNode(s)
	writeRedpandaTopics(s)
	groups, _ := s.groups(func(g *ops.Group) bool { return g.Kind == ops.Kafka && s.coordinates(g) })
	t := newTable(s, groups, func(g *ops.Group) labels { return label("redpanda_group", g.Name) })
	t.ints(gauge, "redpanda_kafka_consumer_group_consumers", "Members of a group.", members)
	t.ints(gauge, "redpanda_kafka_consumer_group_topics", "Topics for which the group has committed offsets.", func(g *ops.Group) int64 {
		return int64(len(sumByTopic(committedOf(g))))
	})
	newTable(s, committedOf(groups...), func(p position) labels {
		return label("redpanda_group", p.group.Name, "redpanda_partition", number(p.Number), "redpanda_topic", p.Topic)
	}).ints(gauge, "redpanda_kafka_consumer_group_committed_offset", "Committed offset.", position.offset)
}

func writeRedpandaNode(s *scrape) {
	h := s.broker.Health()
	s.one(gauge, "redpanda_application_build", "Polylog's version; always 1.", 1, "redpanda_version", s.node.Version())
	s.one(counter, "redpanda_application_uptime_seconds_total", "Time since the server was started.", time.Since(s.node.Started()).Seconds())
	s.one(counter, "redpanda_cpu_busy_seconds_total", "CPU time, averaged over the cores.", processorTime()/float64(runtime.GOMAXPROCS(0)))
	s.one(gauge, "redpanda_memory_allocated_memory", "Bytes of memory in use.", float64(h.Memory.Used))
	s.one(gauge, "redpanda_memory_available_memory", "Bytes left until messages are refused.",
		float64(h.Memory.Limit-min(h.Memory.Used, h.Memory.Limit)))
	s.one(gauge, "redpanda_storage_disk_free_bytes", "Free space of the disk.", float64(h.Free))
	s.one(gauge, "redpanda_storage_disk_total_bytes", "Size of the disk.", float64(h.Total))
	s.one(gauge, "redpanda_storage_disk_free_space_alert", "0 ok, 1 filling up, 2 full or failed.", float64(min(h.State, store.DiskFull)))
	s.one(untyped, "redpanda_io_queue_total_write_ops", "Writes of the write-ahead log.", float64(s.node.Store().Stats().Flushes.Load()))
	s.one(untyped, "redpanda_raft_leadership_changes", "Elections that this node has won.", float64(s.broker.ElectionsWon()))
	s.one(gauge, "redpanda_rpc_active_connections", "Open Kafka connections.", s.connections()["kafka"], "redpanda_server", "kafka")
	writeKafkaLatency(s, "redpanda_kafka_request_latency_seconds", "redpanda_request", "consume")
	writeKafkaLatency(s, "redpanda_kafka_handler_latency_seconds", "handler", "fetch")
}

// processorTime returns the CPU time that the process has used, in seconds, or 0 if the
// operating system does not report it.
func processorTime() float64 {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, _ := r.Gather()
	for _, f := range families {
		if f.GetName() == "process_cpu_seconds_total" {
			return f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	return 0
}

func writeRedpandaTopics(s *scrape) {
	shards, _ := s.replication()
	topics := s.kafkaTopics()
	if s.broker.Metadata.Controller() == s.broker.NodeID() {
		var all, leaderless float64
		for _, p := range partitionsOf(topics) {
			all, leaderless = all+1, leaderless+truth(p.Leader() == 0)
		}
		s.one(gauge, "redpanda_cluster_brokers", "Nodes.", float64(len(s.broker.Nodes())))
		s.one(gauge, "redpanda_cluster_topics", "Topics.", float64(len(topics)))
		s.one(gauge, "redpanda_cluster_partitions", "Partitions.", all)
		s.one(gauge, "redpanda_cluster_unavailable_partitions", "Partitions without a leader.", leaderless)
	}
	t := newTable(s, topics, func(t *shard.Topic) labels { return label("redpanda_namespace", "kafka", "redpanda_topic", t.Name) })
	t.ints(gauge, "redpanda_kafka_partitions", "Partitions of a topic.", func(t *shard.Topic) int64 { return int64(len(t.Partitions)) })
	t.ints(gauge, "redpanda_kafka_replicas", "Voting replicas.", func(t *shard.Topic) int64 { return shards[t.Partitions[0].Shard()].all })

	const traffic = "redpanda_kafka_request_bytes_total"
	s.family(counter, traffic, "Record bytes written by any protocol, and fetched by Kafka clients.")
	for i, topic := range topics {
		var in, out int64
		for _, p := range topic.Partitions {
			written, fetched := p.Traffic()
			in, out = in+written, out+fetched
		}
		s.sample(traffic, t.labels[i]+`,redpanda_request="produce"`, float64(in))
		s.sample(traffic, t.labels[i]+`,redpanda_request="consume"`, float64(out))
	}

	parts := newTable(s, s.ledPartitions(topics), func(p partition) labels {
		return label("redpanda_namespace", "kafka", "redpanda_partition", number(p.Number()), "redpanda_topic", p.topic.Name)
	})
	parts.ints(gauge, "redpanda_kafka_max_offset", "Log end offset: the offset of the next record.", partition.end)
	parts.ints(gauge, "redpanda_kafka_under_replicated_replicas", "Replicas that lag or cannot be reached.", func(p partition) int64 {
		return shards[p.Shard()].all - shards[p.Shard()].inSync
	})
}
