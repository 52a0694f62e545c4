package topic

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
)

const (
	dayMs   = "86400000"
	weekMs  = "604800000"
	maxLong = "9223372036854775807"
)

// configDefs are the topic settings of Kafka 4.2, sorted by name, with its
// types, defaults and bounds (its topic configuration reference), and those of schema validation.
var configDefs = kafkaconfig.NewTable("topic", []kafkaconfig.Def{
	{
		Name: "cleanup.policy", Type: kafkaconfig.List, Default: "delete", Synonym: "log.cleanup.policy", Honoured: true,
		OneOf: []string{"compact", "delete"},
		Doc:   "What becomes of old records: \"delete\" removes whole segments when they pass the retention time or size, \"compact\" keeps the last record of each key, both do both. An empty list keeps everything.",
	},
	{
		Name: "compression.gzip.level", Type: kafkaconfig.Int, Default: "-1", Synonym: "compression.gzip.level",
		Min: -1, Max: 9, Refuse: refuseZero,
		Doc: "The compression level if compression.type is gzip: 1 to 9, or -1 for the codec's default.",
	},
	{
		Name: "compression.lz4.level", Type: kafkaconfig.Int, Default: "9", Synonym: "compression.lz4.level",
		Min: 1, Max: 17,
		Doc: "The compression level if compression.type is lz4: 1 to 17.",
	},
	{
		Name: "compression.type", Type: kafkaconfig.String, Default: "producer", Synonym: "compression.type",
		OneOf: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		Doc:   "The codec that batches are stored with; \"producer\" keeps what the producer chose.",
	},
	{
		Name: "compression.zstd.level", Type: kafkaconfig.Int, Default: "3", Synonym: "compression.zstd.level",
		Min: -131072, Max: 22,
		Doc: "The compression level if compression.type is zstd: -131072 to 22.",
	},
	{
		Name: keyValidationSetting, Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether each key must name a schema of its subject in the schema registry. A null key passes.",
	},
	{
		Name: keyStrategySetting, Type: kafkaconfig.String, Default: string(TopicNameStrategy), Honoured: true, OneOf: subjectStrategies,
		Doc: "The subject that key validation requires: TOPIC-key, the name of the record type, or TOPIC- followed by that name.",
	},
	{
		Name: contextSetting, Type: kafkaconfig.String, Default: defaultContext, Honoured: true,
		Doc: "The context of the schema registry, such as .test, in which validation looks up ids and subjects.",
	},
	{
		Name: valueValidationSetting, Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether each value must name a schema of its subject in the schema registry. A null value passes.",
	},
	{
		Name: valueStrategySetting, Type: kafkaconfig.String, Default: string(TopicNameStrategy), Honoured: true, OneOf: subjectStrategies,
		Doc: "The subject that value validation requires: TOPIC-value, the name of the record type, or TOPIC- followed by that name.",
	},
	{
		Name: "delete.retention.ms", Type: kafkaconfig.Long, Default: dayMs, Synonym: "log.cleaner.delete.retention.ms", Honoured: true,
		Min: 0, Max: math.MaxInt64,
		Doc: "How long a compacted topic keeps tombstones after they were first compacted, in ms: a reader that starts at the beginning must finish within it to see every deletion.",
	},
	{
		Name: "errors.deadletterqueue.group.enable", Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether share groups may write their dead letters to this topic.",
	},
	{
		Name: "file.delete.delay.ms", Type: kafkaconfig.Long, Default: "60000", Synonym: "log.segment.delete.delay.ms",
		Min: 0, Max: math.MaxInt64,
		Doc: "How long Kafka waits before it deletes a file, in ms. Polylog gives files back as soon as nothing in them is wanted.",
	},
	{
		Name: "flush.messages", Type: kafkaconfig.Long, Default: maxLong, Synonym: "log.flush.interval.messages", Honoured: true,
		Min: 1, Max: math.MaxInt64,
		Doc: "After how many records Kafka syncs. Polylog syncs every record before it acknowledges it, so any value is met.",
	},
	{
		Name: "flush.ms", Type: kafkaconfig.Long, Default: maxLong, Synonym: "log.flush.interval.ms", Honoured: true,
		Min: 0, Max: math.MaxInt64,
		Doc: "After how many ms Kafka syncs. Polylog syncs every record before it acknowledges it, so any value is met.",
	},
	{
		Name: "follower.replication.throttled.replicas", Type: kafkaconfig.List, Default: "", Refuse: refuseReplicas,
		Doc: "The replicas whose replication Kafka throttles on the follower's side: pairs partition:broker, or *.",
	},
	{
		Name: "index.interval.bytes", Type: kafkaconfig.Int, Default: "4096", Synonym: "log.index.interval.bytes",
		Min: 0, Max: math.MaxInt32,
		Doc: "How often Kafka adds an entry to an offset index, in bytes. Polylog indexes every run of batches.",
	},
	{
		Name: "leader.replication.throttled.replicas", Type: kafkaconfig.List, Default: "", Refuse: refuseReplicas,
		Doc: "The replicas whose replication Kafka throttles on the leader's side: pairs partition:broker, or *.",
	},
	{
		Name: localBytesSetting, Type: kafkaconfig.Long, Default: "-2", Synonym: "log.local.retention.bytes", Honoured: true,
		Min: -2, Max: math.MaxInt64,
		Doc: "How many bytes of a tiered partition stay on local disk. With a negative value they stay until the disk fills up.",
	},
	{
		Name: localMsSetting, Type: kafkaconfig.Long, Default: "-2", Synonym: "log.local.retention.ms", Honoured: true,
		Min: -2, Max: math.MaxInt64,
		Doc: "How long the records of a tiered topic stay on local disk, in ms. With a negative value they stay until the disk fills up.",
	},
	{
		Name: "max.compaction.lag.ms", Type: kafkaconfig.Long, Default: maxLong, Synonym: "log.cleaner.max.compaction.lag.ms", Honoured: true,
		Min: 1, Max: math.MaxInt64,
		Doc: "The longest time that a record of a compacted topic may stay uncompacted, in ms.",
	},
	{
		Name: "max.message.bytes", Type: kafkaconfig.Int, Default: "1048588", Synonym: "message.max.bytes", Honoured: true,
		Min: 0, Max: math.MaxInt32,
		Doc: "The largest record batch that is accepted, in bytes, after compression.",
	},
	{
		Name:     "message.timestamp.after.max.ms",
		Type:     kafkaconfig.Long,
		Default:  "3600000",
		Synonym:  "log.message.timestamp.after.max.ms",
		Honoured: true,
		Min:      0,
		Max:      math.MaxInt64,
		Doc:      "How far a producer's timestamp may lie after the broker's time, in ms. Not judged with LogAppendTime.",
	},
	{
		Name:     "message.timestamp.before.max.ms",
		Type:     kafkaconfig.Long,
		Default:  maxLong,
		Synonym:  "log.message.timestamp.before.max.ms",
		Honoured: true,
		Min:      0,
		Max:      math.MaxInt64,
		Doc:      "How far a producer's timestamp may lie before the broker's time, in ms. Not judged with LogAppendTime.",
	},
	{
		Name: "message.timestamp.type", Type: kafkaconfig.String, Default: "CreateTime", Synonym: "log.message.timestamp.type", Honoured: true,
		OneOf: []string{"CreateTime", "LogAppendTime"},
		Doc:   "Whether a record's timestamp is the producer's (CreateTime) or the time it was appended (LogAppendTime).",
	},
	{
		Name: "min.cleanable.dirty.ratio", Type: kafkaconfig.Double, Default: "0.5", Synonym: "log.cleaner.min.cleanable.ratio", Honoured: true,
		Doc: "The share of uncompacted bytes above which a compacted topic is compacted, 0 to 1.",
	},
	{
		Name: "min.compaction.lag.ms", Type: kafkaconfig.Long, Default: "0", Synonym: "log.cleaner.min.compaction.lag.ms", Honoured: true,
		Min: 0, Max: math.MaxInt64,
		Doc: "The shortest time that a record of a compacted topic stays uncompacted, in ms.",
	},
	{
		Name: "min.insync.replicas", Type: kafkaconfig.Int, Default: "1", Synonym: "min.insync.replicas",
		Min: 1, Max: math.MaxInt32,
		Doc: "How many replicas must hold a record that is acknowledged with acks=all. Polylog always waits for a majority.",
	},
	{
		Name: depthSetting, Type: kafkaconfig.String, Default: "id", Honoured: true, OneOf: []string{"id", "payload"},
		Doc: "What key and value validation check: \"id\" only the schema id, \"payload\" also that the bytes after it match the schema.",
	},
	{
		Name: "preallocate", Type: kafkaconfig.Boolean, Default: "false", Synonym: "log.preallocate",
		Doc: "Whether Kafka allocates a segment's file at once. Polylog's files are always allocated.",
	},
	{
		Name: copyDisableSetting, Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether uploads to object storage are stopped. Records that are already there stay readable.",
	},
	{
		Name: "remote.log.delete.on.disable", Type: kafkaconfig.Boolean, Default: "false",
		Doc: "Whether Kafka deletes tiered records when tiering is switched off. Polylog keeps them until retention removes them.",
	},
	{
		Name: tieredSetting, Type: kafkaconfig.Boolean, Default: "false", Honoured: true,
		Doc: "Whether old records move to object storage. In a cluster with tier.url they do, unless this is set to false or the topic is compacted. Without tier.url, true is refused.",
	},
	{
		Name: "retention.bytes", Type: kafkaconfig.Long, Default: "-1", Synonym: "log.retention.bytes", Honoured: true,
		Min: math.MinInt64, Max: math.MaxInt64,
		Doc: "How many bytes a partition keeps before its oldest segments are removed, with cleanup.policy delete; negative for no limit.",
	},
	{
		Name: "retention.ms", Type: kafkaconfig.Long, Default: weekMs, Synonym: "log.retention.ms", Honoured: true,
		Min: -1, Max: math.MaxInt64,
		Doc: "How long records are kept before their segment is removed, in ms, with cleanup.policy delete; -1 for no limit.",
	},
	{
		Name: "segment.bytes", Type: kafkaconfig.Int, Default: "1073741824", Synonym: "log.segment.bytes", Honoured: true,
		Min: 1 << 20, Max: math.MaxInt32,
		Doc: "The size of a segment. Retention removes whole segments, so smaller ones follow the limits more closely.",
	},
	{
		Name: "segment.index.bytes", Type: kafkaconfig.Int, Default: "10485760", Synonym: "log.index.size.max.bytes",
		Min: 4, Max: math.MaxInt32,
		Doc: "The size of the file that Kafka allocates for a segment's index.",
	},
	{
		Name: "segment.jitter.ms", Type: kafkaconfig.Long, Default: "0", Synonym: "log.roll.jitter.ms",
		Min: 0, Max: math.MaxInt64,
		Doc: "By how much Kafka varies segment.ms at random. A segment is no file here, so there is no herd to scatter.",
	},
	{
		Name: "segment.ms", Type: kafkaconfig.Long, Default: weekMs, Synonym: "log.roll.ms", Honoured: true,
		Min: 1, Max: math.MaxInt64,
		Doc: "The span of time after which a segment is closed even if it is not full, in ms.",
	},
	{
		Name: "unclean.leader.election.enable", Type: kafkaconfig.Boolean, Default: "false", Synonym: "unclean.leader.election.enable",
		Doc: "Whether a replica that may lack records can lead. Here it never can.",
	},
})

func refuseZero(v string) error {
	if v == "0" {
		return errors.New("it must be -1 or between 1 and 9")
	}
	return nil
}

// refuseReplicas accepts only "*" or a list of partition:broker pairs.
func refuseReplicas(v string) error {
	if v == "*" {
		return nil
	}
	for _, pair := range kafkaconfig.SplitList(v) {
		partition, broker, ok := strings.Cut(pair, ":")
		_, errP := strconv.ParseUint(partition, 10, 31)
		_, errB := strconv.ParseUint(broker, 10, 31)
		if !ok || errP != nil || errB != nil {
			return fmt.Errorf("%q is not a pair partition:broker", pair)
		}
	}
	return nil
}
