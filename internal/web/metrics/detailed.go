package metrics

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// /metrics/detailed is RabbitMQ's endpoint for selected per-object metrics. A request names
// groups of families (?family=queue_coarse_metrics), and optionally vhosts. Groups, family
// names and labels match RabbitMQ's plugin.

// maxAsked bounds how long a scrape waits for connections to report their state.
const maxAsked = 2 * time.Second

// figure is a metric family for one kind of object.
type figure[T any] struct {
	name, help string
	kind       kind
	value      func(*T) int64
}

func amount[T any](name, help string, value func(*T) int64) figure[T] {
	return figure[T]{name, help, gauge, value}
}

func total[T any](name, help string, value func(*T) int64) figure[T] {
	return figure[T]{name + "_total", help, counter, value}
}

// figures is a named group of metric families.
type figures[T any] struct {
	group string
	of    []figure[T]
}

// queueGroups are the groups of queue metrics. All messages are reported as on disk.
var queueGroups = []figures[queue]{
	{"queue_coarse_metrics", []figure[queue]{
		amount("queue_messages_ready", "Messages ready for delivery.", func(s *queue) int64 { return s.Ready }),
		amount("queue_messages_unacked", "Messages that were delivered and not acknowledged.", func(s *queue) int64 { return s.Unacked }),
		amount("queue_messages", "Ready and unacknowledged messages.", func(s *queue) int64 { return s.Ready + s.Unacked }),
	}},
	{"queue_consumer_count", []figure[queue]{
		amount("queue_consumers", "Consumers of a queue.", func(s *queue) int64 { return s.Consumers }),
	}},
	{"queue_metrics", []figure[queue]{
		amount("queue_consumers", "Consumers of a queue.", func(s *queue) int64 { return s.Consumers }),
		amount("queue_messages_bytes", "Size of the messages' bodies.", func(s *queue) int64 { return s.Bytes }),
		amount("queue_messages_persistent", "Messages on the disk.", func(s *queue) int64 { return s.Ready + s.Unacked }),
		amount("queue_messages_persistent_bytes", "Size of the message bodies.", func(s *queue) int64 { return s.Bytes }),
		amount("queue_messages_paged_out", "Messages on the disk.", func(s *queue) int64 { return s.Ready + s.Unacked }),
		amount("queue_messages_paged_out_bytes", "Size of the message bodies.", func(s *queue) int64 { return s.Bytes }),
	}},
}

type (
	connection = rabbit.ConnectionInfo
	channel    struct {
		*rabbit.ChannelInfo
		connection string
	}
)

var connectionGroups = []figures[connection]{
	{"connection_coarse_metrics", []figure[connection]{
		total("connection_incoming_bytes", "Bytes received on a connection.", func(c *connection) int64 { return c.Traffic.Received }),
		total("connection_outgoing_bytes", "Bytes sent on a connection.", func(c *connection) int64 { return c.Traffic.Sent }),
	}},
	{"connection_metrics", []figure[connection]{
		total("connection_incoming_packets", "Reads of a connection's socket.", func(c *connection) int64 { return c.Traffic.Reads }),
		total("connection_outgoing_packets", "Writes to a connection's socket.", func(c *connection) int64 { return c.Traffic.Writes }),
		amount("connection_channels", "Channels of a connection.", func(c *connection) int64 { return int64(len(c.Channels)) }),
	}},
}

var channelGroups = []figures[channel]{
	{"channel_metrics", []figure[channel]{
		amount("channel_consumers", "Consumers of a channel.", func(c *channel) int64 { return int64(len(c.Consumers)) }),
		amount("channel_messages_unacked", "Messages delivered on a channel and not yet acknowledged.", func(c *channel) int64 { return int64(c.Unacked) }),
		amount("channel_messages_unconfirmed", "Messages published on a channel and not yet confirmed.", func(c *channel) int64 { return int64(c.Unconfirmed) }),
		amount("channel_messages_uncommitted", "Messages that wait for tx.commit.", func(c *channel) int64 { return int64(c.Uncommitted) }),
		amount("channel_acks_uncommitted", "Acknowledgements that wait for tx.commit.", func(c *channel) int64 { return int64(c.UncommittedAcks) }),
		amount("consumer_prefetch", "Prefetch limit of each consumer.", func(c *channel) int64 { return int64(c.PerConsumer) }),
		amount("channel_prefetch", "Prefetch limit of the channel.", func(c *channel) int64 { return int64(c.Prefetch) }),
	}},
}

