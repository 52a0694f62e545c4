package kafka

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// brokerSettings returns the broker's settings under Kafka's names: the fixed ones that
// apply here, with their effective values, and the dynamic ones.
func (c *call) brokerSettings(self string) []configEntry {
	out := slices.Concat(c.nodeSettings(self), c.coordinatorSettings())
	set := c.server.opts.Broker.Metadata.DynamicSettings()
	for d := range set.BrokerDefs().All() {
		out = append(out, entryOf(d, inheritedValues(set, d)))
	}
	slices.SortFunc(out, func(a, b configEntry) int { return strings.Compare(a.name, b.name) })
	return out
}

// clusterSettings returns the dynamic cluster-wide defaults.
func (c *call) clusterSettings() (out []configEntry) {
	set := c.server.opts.Broker.Metadata.DynamicSettings()
	for _, p := range set.Of(dynamic.Resource{Level: dynamic.Cluster}) {
		out = append(out, entryOf(set.BrokerDefs().Lookup(p.Name), []synonym{{p.Name, p.Value, kmsg.ConfigSourceDynamicDefaultBrokerConfig}}))
	}
	return out
}

// nodeSettings returns the settings of the node, its connections and its topics.
func (c *call) nodeSettings(self string) []configEntry {
	b := c.server.opts.Broker
	return []configEntry{
		fixed("advertised.listeners", c.advertised(), kafkaconfig.List, "Where clients are told to connect to."),
		fixed("auto.create.topics.enable", strconv.FormatBool(b.AutoCreateTopics()), kafkaconfig.Boolean,
			"Whether a topic is made when it is first asked for."),
		fixed("broker.id", self, kafkaconfig.Int, "The number of this node."),
		fixed("connections.max.idle.ms", millis(c.server.times.idle), kafkaconfig.Long,
			"How long a connection may be silent before it is closed, in ms."),
		fixed("default.replication.factor", "1", kafkaconfig.Int, "The number of replicas of a topic that does not say."),
		fixed("delete.topic.enable", "true", kafkaconfig.Boolean, "Whether topics can be deleted."),
		fixed("log.cleaner.dedupe.buffer.size", strconv.FormatInt(c.server.opts.CompactionMemory, 10), kafkaconfig.Long,
			"The memory for the keys of the topic that is being compacted, in bytes."),
		fixed("log.cleaner.enable", "true", kafkaconfig.Boolean, "Whether compacted topics are compacted."),
		fixed("log.dirs", c.server.opts.DataDir, kafkaconfig.List, "The folder of this node's data."),
		fixed("max.incremental.fetch.session.cache.slots", strconv.Itoa(maxFetchSessions), kafkaconfig.Int,
			"How many fetch sessions are kept."),
		fixed("max.request.partition.size.limit", strconv.Itoa(maxDescribedPartitions), kafkaconfig.Int,
			"How many partitions one answer to DescribeTopicPartitions tells of."),
		fixed("node.id", self, kafkaconfig.Int, "The number of this node."),
		fixed("num.partitions", strconv.Itoa(int(b.DefaultPartitions())), kafkaconfig.Int,
			"The number of partitions of a topic that is created without a number."),
		fixed("process.roles", "broker,controller", kafkaconfig.List, "What this node does: everything."),
		fixed("socket.request.max.bytes", strconv.Itoa(maxProduceFrame), kafkaconfig.Int, "The largest request, in bytes."),
	}
}

// advertised returns this node's advertised listener in Kafka's format.
func (c *call) advertised() string {
	self := int32(c.server.opts.Broker.NodeID())
	for _, e := range c.endpoints() {
		if e.Node == self {
			return c.securityProtocol() + "://" + net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
	}
	return ""
}

// coordinatorSettings returns the settings of groups, producers and transactions.
func (c *call) coordinatorSettings() []configEntry {
	groups := c.server.opts.Broker.Groups.GroupSettings()
	return []configEntry{
		fixed("group.initial.rebalance.delay.ms", strconv.Itoa(int(groups.InitialDelay)), kafkaconfig.Int,
			"How long an empty group waits for more members after the first, in ms."),
		fixed("group.max.session.timeout.ms", strconv.Itoa(group.MaxSessionTimeout), kafkaconfig.Int,
			"The longest session timeout that a member may ask for, in ms."),
		fixed("group.max.size", strconv.Itoa(int(groups.MaxSize)), kafkaconfig.Int, "How many members a group takes."),
		fixed("group.min.session.timeout.ms", strconv.Itoa(group.MinSessionTimeout), kafkaconfig.Int,
			"The shortest session timeout that a member may ask for, in ms."),
		fixed("offset.metadata.max.bytes", strconv.Itoa(group.MaxOffsetMetadata), kafkaconfig.Int,
			"The longest text beside a committed offset, in bytes."),
		fixed("offsets.retention.minutes", strconv.FormatInt(groups.Retention/time.Minute.Milliseconds(), 10), kafkaconfig.Int,
			"How long offsets are kept once their group is empty, in minutes."),
		fixed("producer.id.expiration.ms", strconv.Itoa(dedup.ExpiryMs), kafkaconfig.Int,
			"How long a silent idempotent producer is remembered, in ms."),
		fixed("transaction.max.timeout.ms", strconv.Itoa(txn.MaxTimeout), kafkaconfig.Int,
			"The longest time that a transaction may ask for, in ms."),
		fixed("transaction.two.phase.commit.enable", "false", kafkaconfig.Boolean,
			"Whether transactions may be kept prepared (KIP-939)."),
		fixed("transactional.id.expiration.ms", strconv.Itoa(txn.ExpiryMs), kafkaconfig.Int,
			"How long a transactional id is kept after its last transaction, in ms."),
	}
}

// fixed returns a read-only setting.
func fixed(name, value string, kind kafkaconfig.Type, doc string) configEntry {
	return configEntry{
		name: name, value: value, kind: kmsg.ConfigType(kind), doc: doc, readOnly: true,
		source:   kmsg.ConfigSourceStaticBrokerConfig,
		synonyms: []synonym{{name, value, kmsg.ConfigSourceStaticBrokerConfig}},
	}
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
