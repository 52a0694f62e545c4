package apitypes

import (
	"strconv"
	"strings"
)

// The types of streams. An AMQP stream and a Redis stream are the same object.
const (
	KinesisStream = "kinesis"
	RedisStream   = "redis"
)

// Stream is a Kinesis stream or a Redis stream.
type Stream struct {
	Name string `json:"name" yaml:"name"`
	// Type is KinesisStream, RedisStream, or TypeTopic for a Kafka topic, even if Redis clients read it.
	Type string `json:"type" yaml:"type"`
	// KafkaName is "" if Kafka clients cannot see the stream.
	KafkaName string `json:"kafkaName" yaml:"kafkaName"`
	Entries   int64  `json:"entries" yaml:"entries"`
	Bytes     int64  `json:"bytes" yaml:"bytes"`
	Unknown   bool   `json:"unknown,omitempty" yaml:"unknown,omitempty" doc:"A shard of the stream does not answer, and this node has no replica of it. Entries and bytes then mean nothing."`
	Mirrored  bool   `json:"mirrored,omitempty" yaml:"mirrored,omitempty" doc:"It is a read-only mirror of another cluster, and has not opened."`
	// RetentionMs is -1 if entries never expire.
	RetentionMs *int64 `json:"retentionMs,omitempty" yaml:"retentionMs,omitempty"`
	// SettingsHidden is set, and RetentionMs omitted, for a Kafka topic on which the user lacks the
	// right describe-configs.
	SettingsHidden bool `json:"settingsHidden,omitempty" yaml:"settingsHidden,omitempty"`

	// Mode, OpenShards, Shards and Consumers are set for a Kinesis stream. Consumers names the
	// consumers that are registered for enhanced fan-out. A list of streams omits Shards.
	Mode       string        `json:"mode,omitempty" yaml:"mode,omitempty"`
	OpenShards int           `json:"openShards,omitempty" yaml:"openShards,omitempty"`
	Shards     []StreamShard `json:"shards,omitempty" yaml:"shards,omitempty"`
	Consumers  []string      `json:"consumers,omitempty" yaml:"consumers,omitempty"`

	// FirstID and LastID are the ids of a Redis stream's oldest entry and of the last one added.
	// They need the right to read. Groups holds the Redis groups. A list of streams omits all three.
	FirstID string  `json:"firstId,omitempty" yaml:"firstId,omitempty"`
	LastID  string  `json:"lastId,omitempty" yaml:"lastId,omitempty"`
	Groups  []Group `json:"groups,omitempty" yaml:"groups,omitempty"`

	Account  *Account `json:"account,omitempty" yaml:"account,omitempty" doc:"Where the messages went. Lists omit it, as does a server without an answer from a shard."`
	Warnings []string `json:"warnings,omitempty" yaml:"warnings,omitempty" doc:"A count that is too high, and settings that have no effect. A list of streams omits the latter."`
}

// StreamShard is a shard of a Kinesis stream.
type StreamShard struct {
	ID      string   `json:"id" yaml:"id"`
	Open    bool     `json:"open" yaml:"open"`
	Parents []string `json:"parents,omitempty" yaml:"parents,omitempty"`
	// Partition is the partition that holds the shard's records, or -1 if it never had one.
	Partition int32  `json:"partition" yaml:"partition"`
	Records   int64  `json:"records" yaml:"records"`
	FirstKey  string `json:"startingHashKey" yaml:"startingHashKey"`
	LastKey   string `json:"endingHashKey" yaml:"endingHashKey"`
}

// NewStream creates a stream.
type NewStream struct {
	Type string `json:"type"`
	StreamChange
}

// StreamChange holds the settings of a Kinesis stream. A zero keeps the current value, which for
// a new stream is one shard and 24 hours.
type StreamChange struct {
	Shards         int64 `json:"shards"`
	RetentionHours int64 `json:"retentionHours"`
}

// StreamTrim deletes all but the newest Keep entries of each partition of a stream.
type StreamTrim struct {
	Keep int64 `json:"keep" required:"true" doc:"How many of the newest entries stay in each partition. 0 deletes all."`
}

// StreamEntry is an entry as Redis clients see it.
type StreamEntry struct {
	ID     string        `json:"id" yaml:"id"`
	Offset int64         `json:"offset" yaml:"offset"`
	Fields []StreamField `json:"fields" yaml:"fields"`
}

// StreamField is a field of an entry.
type StreamField struct {
	Name  Bytes `json:"name" yaml:"name"`
	Value Bytes `json:"value" yaml:"value"`
}

// FieldText returns the entry's fields on one line, as name="value". It escapes control
// characters and binary data.
func (e *StreamEntry) FieldText() string {
	words := make([]string, len(e.Fields))
	for i, f := range e.Fields {
		name := strconv.Quote(f.Name.Text + string(f.Name.Base64))
		words[i] = name[1:len(name)-1] + "=" + strconv.Quote(f.Value.Text+string(f.Value.Base64))
	}
	return strings.Join(words, " ")
}

// ShardSplit splits an open shard of a Kinesis stream in two.
type ShardSplit struct {
	Shard   string `json:"shard" required:"true" doc:"The shard's id, such as shardId-000000000000."`
	HashKey string `json:"hashKey,omitempty" doc:"The first hash key of the second new shard, in decimal. The default is the middle of the range."`
}

// ShardMerge merges two open shards of a Kinesis stream whose hash key ranges are adjacent.
type ShardMerge struct {
	Shard    string `json:"shard" required:"true"`
	Adjacent string `json:"adjacent" required:"true"`
}
