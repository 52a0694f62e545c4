package metrics

import (
	"time"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file exports metrics with the names and meanings of rabbitmq_prometheus, for existing
// dashboards and alerts. /metrics has the totals that the RabbitMQ-Overview dashboard uses, and
// /metrics/per-object has each queue. docs/reference/management.md lists them.

// rabbitFamily is a metric family with a single value from the AMQP server or the broker.
type rabbitFamily struct {
	name, help string
	kind       kind
	value      func(*rabbitNumbers) float64
}

// rabbitNumbers is the snapshot from which the families are computed.
type rabbitNumbers struct {
	amqp   stats.Counts
	queues queueSums
	broker *broker.Broker
	health shard.Health
	uptime time.Duration // of the server
}

// queueSums are sums over all queues.
type queueSums struct{ count, consumers int64 }

// global returns the family of a server-wide counter of AMQP messages.
func global(name, help string, value func(*stats.Counts) int64) rabbitFamily {
	return rabbitFamily{"global_" + name + "_total", help, counter, func(n *rabbitNumbers) float64 { return float64(value(&n.amqp)) }}
}

// churn returns the family of a counter of connection, channel or queue events.
func churn(name, help string, value func(*stats.Counts) int64) rabbitFamily {
	return rabbitFamily{name + "_total", help, counter, func(n *rabbitNumbers) float64 { return float64(value(&n.amqp)) }}
}

func gaugeOf(name, help string, value func(*rabbitNumbers) float64) rabbitFamily {
	return rabbitFamily{name, help, gauge, value}
}

var rabbitFamilies = []rabbitFamily{
	global("messages_received", "Messages that were published.", func(c *stats.Counts) int64 { return c.Received }),
	global("messages_received_confirm", "Messages that were published on channels in confirm mode.", func(c *stats.Counts) int64 { return c.ReceivedConfirm }),
	global("messages_routed", "Messages routed to queues, counted once per queue.", func(c *stats.Counts) int64 { return c.Routed }),
	global("messages_confirmed", "Publishes that were confirmed.", func(c *stats.Counts) int64 { return c.Confirmed }),
	global("messages_unroutable_returned", "Unroutable mandatory messages, returned to the publisher.", func(c *stats.Counts) int64 { return c.Returned }),
	global("messages_unroutable_dropped", "Unroutable messages that were dropped.", func(c *stats.Counts) int64 { return c.Dropped }),
	global("messages_delivered_consume_manual_ack", "Messages delivered to consumers with manual acknowledgement.", func(c *stats.Counts) int64 { return c.DeliveredManual }),
	global("messages_delivered_consume_auto_ack", "Messages delivered to consumers with automatic acknowledgement.", func(c *stats.Counts) int64 { return c.DeliveredAuto }),
	global("messages_delivered_get_manual_ack", "Messages fetched with basic.get and manual acknowledgement.", func(c *stats.Counts) int64 { return c.GotManual }),
	global("messages_delivered_get_auto_ack", "Messages fetched with basic.get and automatic acknowledgement.", func(c *stats.Counts) int64 { return c.GotAuto }),
	global("messages_delivered", "Messages delivered to consumers or fetched with basic.get.", func(c *stats.Counts) int64 {
		return c.DeliveredManual + c.DeliveredAuto + c.GotManual + c.GotAuto
	}),
	global("messages_get_empty", "basic.get calls that found the queue empty.", func(c *stats.Counts) int64 { return c.GotNothing }),
	global("messages_redelivered", "Messages redelivered.", func(c *stats.Counts) int64 { return c.Redelivered }),
	global("messages_acknowledged", "Messages that clients have acknowledged.", func(c *stats.Counts) int64 { return c.Acknowledged }),
	churn("channel_messages_unroutable_returned", "Same as global_messages_unroutable_returned_total.", func(c *stats.Counts) int64 { return c.Returned }),
	churn("channel_messages_unroutable_dropped", "Same as global_messages_unroutable_dropped_total.", func(c *stats.Counts) int64 { return c.Dropped }),
	gaugeOf("global_publishers", "Open channels that have published.", func(n *rabbitNumbers) float64 { return float64(n.amqp.Publishers) }),
	gaugeOf("global_consumers", "Consumers.", func(n *rabbitNumbers) float64 { return float64(n.queues.consumers) }),

	gaugeOf("connections", "Open AMQP, MQTT and STOMP connections.", func(n *rabbitNumbers) float64 { return float64(n.amqp.Connections) }),
	churn("connections_opened", "AMQP, MQTT and STOMP connections that were opened.", func(c *stats.Counts) int64 { return c.ConnectionsOpened }),
	churn("connections_closed", "AMQP, MQTT and STOMP connections that were closed.", func(c *stats.Counts) int64 { return c.ConnectionsClosed }),
	churn("auth_attempts", "AMQP, MQTT and STOMP login attempts.", func(c *stats.Counts) int64 { return c.Logins }),
	churn("auth_attempts_succeeded", "Successful AMQP, MQTT and STOMP logins.", func(c *stats.Counts) int64 { return c.Logins - c.LoginsFailed }),
	churn("auth_attempts_failed", "Failed AMQP, MQTT and STOMP logins.", func(c *stats.Counts) int64 { return c.LoginsFailed }),
	gaugeOf("channels", "Open channels.", func(n *rabbitNumbers) float64 { return float64(n.amqp.Channels) }),
	churn("channels_opened", "Channels that were opened.", func(c *stats.Counts) int64 { return c.ChannelsOpened }),
	churn("channels_closed", "Channels that were closed.", func(c *stats.Counts) int64 { return c.ChannelsClosed }),
	gaugeOf("consumers", "Consumers.", func(n *rabbitNumbers) float64 { return float64(n.queues.consumers) }),
	gaugeOf("queues", "Queues.", func(n *rabbitNumbers) float64 { return float64(n.queues.count) }),
	churn("queues_declared", "AMQP queue declarations, including those of existing queues.", func(c *stats.Counts) int64 { return c.Declared }),
	{"queues_created_total", "Queues that were created.", counter, func(n *rabbitNumbers) float64 {
		created, _ := n.broker.Metadata.QueueChurn()
		return float64(created)
	}},
	{"queues_deleted_total", "Queues that were deleted.", counter, func(n *rabbitNumbers) float64 {
		_, deleted := n.broker.Metadata.QueueChurn()
		return float64(deleted)
	}},

	gaugeOf("disk_space_available_bytes", "Free space of the disk that holds the data folder.", func(n *rabbitNumbers) float64 { return float64(n.health.Free) }),
	gaugeOf("disk_space_available_limit_bytes", "Free space below which publishers are blocked.", func(n *rabbitNumbers) float64 { return float64(n.health.FullBelow) }),
	gaugeOf("alarms_free_disk_space_watermark", "1 while publishers are blocked because the disk is full.", func(n *rabbitNumbers) float64 { return truth(n.health.State >= store.DiskFull) }),
	gaugeOf("resident_memory_limit_bytes", "Memory use above which publishers are blocked.", func(n *rabbitNumbers) float64 { return float64(n.health.Memory.Limit) }),
	gaugeOf("alarms_memory_used_watermark", "1 while this node is above its memory limit.", func(n *rabbitNumbers) float64 { return truth(n.health.Memory.Low) }),
	gaugeOf("alarms_file_descriptor_limit", "Always 0: connections are refused before file descriptors run out.", func(*rabbitNumbers) float64 { return 0 }),
	gaugeOf("erlang_uptime_seconds", "Time since the server was started.", func(n *rabbitNumbers) float64 { return n.uptime.Seconds() }),
	gaugeOf("process_open_tcp_sockets", "Open AMQP, MQTT and STOMP connections.", func(n *rabbitNumbers) float64 { return float64(n.amqp.Connections) }),
	gaugeOf("process_max_tcp_sockets", "Maximum number of client connections across all protocols.", func(*rabbitNumbers) float64 { return float64(listen.Clients().Limit()) }),
}

// queueFamilies are the per-queue metric families.
var queueFamilies = []struct {
	name, help string
	value      func(queues.QueueStats) int64
}{
	{"queue_messages_ready", "Messages ready for delivery.", func(s queues.QueueStats) int64 { return s.Ready }},
	{"queue_messages_unacked", "Messages that were delivered and not acknowledged.", func(s queues.QueueStats) int64 { return s.Unacked }},
	{"queue_messages", "Ready and unacknowledged messages.", func(s queues.QueueStats) int64 { return s.Ready + s.Unacked }},
	{"queue_messages_bytes", "Size of the message bodies.", func(s queues.QueueStats) int64 { return s.Bytes }},
	{"queue_consumers", "Consumers of a queue.", func(s queues.QueueStats) int64 { return s.Consumers }},
}

// linkFamilies count shovels and federation links by state, with RabbitMQ's state names.
var linkFamilies = []struct {
	name, help string
	states     func(ops.Node) []link.State
	words      map[link.State]string
}{
	{"shovel_dynamic", "Shovels, by `status`.", func(s ops.Node) (all []link.State) {
		if shovels := s.Shovels(); shovels != nil {
			for _, x := range shovels.Status() {
				all = append(all, x.State)
			}
		}
		return all
	}, map[link.State]string{link.Starting: "starting", link.Running: "running", link.Blocked: "running", link.Terminated: "terminated"}},
	{"federation_links", "Federation links, by `status`.", func(s ops.Node) (all []link.State) {
		if links := s.Federation(); links != nil {
			for _, x := range links.Status() {
				all = append(all, x.State)
			}
		}
		return all
	}, map[link.State]string{link.Starting: "starting", link.Running: "running", link.Blocked: "running", link.Terminated: "error"}},
}

// The histogram of message sizes.
const (
	sizesName = "message_size_bytes"
	sizesHelp = "Body sizes of published messages."
)

// writeRabbit writes RabbitMQ's families. Queue metrics are per queue if perObject is set, and
// summed otherwise.
func writeRabbit(s *scrape, list []*queue, perObject bool) {
	var sums queues.QueueStats
	for _, q := range list {
		sums.Ready += q.Ready
		sums.Unacked += q.Unacked
		sums.Bytes += q.Bytes
		sums.Consumers += q.Consumers
	}
	if perObject {
		writeIdentity(s, "per-object")
		t := newTable(s, list, (*queue).labels)
		for _, f := range queueFamilies {
			t.ints(gauge, "rabbitmq_"+f.name, f.help, func(q *queue) int64 { return f.value(q.QueueStats) })
		}
	} else {
		writeIdentity(s, "aggregated")
		for _, f := range queueFamilies {
			s.one(gauge, "rabbitmq_"+f.name, f.help, float64(f.value(sums)))
		}
	}
	n := numbersOf(s)
	n.queues = queueSums{count: int64(len(list)), consumers: sums.Consumers}
	for _, f := range rabbitFamilies {
		s.one(f.kind, "rabbitmq_"+f.name, f.help, f.value(n))
	}
	for _, f := range linkFamilies {
		count := map[string]float64{}
		for _, state := range f.states(s.node) {
			count[f.words[state]]++
		}
		s.by(gauge, "rabbitmq_"+f.name, f.help, "status", count)
	}
	writeSizes(s, &n.amqp)
}

// writeIdentity writes the identity and build metrics of this node for one of RabbitMQ's
// endpoints. RabbitMQ's dashboards select nodes by these labels.
func writeIdentity(s *scrape, endpoint string) {
	b := s.broker
	s.one(gauge, "rabbitmq_identity_info", "Node and cluster identity, for joins on its labels; always 1.",
		1, "rabbitmq_cluster", b.Metadata.ClusterName(),
		"rabbitmq_cluster_permanent_id", uuid.UUID(b.ClusterID()).String(), "rabbitmq_endpoint", endpoint, "rabbitmq_node", rabbit.NodeName(b))
	s.one(gauge, "rabbitmq_build_info", "Version information; always 1.", 1,
		"erlang_version", "", "product_name", "Polylog", "product_version", s.node.Version(), "rabbitmq_version", amqp.DefaultVersion)
}

// numbersOf returns a current snapshot, without the queue totals.
func numbersOf(s *scrape) *rabbitNumbers {
	n := &rabbitNumbers{broker: s.broker, health: s.broker.Health(), uptime: time.Since(s.node.Started())}
	if x := s.node.AMQP(); x != nil {
		n.amqp = x.Stats().Counts()
	}
	return n
}

// writeSizes writes the histogram of the bodies of published messages.
func writeSizes(s *scrape, c *stats.Counts) {
	below, sum := map[float64]uint64{}, uint64(0)
	for i, most := range stats.SizeClasses {
		sum += uint64(c.Sizes[i])
		below[float64(most)] = sum
	}
	s.family(histogram, "rabbitmq_"+sizesName, sizesHelp)
	s.buckets("rabbitmq_"+sizesName, max(uint64(c.Received), sum), float64(c.ReceivedBytes), below)
}

// writeRabbitProtocols tells the protocols apart that the families rabbitmq_global_* add up.
func writeRabbitProtocols(s *scrape) {
	connections, published, delivered := map[string]float64{"amqp091": 0}, map[string]float64{"amqp091": 0}, map[string]float64{"amqp091": 0}
	var skipped int64
	if x := s.node.AMQP(); x != nil {
		for name, c := range x.Stats().ByProtocol() {
			skipped += c.Skipped
			connections[name], published[name] = float64(c.Connections), float64(c.Received)
			delivered[name] = float64(c.DeliveredManual + c.DeliveredAuto + c.GotManual + c.GotAuto)
		}
	}
	s.by(gauge, "polylog_rabbit_connections", "Open connections of RabbitMQ's protocols, such as amqp091 and amqp10.", "protocol", connections)
	s.by(counter, "polylog_rabbit_published_total", "Messages published with RabbitMQ's protocols.", "protocol", published)
	s.by(counter, "polylog_rabbit_delivered_total", "Messages delivered with RabbitMQ's protocols.", "protocol", delivered)
	s.one(counter, "polylog_mqtt_skipped_total", "Messages that an MQTT subscriber has excluded or cannot receive.", float64(skipped))
}
