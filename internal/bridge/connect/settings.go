package connect

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// The names of common settings that several files use.
const (
	nameName           = "name"
	className          = "connector.class"
	topicsName         = "topics"
	topicsRegexName    = "topics.regex"
	queuesName         = "queues"
	deadLettersName    = "errors.deadletterqueue.topic.name"
	letterHeadersName  = "errors.deadletterqueue.context.headers.enable"
	toleranceName      = "errors.tolerance"
	tasksName          = "tasks.max"
	offsetResetName    = "consumer.override.auto.offset.reset"
	creationPrefix     = "topic.creation.default."
	creationGroupsName = "topic.creation.groups"
	compressionName    = "producer.override.compression.type"
)

// The groups of the common settings.
const (
	groupCommon     = "Common"
	groupConverters = "Converters and transforms"
	groupErrors     = "Errors"
	groupTopics     = "New topics"
)

// CommonSettings returns the settings that all sinks, or all sources, have.
func CommonSettings(sink bool) []plugin.Setting {
	all := []plugin.Setting{
		{Name: nameName, Group: groupCommon, Common: true, Doc: "The connector's name."},
		{Name: className, Group: groupCommon, Required: true, Doc: "The kind of connector. The part after the last dot is enough."},
		{Name: tasksName, Group: groupCommon, Type: plugin.Int, Min: 1, Default: "1", Doc: "Limits a sink's connections at each node. It does not change the number of tasks."},
		{Name: "key.converter", Group: groupConverters, Common: true, Default: convert.JSONClass, Doc: "The format of keys. Its settings start with `key.converter.`."},
		{Name: "value.converter", Group: groupConverters, Common: true, Default: convert.JSONClass, Doc: "The format of values. Its settings start with `value.converter.`."},
		{Name: "header.converter", Group: groupConverters, Default: convert.HeaderClass, Doc: "The format of headers."},
		{Name: "transforms", Group: groupConverters, Type: plugin.List, Doc: "Aliases of transforms, in order. Each needs `transforms.ALIAS.type`."},
		{Name: "predicates", Group: groupConverters, Type: plugin.List, Doc: "Aliases of predicates. Each needs `predicates.ALIAS.type`."},
		{
			Name: toleranceName, Group: groupErrors, Default: "none", Values: []string{"none", "all"},
			Doc: "`none` fails the connector at a record that cannot be converted, transformed or written. `all` skips the record.",
		},
		{Name: "errors.log.enable", Group: groupErrors, Type: plugin.Boolean, Default: "false", Doc: "Logs each skipped record, without its data."},
		{Name: "errors.log.include.messages", Support: plugin.Ignored, Doc: "The data of records is never logged."},
		{Name: "errors.retry.*", Support: plugin.Ignored, Doc: "Temporary errors are retried without a limit."},
		{Name: "tasks.max.enforce", Aliases: []string{"config.action.reload", "connector.plugin.version"}, Support: plugin.Ignored},
		{Name: "_*", Aliases: []string{"comment", "description"}, Type: plugin.Password, Support: plugin.Ignored, Doc: "It is taken for a comment."},
		{Name: "confluent.topic*", Aliases: []string{"confluent.license"}, Type: plugin.Password, Support: plugin.Ignored, Doc: "No licence is needed."},
		{Name: "schemas.enable", Aliases: []string{"schema.registry.url"}, Support: plugin.Ignored, Doc: "A converter's settings start with `key.converter.` or `value.converter.`."},
		{Name: "reporter.*", Type: plugin.Password, Support: plugin.Ignored},
	}
	if sink {
		return slices.Concat(all, sinkSettings(), clientSettings())
	}
	return slices.Concat(all, sourceSettings(), clientSettings())
}

func sinkSettings() []plugin.Setting {
	return []plugin.Setting{
		{Name: topicsName, Group: groupCommon, Common: true, Type: plugin.List, Doc: "The topics or streams to read."},
		{Name: topicsRegexName, Group: groupCommon, Doc: "In place of `topics`: a regular expression that matches whole names, also of later topics."},
		{Name: offsetResetName, Group: groupCommon, Default: "earliest", Values: []string{"earliest", "latest"}, Doc: "Where to start in a partition that has no offset yet."},
		{
			Name: streamFormatName, Group: groupCommon, Default: formatAuto, Values: []string{formatAuto, formatEntry, formatFields, formatStored},
			Doc: "A Redis entry as JSON, an object of its fields, or the stored value. `auto` is `stored` for topics, Kinesis streams and AMQP messages, and `entry` for a stream's other records.",
		},
		{Name: deadLettersName, Group: groupErrors, Doc: "With `errors.tolerance=all`, the topic or queue for skipped records. A missing topic is created."},
		{
			Name: letterHeadersName, Group: groupErrors, Type: plugin.Boolean, Default: "false",
			Doc: "Adds the headers `__connect.errors.*` with a dead letter's origin and error.",
		},
		{Name: "errors.deadletterqueue.topic.replication.factor", Support: plugin.Ignored},
		{Name: "consumer.override.group.id", Support: plugin.Refused, Doc: "The group is connect-NAME. To start at other offsets, create the connector stopped, and set them."},
		{Name: "consumer.override.isolation.level", Support: plugin.Refused, Default: "read_committed"},
	}
}

