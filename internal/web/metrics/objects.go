package metrics

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
)

// writeObjects writes /metrics/per-object.
func writeObjects(s *scrape) {
	queues := s.queues()
	writeEachQueue(s, slices.DeleteFunc(slices.Clone(queues), (*queue).IsStream))
	writeEachExchange(s)
	writeEachPartition(s)
	writeTopicQueues(s)
	writeEachGroup(s)
	writeIteratorAges(s)
	writeAccounts(s)
	writeEachQuery(s)
	writeEachJob(s)
	writeEachMirror(s)
	writeEachConnector(s)
	writeEachLink(s)
	writeRabbit(s, queues, true)
}

func writeEachQueue(s *scrape, queues []*queue) {
	t := newTable(s, queues, (*queue).labels)
	t.ints(gauge, "polylog_queue_ready_messages", "Messages ready for delivery.", func(q *queue) int64 { return q.Ready })
	t.ints(gauge, "polylog_queue_unacked_messages", "Messages that were delivered and not acknowledged.", func(q *queue) int64 {
		return q.Unacked
	})
	t.ints(gauge, "polylog_queue_delayed_messages", "Messages that are delayed or wait for a retry.", func(q *queue) int64 {
		return q.QueueStats.Scheduled
	})
	t.ints(gauge, "polylog_queue_dead_lettering_messages",
		"Messages that wait to be moved to their dead-letter target.", func(q *queue) int64 { return q.DeadLettering })
	t.ints(gauge, "polylog_queue_consumers", "Connected consumers; polling clients are not counted.", func(q *queue) int64 {
		return q.Consumers
	})
	t.floats(gauge, "polylog_queue_oldest_message_age_seconds",
		"Age of the oldest message that is ready or held by a connected consumer.", func(q *queue) float64 {
			return s.meter.OldestMessage(s.request.Context(), q.Queue).Seconds()
		})
	t.floats(gauge, "polylog_queue_full", "1 while the queue is at its max length, unless it asks for drop-head.", func(q *queue) float64 {
		_, full := ops.OverflowOf(s.request.Context(), s.broker, q.Queue, q.QueueStats)
		return truth(full)
	})
	t.ints(counter, "polylog_queue_published_total", "Messages written to the queue.", func(q *queue) int64 { return q.Published })
	t.ints(counter, "polylog_queue_delivered_total", "Deliveries, repeated ones included.", func(q *queue) int64 { return q.Delivered })
	t.ints(counter, "polylog_queue_redelivered_total", "Repeated deliveries.", func(q *queue) int64 { return q.Redelivered })
	t.ints(counter, "polylog_queue_settled_total", "Messages that consumers have settled.", func(q *queue) int64 { return q.Settled })
	newTable(s, s.parked(), parking.labels).
		ints(gauge, "polylog_queue_dead_letters",
			"Failed messages that wait in a dead-letter queue without consumers.", func(q parking) int64 { return q.failed })
}

func writeEachPartition(s *scrape) {
	var logs []*shard.Topic
	for tenant := range s.broker.Metadata.Tenants() {
		for t := range s.broker.Metadata.TopicsOf(tenant) {
			if s.isLog(t) {
				logs = append(logs, t)
			}
		}
	}
	t := newTable(s, s.ledPartitions(logs), func(p partition) labels {
		return label("partition", number(p.Number()), "topic", p.topic.Name, "vhost", p.topic.Tenant)
	})
	t.ints(gauge, "polylog_partition_start_offset", "Offset of the oldest record of a topic's or stream's partition.", partition.start)
	t.ints(gauge, "polylog_partition_end_offset", "Log end offset: the offset of the next record.", partition.end)
	t.ints(gauge, "polylog_partition_size_bytes", "Size of the retained records.", partition.size)
	t.ints(gauge, "polylog_partition_tiered_bytes", "Size of the partition's objects in object storage.", partition.tieredBytes)
}