// sumGroups are groups of families that count the whole server; see rabbitFamilies.
var sumGroups = map[string][]string{
	"connection_churn_metrics": {
		"connections_opened_total", "connections_closed_total", "channels_opened_total", "channels_closed_total",
		"queues_declared_total", "queues_created_total", "queues_deleted_total",
	},
	"auth_attempt_metrics": {"auth_attempts_total", "auth_attempts_succeeded_total", "auth_attempts_failed_total"},
	"node_coarse_metrics":  {"disk_space_available_bytes", "process_open_tcp_sockets"},
	"node_metrics":         {"disk_space_available_limit_bytes", "resident_memory_limit_bytes", "process_max_tcp_sockets", "erlang_uptime_seconds"},
}

// writeDetailed writes the groups of families that the request names.
func writeDetailed(s *scrape) {
	asked := s.request.URL.Query()
	groups := asked["family"]
	writeIdentity(s, "detailed")
	n := numbersOf(s)
	for _, f := range rabbitFamilies {
		if slices.ContainsFunc(groups, func(g string) bool { return slices.Contains(sumGroups[g], f.name) }) {
			s.one(f.kind, "rabbitmq_detailed_"+f.name, f.help, f.value(n))
		}
	}
	if of := chosen(groups, queueGroups); of != nil {
		queues := slices.DeleteFunc(s.queues(), func(q *queue) bool { return asked.Has("vhost") && !slices.Contains(asked["vhost"], q.Tenant()) })
		writeFigures(s, of, queues, (*queue).labels)
	}
	writeDetailedClients(s, chosen(groups, connectionGroups), chosen(groups, channelGroups))
	writeDefinitions(s, groups)
}

// chosen returns the metric families of the requested groups, without duplicates.
func chosen[T any](asked []string, groups []figures[T]) (list []figure[T]) {
	for _, g := range groups {
		for _, f := range g.of {
			if slices.Contains(asked, g.group) && !slices.ContainsFunc(list, func(x figure[T]) bool { return x.name == f.name }) {
				list = append(list, f)
			}
		}
	}
	return list
}

func writeFigures[T any](s *scrape, of []figure[T], objects []*T, labelsOf func(*T) labels) {
	if len(objects) == 0 {
		return
	}
	t := newTable(s, objects, labelsOf)
	for _, f := range of {
		t.ints(f.kind, "rabbitmq_detailed_"+f.name, f.help, f.value)
	}
}

// writeDetailedClients writes the metrics of connections and channels. Both use the label
// "channel", as in RabbitMQ.
func writeDetailedClients(s *scrape, ofConnections []figure[connection], ofChannels []figure[channel]) {
	x := s.node.AMQP()
	if x == nil || len(ofConnections)+len(ofChannels) == 0 {
		return
	}
	ctx, cancel := s.broker.WithTimeout(s.request.Context(), maxAsked)
	defer cancel()
	var connections []*connection
	var channels []*channel
	for _, conn := range x.Connections(ctx) {
		connections = append(connections, &conn)
		for i := range conn.Channels {
			channels = append(channels, &channel{&conn.Channels[i], conn.Name})
		}
	}
	writeFigures(s, ofConnections, connections, func(c *connection) labels { return label("channel", c.Name) })
	writeFigures(s, ofChannels, channels, func(c *channel) labels { return label("channel", fmt.Sprintf("%s (%d)", c.connection, c.Number)) })
}

// writeDefinitions writes the cluster-wide metrics. Like RabbitMQ, it ignores the request's
// vhost filter.
func writeDefinitions(s *scrape, groups []string) {
	type exchange struct {
		*metadata.Exchange
		vhost string
	}
	var exchanges []exchange
	vhosts := map[string]float64{}
	for vhost := range s.broker.Metadata.Tenants() {
		vhosts[vhost] = 1
		for x := range s.broker.Metadata.Exchanges(vhost) {
			if x.Name != "" && !x.Internal {
				exchanges = append(exchanges, exchange{x, vhost})
			}
		}
	}
	if slices.Contains(groups, "vhost_status") {
		s.by(gauge, "rabbitmq_cluster_vhost_status", "1 for a vhost that is served.", "vhost", vhosts)
	}
	t := newTable(s, exchanges, func(x exchange) labels { return label("exchange", x.Name, "type", x.Type, "vhost", x.vhost) })
	if slices.Contains(groups, "exchange_bindings") {
		t.ints(gauge, "rabbitmq_cluster_exchange_bindings", "Bindings that an exchange is the source of.", func(x exchange) int64 {
			return int64(s.broker.Metadata.CountBindings(x.Exchange))
		})
	}
	if slices.Contains(groups, "exchange_names") {
		t.ints(gauge, "rabbitmq_cluster_exchange_name", "1 for each exchange.", func(exchange) int64 { return 1 })
	}
}