func sourceSettings() []plugin.Setting {
	return []plugin.Setting{
		{Name: "topic.creation.enable", Group: groupTopics, Type: plugin.Boolean, Default: "true", Doc: "Creates missing topics. Otherwise the connector waits for them."},
		{Name: creationPrefix + "partitions", Group: groupTopics, Type: plugin.Int, Min: -1, Max: 1 << 20, Default: "-1", Doc: "The partitions of a new topic. -1 is the server's default."},
		{Name: creationPrefix + "replication.factor", Support: plugin.Ignored},
		{Name: creationPrefix + "*", Group: groupTopics, Doc: "A setting of new topics, such as `topic.creation.default.cleanup.policy`."},
		{Name: creationGroupsName, Group: groupTopics, Type: plugin.List, Doc: "Groups of topics with other settings. A topic belongs to the first group that matches."},
		{Name: "topic.creation.*.replication.factor", Support: plugin.Ignored},
		{
			Name: "topic.creation.*", Group: groupTopics,
			Doc: "`GROUP.include` and `GROUP.exclude` list regular expressions for a group's topics. `GROUP.partitions` and `GROUP.SETTING` replace those of `default`.",
		},
		{
			Name: compressionName, Group: groupTopics, Default: "none", Values: []string{"none", "gzip", "snappy", "lz4", "zstd"},
			Doc: "Compresses the records. A topic's `max.message.bytes` then applies to the compressed size.",
		},
		{Name: "exactly.once.support", Aliases: []string{"offsets.storage.topic"}, Support: plugin.Ignored, Doc: "Records and offsets are always committed together."},
		{Name: "transaction.boundary*", Support: plugin.Refused, Default: "poll", Doc: "A source does not write in Kafka transactions."},
		{Name: "producer.override.partitioner.*", Support: plugin.Refused},
	}
}

// receiverSettings replace the common settings that are about converting and writing records.
func receiverSettings() []plugin.Setting {
	const asItArrives = "This connector stores each record as it arrives. To change records, use a query or the transforms of a sink."
	all := []plugin.Setting{
		{Name: "transforms", Aliases: []string{"predicates"}, Support: plugin.Refused, Doc: asItArrives},
		{Name: "errors.*", Support: plugin.Ignored, Doc: "The sender gets an error for a record that cannot be written."},
		{Name: "topic.creation.*", Support: plugin.Ignored, Doc: "This connector creates no topic."},
	}
	for _, side := range converterSides {
		all = append(all, plugin.Setting{
			Name:    side + ".converter",
			Support: plugin.Refused,
			Default: convert.ByteArrayClass,
			Values:  []string{"ByteArrayConverter"},
			Doc:     asItArrives,
		})
	}
	return all
}

var converterSides = []string{"key", "value", "header"}

// clientSettings are those of the Kafka clients that Connect would use.
func clientSettings() []plugin.Setting {
	const doc = "A connector does not use a Kafka client."
	all := []plugin.Setting{
		{Name: "*.override.bootstrap.servers", Support: plugin.Refused, Doc: "A connector uses the cluster that runs it."},
		{Name: "*.override.interceptor.classes", Support: plugin.Refused, Doc: doc},
	}
	for _, client := range []string{"producer", "consumer", "admin"} {
		all = append(all, plugin.Setting{Name: client + ".override.*", Type: plugin.Password, Support: plugin.Ignored, Doc: doc})
	}
	return all
}

// SettingsOf returns the table of a class with the common settings, but without those of its converters
// and transforms.
func SettingsOf(class *plugin.Class) []plugin.Setting {
	common := CommonSettings(class.Sink)
	for i := range common {
		if value, ok := class.Defaults[common[i].Name]; ok {
			common[i].Default = value
		}
	}
	own := slices.IndexFunc(common, func(s plugin.Setting) bool { return s.Group != groupCommon })
	if class.Receives {
		return slices.Concat(common[:own], class.Settings, receiverSettings())
	}
	return slices.Concat(common[:own], class.Settings, common[own:])
}

// isNamed reports whether a class with these names is meant. As in Connect, the package may be left out,
// and so may the suffix.
func isNamed(names []string, wanted, suffix string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		short := name[strings.LastIndexByte(name, '.')+1:]
		return wanted == name || wanted == short || wanted+suffix == short
	})
}