func writeEachGroup(s *scrape) {
	groups, _ := s.groups(s.coordinates)
	newTable(s, groups, func(g *ops.Group) labels {
		return label("group", g.Name, "kind", string(g.Kind), "topic", g.Stream, "vhost", g.Tenant)
	}).ints(gauge, "polylog_group_members", "Members of a group; only a Redis group has a topic.", members)
	ofKafka := slices.DeleteFunc(slices.Clone(groups), func(g *ops.Group) bool { return g.Kind == ops.Redis })
	newTable(s, ofKafka, func(g *ops.Group) labels { return label("group", g.Name, "type", g.Type) }).
		ints(gauge, "polylog_group_epoch", "Rises with each rebalance; the type is classic, consumer or share.", func(g *ops.Group) int64 {
			return int64(g.Generation)
		})
	newTable(s, ofKafka, func(g *ops.Group) labels { return label("group", g.Name, "reason", g.Cause.Reason.String()) }).
		floats(gauge, "polylog_group_last_rebalance_timestamp_seconds",
			"When the last rebalance began, and why.", func(g *ops.Group) float64 { return float64(g.Cause.At) / 1000 })
	shares := slices.DeleteFunc(ofKafka, func(g *ops.Group) bool { return g.Kind != ops.Share })
	newTable(s, shares, func(g *ops.Group) labels { return label("group", g.Name) }).
		ints(gauge, "polylog_group_archived_records",
			"Records that a share `group` has archived and can redrive.", func(g *ops.Group) int64 { return g.Archived })
	byPartition := func(p position) labels {
		return label("group", p.group.Name, "kind", string(p.group.Kind),
			"partition", number(p.Number), "topic", p.Topic, "vhost", p.group.Tenant)
	}
	newTable(s, committedOf(groups...), byPartition).ints(gauge,
		"polylog_group_offset", "Offset from which a group continues.", position.offset)
	t := newTable(s, positionsOf(groups), byPartition)
	t.ints(gauge, "polylog_group_lag_records", "Lag of a group, in records.", position.lag)
	t.floats(gauge, "polylog_group_lag_seconds", "How long the group's oldest unread record has waited.", func(p position) float64 {
		return p.Behind.Seconds()
	})
	t.ints(gauge, "polylog_group_pending_records",
		"Records that were delivered and not acknowledged; 0 for groups that commit offsets.", func(p position) int64 {
			return p.Pending
		})
	newTable(s, slices.DeleteFunc(positionsOf(groups), func(p position) bool { return p.group.Kind != ops.Redis }), byPartition).
		floats(gauge, "polylog_group_pending_seconds", "How long the oldest pending entry of a Redis group has waited.",
			func(p position) float64 { return p.group.PendingFor.Seconds() })
	writeMissed(s, groups, byPartition)
}

// writeMissed has series only for the positions that are concerned, because there are few.
func writeMissed(s *scrape, groups []*ops.Group, byPartition func(position) labels) {
	newTable(s, slices.DeleteFunc(positionsOf(groups), func(p position) bool { return !p.NoCommit }), byPartition).
		ints(gauge, "polylog_group_no_commit",
			"1 for a partition without a commit, whose lag is all its records.", func(position) int64 { return 1 })
	newTable(s, slices.DeleteFunc(positionsOf(groups), func(p position) bool {
		return !p.BacklogDeletedRecently(s.meter.Now())
	}), byPartition).
		ints(gauge, "polylog_group_deleted_backlog_records", "Records older than the group that were deleted before its first commit; absent an hour after that commit.",
			func(p position) int64 { return p.DeletedBacklog })
	t := newTable(s, slices.DeleteFunc(positionsOf(groups), func(p position) bool { return p.Missed == 0 }), byPartition)
	t.ints(gauge, "polylog_group_missed_records",
		"Records that were deleted before the group committed or read them; absent if none.", func(p position) int64 {
			return p.Missed
		})
	t.floats(gauge, "polylog_group_missed_age_seconds",
		"Time since the group moved past missed records; 0 while it is below the log start offset.", func(p position) float64 {
			if p.BelowStart {
				return 0
			}
			return max(s.meter.Now().Sub(p.MissedAt), 0).Seconds()
		})
}

// writeEachLink writes the shovels and federation links, which run at the controller.
func writeEachLink(s *scrape) {
	var shovels, federated []ops.LinkStatus
	for _, l := range ops.LocalLinks(s.node) {
		if l.Component == shovel.Component {
			shovels = append(shovels, l)
		} else {
			federated = append(federated, l)
		}
	}
	stopped := func(l ops.LinkStatus) float64 { return truth(l.Problem() != "") }
	newTable(s, shovels, func(l ops.LinkStatus) labels { return label("shovel", l.Name, "vhost", l.Vhost) }).
		floats(gauge, "polylog_shovel_stopped", "1 if a shovel has failed or is blocked.", stopped)
	newTable(s, federated, func(l ops.LinkStatus) labels {
		kind := "exchange"
		if l.Queue {
			kind = "queue"
		}
		return label("kind", kind, "name", l.Federated, "upstream", l.Name, "vhost", l.Vhost)
	}).floats(gauge, "polylog_federation_link_stopped", "1 if the link of an exchange or queue has failed or is blocked.", stopped)
}
