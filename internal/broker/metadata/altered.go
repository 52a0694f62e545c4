package metadata

import (
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// AlteredConfig returns the topic settings that a queue or stream does not have from its
// declaration or policies, but from AlterTopics. It returns nil for a plain topic.
func (*Metadata) AlteredConfig(t *shard.Topic) []Config {
	if t.Definition == nil {
		return nil
	}
	if t.Definition.IsStream() {
		return slices.DeleteFunc(slices.Clone(t.Config), func(c Config) bool { return slices.Contains(streamKeys[:], c.Name) })
	}
	config := slices.Clone(t.Config)
	// A setting of queueConfig that was deleted has Kafka's default, which a new queue has not.
	for _, effective := range []Config{
		{Name: "max.message.bytes", Value: strconv.Itoa(int(t.Settings.MaxMessageBytes))},
		{Name: "retention.ms", Value: strconv.FormatInt(t.Settings.RetentionMs, 10)},
	} {
		if !slices.ContainsFunc(config, func(c Config) bool { return c.Name == effective.Name }) {
			config = append(config, effective)
		}
	}
	return slices.DeleteFunc(config, func(c Config) bool { return slices.Contains(queueConfig, c) })
}
