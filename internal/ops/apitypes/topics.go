package apitypes

import "time"

// Topic is a Kafka topic.
type Topic struct {
	Name string `json:"name" yaml:"name"`
	// KafkaName differs from Name if Kafka forbids that name, or another object had it first.
	KafkaName  string      `json:"kafkaName" yaml:"kafkaName"`
	Partitions []Partition `json:"partitions" yaml:"partitions"`
	Mirrored   bool        `json:"mirrored,omitempty" yaml:"mirrored,omitempty" doc:"It is a read-only mirror of another cluster, and has not opened."`
	// Settings holds the settings that differ from the defaults.
	Settings map[string]string `json:"settings,omitzero" yaml:"settings"`
	// SettingsHidden is set, and Settings omitted, if the user lacks the right describe-configs.
	SettingsHidden bool `json:"settingsHidden,omitempty" yaml:"settingsHidden,omitempty"`
	// Warnings explains the settings that have no effect.
	Warnings []string `json:"warnings,omitempty" yaml:"warnings,omitempty"`

	Account *Account `json:"account,omitempty" yaml:"account,omitempty" doc:"Where the messages went. Lists omit it, as does a server without an answer from a shard."`
	AsQueue *Backlog `json:"asQueue,omitempty" yaml:"asQueue,omitempty" doc:"Set if AMQP or SQS clients have consumed the topic as a queue. Lists omit it, as does a server without an answer from a shard."`
	Expiry  *Expiry  `json:"expiry,omitempty" yaml:"expiry,omitempty" doc:"Set if a Redis client has given the topic a TTL. Lists omit it, as does a server without an answer from a shard."`
}

// Expiry is the Redis TTL of a topic.
type Expiry struct {
	At     time.Time `json:"at" yaml:"at" doc:"The topic is deleted then."`
	Cancel string    `json:"cancel" yaml:"cancel" doc:"The Redis command that removes the TTL."`
}

// String returns a sentence without a capital or a period.
func (e *Expiry) String() string {
	return "a Redis TTL deletes it at " + e.At.Format(time.RFC3339) + "; to keep it, send the Redis command " + e.Cancel
}

// Backlog is what waits for the clients that consume a topic as a queue, in all partitions.
type Backlog struct {
	Ready     int64 `json:"ready" yaml:"ready"`
	Unacked   int64 `json:"unacked" yaml:"unacked"`
	Scheduled int64 `json:"scheduled" yaml:"scheduled" doc:"Messages that are delayed or wait for a retry."`
	Consumers int64 `json:"consumers" yaml:"consumers" doc:"Connected consumers; polling clients are not counted."`

	OldestSeconds float64 `json:"oldestSeconds" yaml:"oldestSeconds" doc:"The age of the oldest message that is ready or held by a connected consumer."`
}

// Oldest returns OldestSeconds as a duration, rounded to seconds.
func (b *Backlog) Oldest() time.Duration {
	return time.Duration(b.OldestSeconds * float64(time.Second)).Round(time.Second)
}

// Partition is one log of a topic or stream. It holds the offsets [Start, End).
type Partition struct {
	Partition int32  `json:"partition" yaml:"partition"`
	Shard     uint32 `json:"shard" yaml:"shard"`
	Leader    uint64 `json:"leader" yaml:"leader"`
	Start     int64  `json:"start" yaml:"start"`
	End       int64  `json:"end" yaml:"end"`
	Bytes     int64  `json:"bytes" yaml:"bytes"`
	Unknown   bool   `json:"unknown,omitempty" yaml:"unknown,omitempty" doc:"The shard does not answer, and this node has no replica of it. Offsets and bytes then mean nothing."`
	// Tiered is nil unless some of the records are in object storage.
	Tiered *TieredPartition `json:"tiered,omitempty" yaml:"tiered,omitempty"`
}

// NewTopic creates a topic.
type NewTopic struct {
	// Partitions is 0 for the server's default.
	Partitions int32             `json:"partitions"`
	Settings   map[string]string `json:"settings"`
}

// TopicChange changes a topic.
type TopicChange struct {
	// Partitions is the new, higher number of partitions, or 0 to keep it.
	Partitions int32 `json:"partitions"`
	ConfigChange
}

// ConfigChange changes the Kafka settings of a topic or group.
type ConfigChange struct {
	Set map[string]string `json:"set"`
	// Reset names the settings that return to their defaults.
	Reset []string `json:"reset"`
}

// TopicTrim deletes the oldest records of a topic.
type TopicTrim struct {
	Before     int64   `json:"before" required:"true" doc:"The first offset to keep. A partition that ends earlier is emptied."`
	Partitions []int32 `json:"partitions,omitempty" doc:"The default is all partitions."`
}
