package dynamic

import (
	"iter"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

// groupDefs are the group settings, with the names and defaults of Kafka 4.3. The bounds are
// wider than Kafka's default bounds, which in Kafka can be changed only by restarting the
// brokers.
var groupDefs = kafkaconfig.NewTable("group", []kafkaconfig.Def{
	{
		Name:     "consumer.heartbeat.interval.ms",
		Type:     kafkaconfig.Int,
		Default:  "5000",
		Synonym:  "group.consumer.heartbeat.interval.ms",
		Honoured: true,
		Min:      10,
		Max:      600_000,
		Doc:      "How often members of a consumer group send a heartbeat, in ms; at least twice in a session timeout.",
	},
	{
		Name:     "consumer.session.timeout.ms",
		Type:     kafkaconfig.Int,
		Default:  "45000",
		Synonym:  "group.consumer.session.timeout.ms",
		Honoured: true,
		Min:      1000,
		Max:      1_800_000,
		Doc:      "After how long without a heartbeat a member of a consumer group is removed, in ms.",
	},
	{
		Name: "errors.deadletterqueue.copy.record.enable", Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether the dead letters of a share group have the keys and values of their records.",
	},
	{
		Name: "errors.deadletterqueue.topic.name", Type: kafkaconfig.String, Honoured: true, Refuse: refuseDeadLetterTopic,
		Doc: "The topic that gets a dead letter for each record that a share group gives up; empty for none.",
	},
	{
		Name: "share.auto.offset.reset", Type: kafkaconfig.String, Default: "latest", Honoured: true,
		Refuse: refuseReset,
		Doc:    "Where a share group starts in a partition that it has not read before: latest, earliest, or by_duration: and an ISO 8601 duration.",
	},
	{
		Name: "share.delivery.count.limit", Type: kafkaconfig.Int, Default: "5", Synonym: "group.share.delivery.count.limit", Honoured: true,
		Min: 1, Max: 1000,
		Doc: "How often a record is delivered to a share group at most.",
	},
	{
		Name: "share.heartbeat.interval.ms", Type: kafkaconfig.Int, Default: "5000", Synonym: "group.share.heartbeat.interval.ms", Honoured: true,
		Min: 10, Max: 600_000,
		Doc: "How often members of a share group send a heartbeat, in ms; at least twice in a session timeout.",
	},
	{
		Name: "share.isolation.level", Type: kafkaconfig.String, Default: "read_uncommitted", Honoured: true,
		OneOf: []string{"read_uncommitted", "read_committed"},
		Doc:   "Whether a share group gets the records of open and aborted transactions.",
	},
	{
		Name:     "share.partition.max.record.locks",
		Type:     kafkaconfig.Int,
		Default:  "2000",
		Synonym:  "group.share.partition.max.record.locks",
		Honoured: true,
		Min:      1,
		Max:      100_000,
		Doc:      "How many records of one partition a share group may hold at a time.",
	},
	{
		Name:     "share.record.lock.duration.ms",
		Type:     kafkaconfig.Int,
		Default:  "30000",
		Synonym:  "group.share.record.lock.duration.ms",
		Honoured: true,
		Min:      100,
		Max:      43_200_000,
		Doc:      "How long a member of a share group holds a record before it is delivered again, in ms.",
	},
	{
		Name: "share.renew.acknowledge.enable", Type: kafkaconfig.Boolean, Default: "true", Honoured: true,
		Doc: "Whether members of a share group may renew the locks of their records.",
	},
	{
		Name: "share.session.timeout.ms", Type: kafkaconfig.Int, Default: "45000", Synonym: "group.share.session.timeout.ms", Honoured: true,
		Min: 1000, Max: 1_800_000,
		Doc: "After how long without a heartbeat a member of a share group is removed, in ms.",
	},
})

// GroupDefs iterates over the settings of groups, sorted by name.
func GroupDefs() iter.Seq[*kafkaconfig.Def] { return groupDefs.All() }

// GroupConfig is the effective settings of one group at one moment. Its methods panic
// on a name that is not in the table.
type GroupConfig struct {
	all *Snapshot
	own []kafkaconfig.Pair
}

// Group returns the settings of a group, which need not exist.
func (s *Snapshot) Group(id string) GroupConfig { return GroupConfig{s, s.Of(Resource{Group, id})} }

// Has reports whether the group has a value of its own for a setting.
func (c GroupConfig) Has(name string) bool {
	_, ok := kafkaconfig.Get(c.own, name)
	return ok
}

// Text returns the value of a setting.
func (c GroupConfig) Text(name string) string {
	if v, ok := kafkaconfig.Get(c.own, name); ok {
		return v
	}
	return c.all.Default(groupDefs.Lookup(name))
}

// Int returns the value of a setting that is a number.
func (c GroupConfig) Int(name string) int64 {
	n, _ := strconv.ParseInt(c.Text(name), 10, 64) // canonical, so it parses
	return n
}

// Bool returns the value of a setting that is true or false.
func (c GroupConfig) Bool(name string) bool { return c.Text(name) == "true" }
